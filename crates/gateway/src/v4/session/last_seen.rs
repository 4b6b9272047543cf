//! Time and number of the last valid message of an agent. The connection and the session manager share them, so they
//! need no input.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use muster_wazuh::v4::SequenceNumber;
use tokio::time::Instant;

/// Creates [`LastSeen`] values with a common time base.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastSeenClock {
    origin: Instant,
}

/// Time of the last valid message on one connection, and the highest message number.
#[derive(Debug)]
pub(crate) struct LastSeen {
    origin: Instant,
    last_ms: AtomicU64,
    newest: AtomicU64,
}

impl LastSeenClock {
    /// Uses the current time as the time base.
    pub(crate) fn new() -> Self {
        Self { origin: Instant::now() }
    }

    /// Returns a value that is set to the current time.
    pub(crate) fn start(self) -> Arc<LastSeen> {
        let last_seen = LastSeen { origin: self.origin, last_ms: AtomicU64::new(0), newest: AtomicU64::new(0) };
        last_seen.touch();
        Arc::new(last_seen)
    }
}

impl LastSeen {
    /// Sets the value to the current time. Call it for each valid message without a number.
    pub(crate) fn touch(&self) {
        self.last_ms.store(self.millis(Instant::now()), Ordering::Relaxed);
    }

    /// Records a valid message with this number.
    pub(crate) fn record(&self, sequence: SequenceNumber) {
        self.touch();
        self.newest.fetch_max(sequence.get(), Ordering::Relaxed);
    }

    /// Returns the highest message number. It is 0 if no message had one.
    pub(crate) fn newest(&self) -> u64 {
        self.newest.load(Ordering::Relaxed)
    }

    /// Returns the time since the last valid message.
    pub(crate) fn elapsed(&self, now: Instant) -> Duration {
        Duration::from_millis(self.millis(now).saturating_sub(self.last_ms.load(Ordering::Relaxed)))
    }

    fn millis(&self, now: Instant) -> u64 {
        u64::try_from(now.saturating_duration_since(self.origin).as_millis()).unwrap_or(u64::MAX)
    }
}
