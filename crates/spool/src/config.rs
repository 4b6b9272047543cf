//! Configuration of a spool. The caller has already checked the values.

use std::path::PathBuf;

/// Smallest distance between the free disk space and the reserve of the log, in bytes.
const LEAST_MARGIN: u64 = 64 << 20;

/// Settings of [`Spool::open`](crate::Spool::open).
#[derive(Clone, Debug)]
pub struct SpoolConfig {
    /// The process for which the events wait, for messages. Example: `the engine`.
    pub receiver: &'static str,
    /// Largest number of bytes that wait in memory.
    pub backlog: usize,
    /// Files of the spool. With `None`, events wait only in memory.
    pub disk: Option<DiskConfig>,
}

/// Place and size of the files of a spool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskConfig {
    /// Directory of this spool alone. The spool creates it.
    pub directory: PathBuf,
    /// Largest size of all files together, in bytes.
    pub size: u64,
    /// Free disk space that the log needs, in bytes.
    pub disk_reserve: u64,
}

impl DiskConfig {
    /// Returns the disk space that the spool leaves free. It is more than the reserve, because the log and the snapshots
    /// have to grow without reaching the reserve.
    pub(crate) fn keep_free(&self) -> u64 {
        self.disk_reserve.saturating_add(self.disk_reserve.max(LEAST_MARGIN))
    }

    /// Returns the size at which the next file starts. A file is read and rewritten as a whole, and the reader holds one
    /// of each lane.
    pub(crate) fn segment_size(&self) -> u64 {
        (self.size / 256).min(4 << 20)
    }
}
