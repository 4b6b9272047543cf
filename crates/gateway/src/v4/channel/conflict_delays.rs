//! Delays for machines that were refused because another one uses the agent's key.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use muster_control::AgentId;
use muster_net::{Backoff, LimitTable, Usage};
use tokio::time::Instant;

/// The longest delay is shorter than the time for which agents wait for an ack: 60 s.
const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(50) };

/// Time without a refusal after which the delay is short again.
const RESET_AFTER: Duration = Duration::from_secs(300);

/// Number of refusals for each agent.
#[derive(Debug)]
pub(super) struct ConflictDelays(Mutex<LimitTable<AgentId>>);

impl Default for ConflictDelays {
    fn default() -> Self {
        Self(Mutex::new(LimitTable::new(usize::MAX))) // only registered agents get an entry
    }
}

impl ConflictDelays {
    /// Records a refusal, and returns the time after which the connection is closed.
    pub(super) fn next(&self, agent: AgentId, now: Instant) -> Duration {
        let mut by_agent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let refusals = by_agent.window(agent, now.into_std(), RESET_AFTER);
        let delay = BACKOFF.delay(refusals.used);
        *refusals = Usage { used: refusals.used.saturating_add(1), expires: now.into_std() + RESET_AFTER };
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_delay_doubles_and_resets_when_idle() {
        let (delays, agent, mut now) = (ConflictDelays::default(), AgentId::new(1), Instant::now());
        let mut next = |after: u64| {
            now += Duration::from_secs(after);
            delays.next(agent, now).as_secs()
        };
        assert_eq!([0, 10, 10, 10, 10, 10, 60, 60].map(&mut next), [1, 2, 4, 8, 16, 32, 50, 50]);
        assert_eq!([300, 1].map(next), [1, 2]);
        assert_eq!(delays.next(AgentId::new(2), now), BACKOFF.first, "agents do not delay each other");
    }
}
