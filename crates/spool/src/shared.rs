//! What the threads of a spool share.

use std::sync::{Condvar, Mutex, MutexGuard};

use crate::config::SpoolConfig;
use crate::ledger::{Ledger, OnLoss};
use crate::metrics::SpoolMetrics;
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
}

impl Shared {
    /// Creates the state of an empty spool. It does no IO.
    pub(crate) fn new(config: SpoolConfig, metrics: SpoolMetrics, on_loss: OnLoss) -> Self {
        Self {
            queue: Mutex::new(Queue::new(config.backlog as u64, Ledger::new(metrics, on_loss))),
            segments: config.disk.clone().map(Segments::new).map(Mutex::new),
            config,
            wake_reader: Condvar::new(),
            wake_writer: Condvar::new(),
        }
    }

    /// Locks the queue.
    pub(crate) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect(NO_PANIC)
    }

    /// Locks the files, if the spool has a directory.
    pub(crate) fn segments(&self) -> Option<MutexGuard<'_, Segments>> {
        self.segments.as_ref().map(|segments| segments.lock().expect(NO_PANIC))
    }
}
