//! Schedules the checks of one agent's log collector, and decides when the collector counts as stopped.

use std::time::Duration;

use tokio::time::Instant;

/// Interval between the checks of a collector that runs.
const INTERVAL: Duration = Duration::from_secs(600);

/// Delay of the first check on a connection. An agent connects before it starts its collector.
const AFTER_CONNECT: Duration = Duration::from_secs(60);

/// Delay of the check after a push, or after the collector was not there. A reload takes about 10 s.
const SOON: Duration = Duration::from_secs(15);

/// Number of checks in a row that must find the collector missing.
const MISSES: u8 = 3;

/// Checks of the collector on one connection.
#[derive(Debug)]
pub(crate) struct CollectorWatch {
    /// Start of the delay. The next call of [`CollectorWatch::rank`] sets it.
    since: Option<Instant>,
    delay: Duration,
    misses: u8,
    /// Whether the agent has reported its profile. Until then, each check of the collector also asks for the profile.
    pub(crate) has_profile: bool,
}

impl CollectorWatch {
    /// Returns the state for a new connection.
    pub(crate) const fn connected() -> Self {
        Self { since: None, delay: AFTER_CONNECT, misses: 0, has_profile: false }
    }

    /// Returns the state after a push of group files.
    pub(crate) const fn pushed() -> Self {
        Self { since: None, delay: SOON, misses: 0, has_profile: false }
    }

    /// Returns the sort key of a check that is due, or `None` if no check is due. A routine check yields to urgent checks for at
    /// most one `INTERVAL`.
    pub(crate) fn rank(&mut self, now: Instant) -> Option<Instant> {
        let due = *self.since.get_or_insert(now) + self.delay;
        (due <= now).then(|| if self.delay == SOON { due } else { due + INTERVAL })
    }

    /// Records the result of a check; `None` means that the agent did not answer. Returns whether the collector has stopped, or
    /// `None` while that is uncertain.
    pub(crate) fn record(&mut self, is_running: Option<bool>, now: Instant) -> Option<bool> {
        self.since = Some(now);
        (self.delay, self.misses) = match is_running {
            Some(true) => (INTERVAL, 0),
            Some(false) => (SOON, MISSES.min(self.misses + 1)),
            // Each request to a daemon that hangs keeps a socket open on the agent.
            None => (self.delay * 2, self.misses),
        };
        is_running.filter(|is_running| *is_running || self.misses == MISSES).map(|is_running| !is_running)
    }
}
