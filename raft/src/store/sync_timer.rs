//! The duration of the running sync of the log.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Start of the sync that is running. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct SyncTimer(Arc<Mutex<Option<Instant>>>);

impl SyncTimer {
    pub(super) fn set(&self, start: Option<Instant>) {
        *self.0.lock().expect("no code panics while it holds this lock") = start;
    }

    /// Returns how long the running sync has taken so far. It is zero if none runs.
    pub(crate) fn elapsed(&self) -> Duration {
        self.0.lock().expect("no code panics while it holds this lock").map_or(Duration::ZERO, |start| start.elapsed())
    }
}
