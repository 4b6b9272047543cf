//! Limits log messages that unauthenticated clients could cause without end.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Allows a number of log messages per interval, and counts the others.
#[derive(Debug)]
pub struct LogThrottle {
    every: Duration,
    burst: u32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Start of the current interval.
    began: Option<Instant>,
    passed: u32,
    suppressed: u64,
}

impl LogThrottle {
    /// Creates a throttle with this minimum interval between two messages.
    pub fn new(every: Duration) -> Self {
        Self::with_burst(1, every)
    }

    /// Creates a throttle that allows `burst` messages in each interval.
    pub fn with_burst(burst: u32, every: Duration) -> Self {
        Self { every, burst, state: Mutex::default() }
    }

    /// Returns the number of suppressed messages since the last one, or `None` if this message must be suppressed.
    pub fn pass(&self, now: Instant) -> Option<u64> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.began.is_none_or(|began| now.saturating_duration_since(began) >= self.every) {
            (state.began, state.passed) = (Some(now), 0);
        }
        if state.passed >= self.burst {
            state.suppressed += 1;
            return None;
        }
        state.passed += 1;
        Some(std::mem::take(&mut state.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_rate_is_limited_and_suppressed_lines_are_counted() {
        let (throttle, begin) = (LogThrottle::new(Duration::from_secs(10)), Instant::now());
        let passed: Vec<_> = (0..=30).map(|second| throttle.pass(begin + Duration::from_secs(second))).collect();
        assert_eq!(passed.iter().flatten().collect::<Vec<_>>(), [&0, &9, &9, &9]);
    }
}
