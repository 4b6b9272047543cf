//! Linearizable reads that unauthenticated clients can cause. All waiting callers share one read, and there are at most
//! 100 reads per second.

use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until};

use super::Replica;
use crate::error::ReadError;
use crate::state_machine::view::View;

/// Shortest interval between two reads.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// Provides state views that are newer than the call.
pub struct SharedReads {
    replica: Replica,
    /// The task that has the lock reads for all waiting tasks.
    reading: Mutex<()>,
    /// Start time of the latest successful read. It wakes all waiting tasks together. If they only got the lock one after
    /// the other, each would wait until all before it have run.
    ///
    /// The result is not stored, because it would keep an old version of the whole state in memory.
    newest: watch::Sender<Option<Instant>>,
}

impl SharedReads {
    /// Creates an instance that reads from `replica`.
    pub fn new(replica: Replica) -> Self {
        Self { replica, reading: Mutex::default(), newest: watch::Sender::new(None) }
    }

    /// Returns a view that contains all changes committed before this call.
    ///
    /// # Errors
    /// If there is no quorum.
    ///
    /// # Cancel safety
    /// If a caller is cancelled, the next waiting caller reads.
    pub async fn view(&self) -> Result<View, ReadError> {
        let requested_at = Instant::now();
        let mut reads = self.newest.subscribe();
        let _reading = tokio::select! {
            biased;
            Ok(_) = reads.wait_for(|begun| *begun >= Some(requested_at)) => return Ok(self.replica.view()),
            reading = self.reading.lock() => reading,
        };
        let newest = *self.newest.borrow();
        if let Some(begun) = newest {
            if begun >= requested_at {
                return Ok(self.replica.view()); // at least as new as the result of that read
            }
            sleep_until(begun + MIN_INTERVAL).await;
        }
        let begun = Instant::now();
        let view = self.replica.read().await?;
        self.newest.send_replace(Some(begun));
        Ok(view)
    }
}
