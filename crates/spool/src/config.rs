//! Configuration of a spool. The caller has already checked the values.

use std::path::PathBuf;

/// Space above the reserve of the log that the spool leaves free, in bytes. The log and a snapshot can grow by this much
/// before the node rejects changes.
const MARGIN: u64 = 64 << 20;

/// Space that the spool of a stopping node leaves free, in bytes. The log needs it for the last entries.
const FREE_AT_STOP: u64 = 16 << 20;

/// Size of the largest files, in bytes.
const MAX_SEGMENT: u64 = 4 << 20;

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
    /// Largest size of all files together, in bytes. With `None`, the spool takes half of the free disk space.
    pub size: Option<u64>,
    /// Free disk space that the log needs, in bytes.
    pub disk_reserve: u64,
}

impl DiskConfig {
    /// Returns how many more bytes the files may take of `free` bytes, or `None` if there is no space for another file.
    ///
    /// A stopping node may also use the reserve, because the events in its memory are lost otherwise.
    pub(crate) fn spare(&self, free: u64, is_stopping: bool) -> Option<u64> {
        let running = self.disk_reserve.saturating_add(MARGIN + self.segment_size());
        free.checked_sub(if is_stopping { FREE_AT_STOP } else { running })
    }

    /// Returns the largest size of all files together, whatever the disk has free.
    pub(crate) fn limit(&self) -> u64 {
        self.size.unwrap_or(u64::MAX)
    }

    /// Returns the most bytes of one write, if `backlog` bytes can wait in memory.
    pub(crate) fn part_size(&self, backlog: u64) -> u64 {
        self.segment_size().min(backlog / 4)
    }

    /// Returns the size at which the next file starts. A file is read and rewritten as a whole, and the reader holds one
    /// of each lane.
    pub(crate) fn segment_size(&self) -> u64 {
        (self.limit() / 256).min(MAX_SEGMENT)
    }
}
