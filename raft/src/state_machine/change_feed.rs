//! The change feed: objects that recent entries changed.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use muster_control::{LogIndex, ObjectChange, Timestamp};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Objects that one entry changed.
#[derive(Clone, Debug)]
pub struct EntryChanges {
    /// Log index of the entry.
    pub index: LogIndex,
    /// Cluster clock at the entry.
    pub at: Timestamp,
    /// The changed objects, in the same order on every node. Never empty.
    pub objects: Arc<Vec<ObjectChange>>,
}

/// The newest changes, up to a number of objects. All readers share one copy, so a slow reader costs no memory. It
/// receives a gap if it missed changes.
pub(crate) struct ChangeFeed {
    window: Mutex<Window>,
    objects_limit: usize,
    /// Notifies readers about new changes.
    grown: watch::Sender<()>,
}

#[derive(Default)]
struct Window {
    entries: VecDeque<EntryChanges>,
    objects: usize,
    /// Changes up to this log index may be incomplete.
    floor: LogIndex,
    /// The feed is complete from `floor` to this log index.
    reached: LogIndex,
}

impl ChangeFeed {
    /// Creates a feed for this number of objects. The newest entry is always stored, with any number of objects.
    pub(crate) fn new(objects_limit: usize) -> Self {
        Self { window: Mutex::default(), objects_limit, grown: watch::Sender::new(()) }
    }

    /// Adds the changes of the entries up to `reached`.
    pub(crate) fn extend(&self, entries: Vec<EntryChanges>, reached: LogIndex) {
        let mut window = self.window.lock().expect("no code panics while it holds this lock");
        window.reached = reached;
        for entry in entries {
            window.objects += entry.objects.len();
            window.entries.push_back(entry);
            while window.objects > self.objects_limit && window.entries.len() > 1 {
                let Some(oldest) = window.entries.pop_front() else { break };
                window.objects -= oldest.objects.len();
                window.floor = oldest.index;
            }
        }
        drop(window);
        self.grown.send(()).ok(); // does nothing without readers
    }

    /// Restarts the feed at a state from a snapshot, whose entries are unknown.
    pub(crate) fn begin_at(&self, index: LogIndex) {
        let mut window = self.window.lock().expect("no code panics while it holds this lock");
        *window = Window { floor: index, reached: index, ..Window::default() };
        drop(window);
        self.grown.send_replace(());
    }

    /// Returns the log index after which the feed has all changes.
    pub(crate) fn floor(&self) -> LogIndex {
        self.window.lock().expect("no code panics while it holds this lock").floor
    }

    fn after(&self, cursor: LogIndex) -> FeedItem {
        let window = self.window.lock().expect("no code panics while it holds this lock");
        if cursor < window.floor {
            return FeedItem::Gap(window.reached);
        }
        let next = window.entries.partition_point(|entry| entry.index <= cursor);
        match window.entries.get(next) {
            Some(entry) => FeedItem::Changed(entry.clone()),
            None => FeedItem::Nothing(window.reached.max(cursor)),
        }
    }
}

/// The next item for a reader.
#[derive(Clone, Debug)]
pub enum FeedItem {
    /// The next entry that changed objects. The published view contains it.
    Changed(EntryChanges),
    /// No object changed up to this log index, which is applied.
    Nothing(LogIndex),
    /// The reader missed changes up to this log index. They are no longer stored, or a snapshot replaced them. A reader
    /// with a copy must read the state again, at this log index or later. The next items continue from here.
    Gap(LogIndex),
}

/// Reads the committed changes after a log index.
pub struct ChangeFeedReader {
    feed: Arc<ChangeFeed>,
    grown: watch::Receiver<()>,
    stopping: CancellationToken,
    /// Log index up to which changes were returned.
    cursor: LogIndex,
    /// Whether a gap ends at the oldest stored change, and not at the newest one.
    returns_all_stored: bool,
}

impl ChangeFeedReader {
    pub(crate) fn new(feed: Arc<ChangeFeed>, stopping: CancellationToken, cursor: LogIndex) -> Self {
        Self { grown: feed.grown.subscribe(), feed, stopping, cursor, returns_all_stored: false }
    }

    /// Lets a gap end at the oldest stored change. Use this for readers that copy changes and do not read the state.
    #[must_use]
    pub fn with_all_stored(self) -> Self {
        Self { returns_all_stored: true, ..self }
    }

    /// Returns the next item as soon as there is one, or `None` when the replica stops.
    ///
    /// # Cancel safety
    /// Dropping the future loses no item.
    pub async fn next(&mut self) -> Option<FeedItem> {
        loop {
            if self.stopping.is_cancelled() {
                return None;
            }
            // Mark the notification as seen before reading the feed. A later change then wakes this reader.
            self.grown.mark_unchanged();
            let item = match self.feed.after(self.cursor) {
                FeedItem::Gap(_) if self.returns_all_stored => FeedItem::Gap(self.feed.floor()),
                item => item,
            };
            let reached = match &item {
                FeedItem::Changed(entry) => entry.index,
                FeedItem::Nothing(index) | FeedItem::Gap(index) => *index,
            };
            if reached > self.cursor {
                self.cursor = reached;
                return Some(item);
            }
            tokio::select! {
                changed = self.grown.changed() => changed.ok()?,
                () = self.stopping.cancelled() => return None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::GroupName;

    use super::*;

    fn entry(index: u64, objects: usize) -> EntryChanges {
        let changed = ObjectChange::Group { name: GroupName::default_group(), members: Some(0) };
        let (index, at) = (LogIndex::new(index), Timestamp::from_millis(index));
        EntryChanges { index, at, objects: vec![changed; objects].into() }
    }

    /// Describes the item after a log index.
    fn after(feed: &ChangeFeed, cursor: u64) -> String {
        match feed.after(LogIndex::new(cursor)) {
            FeedItem::Changed(entry) => format!("changed {}", entry.index.get()),
            FeedItem::Nothing(index) => format!("nothing {}", index.get()),
            FeedItem::Gap(index) => format!("gap {}", index.get()),
        }
    }

    #[test]
    fn evicted_changes_are_reported_as_a_gap() {
        let feed = ChangeFeed::new(4);
        feed.extend(vec![entry(3, 2), entry(5, 2)], LogIndex::new(6));
        assert_eq!(
            [0, 3, 5, 6].map(|cursor| after(&feed, cursor)),
            ["changed 3", "changed 5", "nothing 6", "nothing 6"]
        );
        feed.extend(vec![entry(8, 1)], LogIndex::new(8));
        assert_eq!([2, 3, 5].map(|cursor| after(&feed, cursor)), ["gap 8", "changed 5", "changed 8"]);
        feed.extend(vec![entry(9, 9)], LogIndex::new(9));
        assert_eq!([7, 8].map(|cursor| after(&feed, cursor)), ["gap 9", "changed 9"]);
    }

    #[test]
    fn installed_snapshot_is_a_gap_in_the_change_feed() {
        let feed = ChangeFeed::new(4);
        feed.extend(vec![entry(3, 1)], LogIndex::new(3));
        feed.begin_at(LogIndex::new(20));
        assert_eq!([2, 3, 19, 20].map(|cursor| after(&feed, cursor)), ["gap 20", "gap 20", "gap 20", "nothing 20"]);
    }

    #[tokio::test]
    async fn copying_reader_resumes_at_the_oldest_stored_change() {
        let feed = Arc::new(ChangeFeed::new(4));
        feed.extend((1..=6).map(|index| entry(index, 2)).collect(), LogIndex::new(6));
        let reader = || ChangeFeedReader::new(Arc::clone(&feed), CancellationToken::new(), LogIndex::new(1));
        assert!(matches!(reader().next().await, Some(FeedItem::Gap(to)) if to.get() == 6));
        let mut copying = reader().with_all_stored();
        assert!(matches!(copying.next().await, Some(FeedItem::Gap(to)) if to.get() == 4));
        assert!(matches!(copying.next().await, Some(FeedItem::Changed(entry)) if entry.index.get() == 5));
    }

    #[tokio::test]
    async fn feed_reader_wakes_on_change_and_ends_with_the_replica() {
        let feed = Arc::new(ChangeFeed::new(4));
        let stopping = CancellationToken::new();
        let cursor = LogIndex::default();
        let mut reader = ChangeFeedReader::new(Arc::clone(&feed), stopping.clone(), cursor);
        let following = tokio::spawn(async move {
            let mut seen = Vec::new();
            while let Some(FeedItem::Changed(entry)) = reader.next().await {
                seen.push(entry.index.get());
                if seen.len() == 2 {
                    return seen;
                }
            }
            seen
        });
        for index in 1..=2 {
            feed.extend(vec![entry(index, 1)], LogIndex::new(index));
        }
        assert_eq!(following.await.expect("the reader does not panic"), [1, 2]);
        stopping.cancel();
        let mut late = ChangeFeedReader::new(feed, stopping, cursor);
        assert!(late.next().await.is_none());
    }
}
