//! The durations of the running sync of the log, and of the last ones.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// Number of finished syncs whose durations are stored.
const RECENT: usize = 5;

/// Times the syncs of the log. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct SyncTimer(Arc<Mutex<Syncs>>);

#[derive(Default)]
struct Syncs {
    running_since: Option<Instant>,
    recent: [Duration; RECENT],
}

impl SyncTimer {
    pub(super) fn start(&self) {
        self.syncs().running_since = Some(Instant::now());
    }

    /// Ends the running sync, and returns its duration.
    pub(super) fn finish(&self) -> Duration {
        let mut syncs = self.syncs();
        let elapsed = syncs.running_since.take().map_or(Duration::ZERO, |start| start.elapsed());
        syncs.recent.rotate_right(1);
        syncs.recent[0] = elapsed;
        elapsed
    }

    /// Returns how long the running sync has taken so far. It is zero if none runs.
    pub(crate) fn elapsed(&self) -> Duration {
        self.syncs().running_since.map_or(Duration::ZERO, |start| start.elapsed())
    }

    /// Returns the median duration of the last syncs.
    pub(crate) fn typical(&self) -> Duration {
        let mut recent = self.syncs().recent;
        recent.sort_unstable();
        recent[RECENT / 2]
    }

    fn syncs(&self) -> MutexGuard<'_, Syncs> {
        self.0.lock().expect("no code panics while it holds this lock")
    }
}
