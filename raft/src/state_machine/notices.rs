//! Notices about applied entries and their events.

use std::sync::Arc;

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
        /// The events in their order. Never empty.
        events: Arc<[Event]>,
    },
    /// The reader missed notices: a snapshot replaced entries, or the reader was too slow. A reader with derived data
    /// must read [`Replica::view`](crate::Replica::view) again.
    Lagged,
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
    pub(crate) fn new(receiver: broadcast::Receiver<Notice>, counters: Arc<Counters>) -> Self {
        Self { receiver, counters }
    }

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
    use super::*;

    #[tokio::test]
    async fn slow_reader_receives_a_lagged_notice() {
        let (sender, receiver) = broadcast::channel(1);
        let mut notices = Notices::new(receiver, Arc::default());
        for index in 1..=3 {
            let notice = Notice::Applied { index: LogIndex::new(index), events: Arc::new([]) };
            sender.send(notice).expect("the reader exists");
        }
        assert!(matches!(notices.next().await, Some(Notice::Lagged)));
        assert!(matches!(notices.next().await, Some(Notice::Applied { index, .. }) if index == LogIndex::new(3)));
        drop(sender);
        assert!(notices.next().await.is_none());
    }
}
