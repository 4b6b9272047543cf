//! The real clock, which the drivers pass to the behaviours.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

/// Duration that stands for "never", near the limit of timers.
const NEVER: Duration = Duration::from_secs(86_400 * 365);

/// Clock for behaviours. It returns the time since the Unix epoch, and never goes back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    began: Instant,
    unix: Duration,
}

impl Clock {
    pub(crate) fn start() -> Self {
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { began: Instant::now(), unix }
    }

    pub(crate) fn now(&self) -> Duration {
        self.unix + self.began.elapsed()
    }

    pub(crate) fn instant(&self, time: Option<Duration>) -> Instant {
        time.map_or_else(|| Instant::now() + NEVER, |time| self.began + time.saturating_sub(self.unix))
    }
}
