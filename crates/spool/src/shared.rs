//! What the threads of a spool share.

use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Instant;

use crate::config::SpoolConfig;
use crate::fault::is_recent;
use crate::metrics::DropCause;
use crate::queue::Queue;
use crate::segments::Segments;

/// Reason why no lock of a spool is poisoned.
pub(crate) const NO_PANIC: &str = "nothing panics while it holds this lock";

/// State of a spool. A thread that needs both locks takes `segments` first. Nobody does IO while it holds `queue`, so
/// agents never wait for the disk.
pub(crate) struct Shared {
    pub(crate) config: SpoolConfig,
    pub(crate) queue: Mutex<Queue>,
    pub(crate) segments: Option<Mutex<Segments>>,
    pub(crate) wake_reader: Condvar,
    pub(crate) wake_writer: Condvar,
    pub(crate) on_drop: Box<dyn Fn(DropCause, u64) + Send + Sync>,
}

impl Shared {
    /// Locks the queue.
    pub(crate) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect(NO_PANIC)
    }

    /// Locks the files, if the spool has a directory.
    pub(crate) fn segments(&self) -> Option<MutexGuard<'_, Segments>> {
        self.segments.as_ref().map(|segments| segments.lock().expect(NO_PANIC))
    }

    /// Reports dropped records. The caller must not hold `queue`.
    pub(crate) fn count_dropped(&self, cause: DropCause, records: u64) {
        if records == 0 {
            return;
        }
        match cause {
            DropCause::Full => self.note_full(),
            DropCause::Damaged => self.queue().faults.damaged_at = Some(Instant::now()),
            DropCause::Stopped => {}
        }
        (self.on_drop)(cause, records);
    }

    /// Notes that a record was dropped or refused for lack of space. The caller must not hold `queue`.
    pub(crate) fn note_full(&self) {
        let before = self.queue().faults.full_at.replace(Instant::now());
        if !is_recent(before) {
            let receiver = self.config.receiver;
            tracing::warn!(receiver, "event queue is full, dropping or refusing events from the noisiest agents");
        }
    }
}
