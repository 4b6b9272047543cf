//! The applied state, shared with the rest of the node.

use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use muster_control::{Activity, AgentId, Control, LogIndex, Timestamp};
use tokio::sync::{Notify, watch};

use super::change_feed::{ChangeFeed, EntryChanges};
use super::notices::{EventFilter, Notice, Notices, Subscribers};
use super::snapshot_schedule::SnapshotSchedule;
use super::view::View;
use crate::counters::Counters;
use crate::types::{LogId, index_of};

/// Limits for notices and changes that are stored for slow readers.
#[derive(Clone, Copy)]
pub(crate) struct FeedLimits {
    /// Largest number of notices.
    pub(crate) notices: usize,
    /// Largest number of objects in the change feed.
    pub(crate) changed_objects: usize,
}

/// The newest applied state. Only the state machine writes it. Readers never wait.
pub(crate) struct AppliedState {
    view: ArcSwap<View>,
    /// Held while times are added to the view. The state machine does not take it.
    adding_times: Mutex<()>,
    /// Notified after times were added, for each [`Activity`].
    pub(super) times_added: [Notify; 2],
    applied: watch::Sender<LogIndex>,
    subscribers: Subscribers,
    change_feed: Arc<ChangeFeed>,
    counters: Arc<Counters>,
    pub(super) schedule: SnapshotSchedule,
}

impl AppliedState {
    /// Creates an empty state. A snapshot is due after `snapshot_bytes` of log at the latest.
    pub(crate) fn new(backlog: FeedLimits, snapshot_bytes: u64, counters: Arc<Counters>) -> Self {
        let view = View { index: LogIndex::default(), control: Arc::new(Control::at_first_level()) };
        Self {
            view: ArcSwap::from_pointee(view),
            adding_times: Mutex::default(),
            times_added: Default::default(),
            applied: watch::Sender::new(LogIndex::default()),
            subscribers: Subscribers::new(backlog.notices),
            change_feed: Arc::new(ChangeFeed::new(backlog.changed_objects)),
            counters,
            schedule: SnapshotSchedule::new(snapshot_bytes),
        }
    }

    /// Returns the newest view.
    pub(crate) fn view(&self) -> View {
        View::clone(&self.view.load())
    }

    /// Returns a receiver for the log index of the newest view.
    pub(crate) fn applied(&self) -> watch::Receiver<LogIndex> {
        self.applied.subscribe()
    }

    /// Subscribes to future notices with at least one event that passes the filter.
    pub(crate) fn notices(&self, filter: EventFilter) -> Notices {
        self.subscribers.subscribe(filter, Arc::clone(&self.counters))
    }

    /// Returns the change feed.
    pub(crate) fn change_feed(&self) -> Arc<ChangeFeed> {
        Arc::clone(&self.change_feed)
    }

    /// Ends all notice subscriptions.
    pub(crate) fn close(&self) {
        self.subscribers.close();
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Returns the bytes of log that a new snapshot would replace.
    pub(crate) fn replaceable_log_bytes(&self) -> u64 {
        self.schedule.replaceable_bytes()
    }

    /// Resolves when a snapshot is due.
    pub(crate) async fn snapshot_due(&self) {
        self.schedule.due().await;
    }

    /// Publishes a state, and then sends its notices. Returns the previous view. Dropping it frees the replaced parts
    /// of the state, which should wait until the proposers have their responses.
    pub(super) fn publish(&self, applied: Option<&LogId>, control: &Control, notices: &[Notice]) -> Arc<View> {
        let index = index_of(applied);
        let previous = self.store(index, control);
        self.notify(index, notices);
        previous
    }

    /// Adds the changes of published entries to the change feed.
    pub(super) fn record(&self, applied: Option<&LogId>, changes: Vec<EntryChanges>) {
        self.change_feed.extend(changes, index_of(applied));
    }

    /// Publishes the state of a snapshot, and reports to subscribers that they missed changes.
    pub(super) fn replace(&self, applied: Option<&LogId>, control: &Control) {
        let index = index_of(applied);
        self.store(index, control);
        self.change_feed.begin_at(index);
        self.notify(index, &[Notice::Lagged]);
    }

    /// Replaces the state of the view. The agents' times stay. Returns the previous view.
    fn store(&self, index: LogIndex, control: &Control) -> Arc<View> {
        self.view.rcu(|old| View { index, control: Arc::new(control.with_times_of(&old.control)) })
    }

    /// Adds agents' times to the view. Its state stays.
    pub(crate) fn add_times(&self, activity: Activity, new: impl Iterator<Item = (AgentId, Timestamp)>) {
        let _adding = self.adding_times.lock().expect("no code panics while it holds this lock");
        let mut times = self.view.load().control.swept_times(activity);
        times.extend(new);
        self.view
            .rcu(|old| View { index: old.index, control: Arc::new(old.control.with_times(activity, times.clone())) });
        self.times_added[activity as usize].notify_one();
    }

    fn notify(&self, index: LogIndex, notices: &[Notice]) {
        // A notification takes several locks. A later receiver needs none, because it starts with this value.
        self.applied.send_if_modified(|applied| {
            *applied = index;
            self.applied.receiver_count() > 0
        });
        self.subscribers.send(notices);
    }
}
