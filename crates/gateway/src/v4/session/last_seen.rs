//! Time and number of the last valid message of an agent. The connection and the session manager share them, so they
//! need no input.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use muster_control::{AgentId, Timestamp};
use muster_wazuh::v4::SequenceNumber;
use tokio::time::Instant;

use super::message_counts::MessageCounts;

/// Creates [`LastSeen`] values with a common time base.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastSeenClock {
    origin: Instant,
}

/// Time of the last valid message on one connection, the highest message number, and the message counts.
#[derive(Debug)]
pub(crate) struct LastSeen {
    origin: Instant,
    last_ms: AtomicU64,
    newest: AtomicU64,
    /// `last_ms` of the last event that [`RecentEvents::take`] has not returned yet, or 0.
    event_ms: AtomicU64,
    pub(crate) opened: Instant,
    pub(crate) counts: MessageCounts,
}

/// The connections that have received events in this interval. A connection stays listed if it closes meanwhile.
#[derive(Default)]
pub(crate) struct RecentEvents(Mutex<Vec<(AgentId, Arc<LastSeen>)>>);

impl RecentEvents {
    /// Records that the last message was an event. It reads no clock, and takes the lock only once in each interval.
    pub(crate) fn note(&self, agent: AgentId, seen: &Arc<LastSeen>) {
        if seen.event_ms.swap(seen.last_ms.load(Ordering::Relaxed).max(1), Ordering::Relaxed) == 0 {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).push((agent, Arc::clone(seen)));
        }
    }

    /// Ends the interval. Returns the time of each connection's last event, in order of the agent ids.
    pub(super) fn take(&self, clock: Timestamp) -> Vec<(AgentId, Timestamp)> {
        let (listed, now) =
            (std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)), Instant::now());
        let mut times = Vec::from_iter(listed.into_iter().map(|(agent, seen)| {
            let age = seen.millis(now).saturating_sub(seen.event_ms.swap(0, Ordering::Relaxed));
            (agent, Timestamp::from_millis(clock.as_millis().saturating_sub(age)))
        }));
        times.sort_unstable();
        times
    }
}

impl LastSeenClock {
    /// Uses the current time as the time base.
    pub(crate) fn new() -> Self {
        Self { origin: Instant::now() }
    }

    /// Returns a value that is set to the current time.
    pub(crate) fn start(self) -> Arc<LastSeen> {
        let (last_ms, newest, event_ms, counts) = Default::default();
        let last_seen = LastSeen { origin: self.origin, last_ms, newest, event_ms, opened: Instant::now(), counts };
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
