//! The applied state, shared with the rest of the node.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};

use arc_swap::ArcSwap;
use muster_control::{AgentId, Control, LogIndex, Timestamp};
use tokio::sync::{Notify, broadcast, watch};

use super::change_feed::{ChangeFeed, EntryChanges};
use super::notices::{Notice, Notices};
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
    /// Held while keepalives are added to the view. The state machine does not take it.
    adding_keepalives: Mutex<()>,
    applied: watch::Sender<LogIndex>,
    notices: RwLock<Option<broadcast::Sender<Notice>>>,
    change_feed: Arc<ChangeFeed>,
    counters: Arc<Counters>,
    log_bytes: AtomicU64,
    snapshot_bytes: u64,
    snapshot_due: Notify,
    is_building: AtomicBool,
}

impl AppliedState {
    /// Creates an empty state. A snapshot is due after `snapshot_bytes` of log.
    pub(crate) fn new(backlog: FeedLimits, snapshot_bytes: u64, counters: Arc<Counters>) -> Self {
        let view = View { index: LogIndex::default(), control: Arc::new(Control::default()) };
        Self {
            view: ArcSwap::from_pointee(view),
            adding_keepalives: Mutex::default(),
            applied: watch::Sender::new(LogIndex::default()),
            notices: RwLock::new(Some(broadcast::Sender::new(backlog.notices.max(1)))),
            change_feed: Arc::new(ChangeFeed::new(backlog.changed_objects)),
            counters,
            log_bytes: AtomicU64::new(0),
            snapshot_bytes,
            snapshot_due: Notify::new(),
            is_building: AtomicBool::new(false),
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

    /// Subscribes to future notices.
    pub(crate) fn notices(&self) -> Notices {
        let receiver = match self.notices.read().expect("no code panics while it holds this lock").as_ref() {
            Some(sender) => sender.subscribe(),
            None => broadcast::channel(1).1, // closed, like the earlier subscriptions
        };
        Notices::new(receiver, Arc::clone(&self.counters))
    }

    /// Returns the change feed.
    pub(crate) fn change_feed(&self) -> Arc<ChangeFeed> {
        Arc::clone(&self.change_feed)
    }

    /// Ends all notice subscriptions.
    pub(crate) fn close(&self) {
        self.notices.write().expect("no code panics while it holds this lock").take();
    }

    pub(crate) fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Publishes a state, and then sends its notices.
    pub(super) fn publish(&self, applied: Option<&LogId>, control: &Control, notices: Vec<Notice>) {
        let index = index_of(applied);
        self.store(index, control);
        self.notify(index, notices);
    }

    /// Adds the changes of each entry to the change feed. Each step has the state before its entry; `last` is the state
    /// after all entries.
    pub(super) fn record(&self, applied: Option<&LogId>, steps: &[(LogIndex, Control)], last: &Control) {
        let after = steps.iter().skip(1).map(|(_, before)| before).chain([last]);
        let changed = steps.iter().zip(after).map(|((index, before), after)| {
            let objects = after.diff_since(before).into();
            EntryChanges { index: *index, at: after.clock(), objects }
        });
        let changed = changed.filter(|entry| !entry.objects.is_empty()).collect();
        self.change_feed.extend(changed, index_of(applied));
    }

    /// Publishes the state of a snapshot, and reports to subscribers that they missed changes.
    pub(super) fn replace(&self, applied: Option<&LogId>, control: &Control) {
        let index = index_of(applied);
        self.store(index, control);
        self.change_feed.begin_at(index);
        self.notify(index, vec![Notice::Lagged]);
    }

    /// Replaces the state of the view. Its keepalive times stay.
    fn store(&self, index: LogIndex, control: &Control) {
        self.view.rcu(|old| {
            let times = old.control.keepalive_times().clone();
            View { index, control: Arc::new(control.with_keepalive_times(times)) }
        });
    }

    /// Adds keepalives to the view. Its state stays.
    pub(crate) fn add_keepalives(&self, keepalives: impl Iterator<Item = (AgentId, Timestamp)>) {
        let _adding = self.adding_keepalives.lock().expect("no code panics while it holds this lock");
        let mut times = self.view.load().control.keepalive_times().clone();
        times.extend(keepalives);
        self.view
            .rcu(|old| View { index: old.index, control: Arc::new(old.control.with_keepalive_times(times.clone())) });
    }

    fn notify(&self, index: LogIndex, notices: Vec<Notice>) {
        self.applied.send_replace(index);
        if let Some(sender) = self.notices.read().expect("no code panics while it holds this lock").as_ref() {
            for notice in notices {
                sender.send(notice).ok(); // without subscribers, the notice is not needed
            }
        }
    }

    /// Adds to the size of the log that the next snapshot replaces.
    pub(super) fn count_log(&self, bytes: u64) {
        let before = self.log_bytes.fetch_add(bytes, Ordering::Relaxed);
        if before + bytes >= self.snapshot_bytes && !self.is_building.load(Ordering::Relaxed) {
            self.snapshot_due.notify_one();
        }
    }

    /// Resolves when a snapshot is due.
    pub(crate) async fn snapshot_due(&self) {
        loop {
            self.snapshot_due.notified().await;
            // The notification may be older than the last snapshot.
            if self.log_bytes.load(Ordering::Relaxed) >= self.snapshot_bytes {
                return;
            }
        }
    }

    /// Marks that a snapshot is being built. Returns the current size of the log.
    pub(super) fn begin_snapshot(&self) -> u64 {
        self.is_building.store(true, Ordering::Relaxed);
        self.log_bytes.load(Ordering::Relaxed)
    }

    /// Marks the end of a snapshot. It covers `covered_bytes` of log, or 0 if it failed.
    pub(super) fn end_snapshot(&self, covered_bytes: u64) {
        // An installed snapshot may have reset the counter meanwhile.
        let rest = |bytes: u64| Some(bytes.saturating_sub(covered_bytes));
        self.log_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, rest).ok();
        self.is_building.store(false, Ordering::Relaxed);
    }

    /// Resets the size of the log after a snapshot from another node was installed.
    pub(super) fn restart_log_count(&self) {
        self.log_bytes.store(0, Ordering::Relaxed);
    }
}
