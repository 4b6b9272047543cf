//! Checks the transfer rate of a push. Otherwise an agent that reads a few bytes from time to time could block one of
//! the node's pushes for hours.

use std::time::Duration;

use tokio::time::Instant;

/// Lowest transfer rate, in bytes per second. A network link that can carry the agent's events is much faster.
const LEAST_PER_SECOND: u64 = 4 * 1024;

/// Checks one push. In each time span, the agent must read a minimum number of bytes or all pending bytes.
#[derive(Debug)]
pub(super) struct PushRateCheck {
    duration: Duration,
    since: Instant,
    /// Bytes that had been written to the connection at that time.
    written: u64,
}

impl PushRateCheck {
    /// Starts the check. `written` is the number of bytes that were written to the connection before the push.
    pub(super) const fn new(duration: Duration, now: Instant, written: u64) -> Self {
        Self { duration, since: now, written }
    }

    /// Records the bytes written so far, and whether no byte waits.
    pub(super) fn wrote(&mut self, now: Instant, written: u64, is_all: bool) {
        let least = LEAST_PER_SECOND * self.duration.as_secs().max(1);
        if is_all || written.saturating_sub(self.written) >= least {
            (self.since, self.written) = (now, written);
        }
    }

    /// Returns the time at which the agent counts as too slow.
    pub(super) fn due(&self) -> Instant {
        self.since + self.duration
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn push_below_the_minimum_rate_is_too_slow() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut pace = PushRateCheck::new(Duration::from_secs(10), start, 1_000);
        for (second, written, is_all, due) in [
            (9, 40_000, false, 10),
            (9, 1_000 + 40_960, false, 19),
            (12, 42_000, false, 19),
            (18, 42_100, false, 19),
            (19, 42_100, true, 29),
        ] {
            pace.wrote(at(second), written, is_all);
            assert_eq!(pace.due(), at(due), "after {second} s and {written} bytes");
        }
    }
}
