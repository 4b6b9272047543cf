//! How many events may wait in a queue of the analysis daemon.
//!
//! An event of a quiet agent can pass others in the spool, but not in the daemon. So a slow daemon gets a short queue.

use std::time::{Duration, Instant};

/// Smallest window. It keeps a daemon busy between two requests while its speed is not known yet.
const MIN_WINDOW: u64 = 128;

/// Largest window. The events in it are lost if the daemon ends.
pub(super) const MAX_WINDOW: u64 = 1024;

/// Time that the daemon needs for a window, in seconds.
const WINDOW_SECONDS: f64 = 2.0;

/// Time over which the speed is averaged, in seconds. A daemon with `<limits><eps>` works in bursts, which must not count
/// as its speed.
const AVERAGE_SECONDS: f64 = 10.0;

/// Derives the window from the speed at which the daemon has recently taken events.
#[derive(Debug)]
pub(super) struct Window {
    /// Sent events. Their weight falls exponentially with their age.
    events: f64,
    updated_at: Instant,
}

impl Window {
    /// Returns the window of a daemon that has taken nothing.
    pub(super) fn new(now: Instant) -> Self {
        Self { events: 0.0, updated_at: now }
    }

    /// Counts sent events.
    pub(super) fn count(&mut self, events: u64) {
        self.events += events as f64;
    }

    /// Lets the counted events age until `now`.
    pub(super) fn update(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(std::mem::replace(&mut self.updated_at, now));
        self.events *= (-elapsed.as_secs_f64() / AVERAGE_SECONDS).exp();
    }

    /// Returns the number of events that may wait.
    pub(super) fn size(&self) -> u64 {
        self.unlimited().min(MAX_WINDOW)
    }

    /// Returns the number of events for a daemon that has not reported its queues for this time: a window per second.
    pub(super) fn without_reply(&self, elapsed: Duration) -> u64 {
        ((self.unlimited() as f64 * elapsed.as_secs_f64()) as u64).min(self.size())
    }

    fn unlimited(&self) -> u64 {
        ((self.events / AVERAGE_SECONDS * WINDOW_SECONDS) as u64).max(MIN_WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the window after a minute in which the daemon took `events` at once in each interval.
    fn after(events: u64, interval_ms: u64) -> Window {
        let start = Instant::now();
        let mut window = Window::new(start);
        for step in 1..=60_000 / interval_ms {
            window.update(start + Duration::from_millis(step * interval_ms));
            window.count(events);
        }
        window
    }

    #[test]
    fn window_follows_the_speed_of_the_daemon() {
        assert_eq!([0, 1, 100].map(|events| after(events, 10).size()), [MIN_WINDOW, 199, MAX_WINDOW]);
    }

    #[test]
    fn window_is_smaller_than_a_burst_of_the_daemon() {
        assert_eq!(after(1_000, 10_000).size(), 315);
    }

    #[test]
    fn daemon_without_a_reply_gets_twice_its_speed() {
        let elapsed = Duration::from_millis(20);
        assert_eq!([1, 100].map(|events| after(events, 10).without_reply(elapsed)), [3, 399]);
    }
}
