//! Notices about applied entries and their events.

use std::sync::{Arc, Mutex, MutexGuard};

use muster_control::{Event, LogIndex};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::counters::Counters;

/// A notice about applied entries. The view that contains them is published before the notice.
#[derive(Clone, Debug)]
pub enum Notice {
    /// An entry was applied and caused events. Entries without events cause no notice.
    Applied {
        /// Log index of the entry.
        index: LogIndex,
        /// The events in their order. Never empty. The vector is shared as it is, because a large one is slow to copy.
        events: Arc<Vec<Event>>,
    },
    /// The reader missed notices: a snapshot replaced entries, or the reader was too slow. A reader with derived data
    /// must read [`Replica::view`](crate::Replica::view) again.
    Lagged,
}

/// Selects the events for which a subscriber is woken.
pub(crate) type EventFilter = fn(&Event) -> bool;

/// The subscribers to notices. Each has its own channel, so that a notice wakes only those that need it.
pub(super) struct Subscribers {
    /// Largest number of unread notices of one subscriber.
    backlog: usize,
    /// It is `None` after the replica has stopped.
    channels: Mutex<Option<Vec<Channel>>>,
}

struct Channel {
    filter: EventFilter,
    sender: broadcast::Sender<Notice>,
}

impl Subscribers {
    pub(super) fn new(backlog: usize) -> Self {
        Self { backlog: backlog.max(1), channels: Mutex::new(Some(Vec::new())) }
    }

    /// Adds a subscriber to the entries with at least one event that passes the filter.
    pub(super) fn subscribe(&self, filter: EventFilter, counters: Arc<Counters>) -> Notices {
        let (sender, receiver) = broadcast::channel(self.backlog);
        if let Some(channels) = self.channels().as_mut() {
            channels.retain(|channel| channel.sender.receiver_count() > 0);
            channels.push(Channel { filter, sender });
        }
        Notices { receiver, counters }
    }

    pub(super) fn send(&self, notices: &[Notice]) {
        for Channel { filter, sender } in self.channels().iter().flatten() {
            let is_needed = |notice: &&Notice| match notice {
                Notice::Applied { events, .. } => events.iter().any(filter),
                Notice::Lagged => true,
            };
            for notice in notices.iter().filter(is_needed) {
                sender.send(notice.clone()).ok(); // the subscriber may be gone
            }
        }
    }

    /// Ends all subscriptions, including later ones.
    pub(super) fn close(&self) {
        self.channels().take();
    }

    fn channels(&self) -> MutexGuard<'_, Option<Vec<Channel>>> {
        self.channels.lock().expect("no code panics while it holds this lock")
    }
}

/// Notices since the subscription, in the order of the log.
///
/// Subscribe first, and read a view afterwards. Notices up to the index of the view may repeat its contents, and no
/// later notice is missed.
#[derive(Debug)]
pub struct Notices {
    receiver: broadcast::Receiver<Notice>,
    counters: Arc<Counters>,
}

impl Notices {
    /// Returns the next notice, or `None` after the replica has stopped.
    ///
    /// # Cancel safety
    /// Dropping the future loses no notice.
    pub async fn next(&mut self) -> Option<Notice> {
        match self.receiver.recv().await {
            Ok(notice) => Some(notice),
            Err(RecvError::Lagged(missed)) => {
                self.counters.notices_missed.add(missed);
                Some(Notice::Lagged)
            }
            Err(RecvError::Closed) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_control::AgentId;

    use super::*;

    const ENROLLED: Event = Event::AgentEnrolled { agent: AgentId::new(1) };
    const REMOVED: Event = Event::AgentRemoved { agent: AgentId::new(1) };

    fn applied(index: u64, events: &[Event]) -> Notice {
        Notice::Applied { index: LogIndex::new(index), events: events.to_vec().into() }
    }

    /// Returns the log index and the number of events of each notice, or `None` for a gap.
    async fn read_all(mut notices: Notices) -> Vec<Option<(u64, usize)>> {
        let mut read = Vec::new();
        while let Some(notice) = notices.next().await {
            read.push(match notice {
                Notice::Applied { index, events } => Some((index.get(), events.len())),
                Notice::Lagged => None,
            });
        }
        read
    }

    #[tokio::test]
    async fn slow_reader_receives_a_lagged_notice() {
        let subscribers = Subscribers::new(1);
        let notices = subscribers.subscribe(|_| true, Arc::default());
        subscribers.send(&[1, 2, 3].map(|index| applied(index, &[ENROLLED])));
        subscribers.close();
        assert_eq!(read_all(notices).await, [None, Some((3, 1))]);
        assert!(subscribers.subscribe(|_| true, Arc::default()).next().await.is_none());
    }

    #[tokio::test]
    async fn filter_skips_only_entries_without_a_needed_event() {
        let subscribers = Subscribers::new(4);
        let all = subscribers.subscribe(|_| true, Arc::default());
        let removals = subscribers.subscribe(|event| *event == REMOVED, Arc::default());
        subscribers.send(&[applied(1, &[ENROLLED]), applied(2, &[REMOVED, ENROLLED]), Notice::Lagged]);
        subscribers.close();
        assert_eq!(read_all(all).await, [Some((1, 1)), Some((2, 2)), None]);
        assert_eq!(read_all(removals).await, [Some((2, 2)), None]);
    }
}
