//! Limits log messages about refused agents, so that a flood does not fill the log.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Shortest time between two messages with the same reason about one agent.
const AGENT_INTERVAL: Duration = Duration::from_secs(60);

/// Largest number of messages with the same reason in [`AGENT_INTERVAL`].
const MAX_AGENTS: usize = 100;

/// Shortest time between two messages with the same reason that do not depend on the agent.
const INTERVAL: Duration = Duration::from_secs(10);

/// Allows one message for each reason and agent in [`AGENT_INTERVAL`], and counts the others.
#[derive(Default)]
pub(crate) struct RefusalThrottle {
    reasons: Mutex<HashMap<&'static str, Interval>>,
    hasher: RandomState,
}

/// Messages with one reason in the current interval.
struct Interval {
    began: Instant,
    /// Hashes of the agents that have a message, because names can be long.
    logged: HashSet<u64>,
    /// Number of suppressed messages since the last one.
    suppressed: u64,
}

impl RefusalThrottle {
    /// Returns the number of suppressed messages with this reason since the last one, or `None` if this message must be
    /// suppressed.
    ///
    /// `agent` is what the message says about the agent, such as its name and address.
    pub(crate) fn pass_agent(&self, reason: &'static str, agent: impl Hash) -> Option<u64> {
        self.pass_at(Instant::now(), AGENT_INTERVAL, reason, agent)
    }

    /// Does the same as [`pass_agent`](Self::pass_agent), with one message for all agents in [`INTERVAL`].
    pub(crate) fn pass(&self, reason: &'static str) -> Option<u64> {
        self.pass_at(Instant::now(), INTERVAL, reason, ())
    }

    fn pass_at(&self, now: Instant, every: Duration, reason: &'static str, agent: impl Hash) -> Option<u64> {
        let agent = self.hasher.hash_one(agent);
        let mut reasons = self.reasons.lock().unwrap_or_else(PoisonError::into_inner);
        let interval =
            reasons.entry(reason).or_insert_with(|| Interval { began: now, logged: HashSet::new(), suppressed: 0 });
        if now.saturating_duration_since(interval.began) >= every {
            interval.began = now;
            interval.logged.clear();
        }
        if interval.logged.len() >= MAX_AGENTS || !interval.logged.insert(agent) {
            interval.suppressed += 1;
            return None;
        }
        Some(std::mem::take(&mut interval.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_has_a_limit_of_its_own() {
        let throttle = RefusalThrottle::default();
        assert_eq!(["a", "a", "b"].map(|reason| throttle.pass(reason)), [Some(0), None, Some(0)]);
    }

    #[test]
    fn refusal_is_logged_once_per_agent_and_interval() {
        let (throttle, began) = (RefusalThrottle::default(), Instant::now());
        let pass = |seconds, agent| {
            throttle.pass_at(began + Duration::from_secs(seconds), AGENT_INTERVAL, "unknown agent", agent)
        };
        assert_eq!([pass(0, "web-01"), pass(1, "web-01"), pass(2, "web-02")], [Some(0), None, Some(1)]);
        assert_eq!([pass(59, "web-02"), pass(60, "web-01"), pass(61, "web-02")], [None, Some(1), Some(0)]);
    }

    #[test]
    fn a_flood_of_names_gets_a_limited_number_of_messages() {
        let (throttle, began) = (RefusalThrottle::default(), Instant::now());
        let flood = |at| -> Vec<u64> {
            (0..5_000).filter_map(|name| throttle.pass_at(at, AGENT_INTERVAL, "unknown agent", name)).collect()
        };
        assert_eq!(flood(began).len(), MAX_AGENTS);
        let next = flood(began + AGENT_INTERVAL);
        assert_eq!((next.len(), next[0]), (MAX_AGENTS, 5_000 - MAX_AGENTS as u64));
    }
}
