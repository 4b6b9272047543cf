//! Delays for machines that were refused because another one uses the agent's key.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use muster_control::AgentId;
use tokio::time::Instant;

/// Delay after the first refusal. It doubles with each further one.
const FIRST_DELAY: Duration = Duration::from_secs(1);

/// Upper limit of the delay. It is shorter than the time for which agents wait for an ack: 60 s.
const MAX_DELAY: Duration = Duration::from_secs(50);

/// Time without a refusal after which the delay is short again.
const RESET_AFTER: Duration = Duration::from_secs(300);

/// Number of refusals for each agent.
#[derive(Debug, Default)]
pub(super) struct ConflictDelays(Mutex<HashMap<AgentId, Refusals>>);

#[derive(Debug)]
struct Refusals {
    count: u32,
    last: Instant,
}

impl ConflictDelays {
    /// Records a refusal, and returns the time after which the connection is closed.
    pub(super) fn next(&self, agent: AgentId, now: Instant) -> Duration {
        let mut by_agent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        by_agent.retain(|_, refusals| now.saturating_duration_since(refusals.last) < RESET_AFTER);
        let refusals = by_agent.entry(agent).or_insert(Refusals { count: 0, last: now });
        let delay = FIRST_DELAY.saturating_mul(1 << refusals.count.min(16)).min(MAX_DELAY);
        *refusals = Refusals { count: refusals.count.saturating_add(1), last: now };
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
        assert_eq!(delays.next(AgentId::new(2), now), FIRST_DELAY, "agents do not delay each other");
    }
}
