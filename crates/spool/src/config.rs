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
    /// Largest size of all files together, in bytes. With `None`, the spool leaves as much disk space free as it uses.
    pub size: Option<u64>,
    /// Free disk space that the log needs, in bytes.
    pub disk_reserve: u64,
}

impl DiskConfig {
    /// Returns how many more bytes the files may take, if they use `used` bytes and the disk has `free` bytes. Returns `None`
    /// if the disk has no space for another file.
    ///
    /// A stopping node may also use the reserve, because the events in its memory are lost otherwise.
    pub(crate) fn spare(&self, used: u64, free: u64, is_stopping: bool) -> Option<u64> {
        if is_stopping {
            return free.checked_sub(FREE_AT_STOP);
        }
        let above_reserve = free.checked_sub(self.disk_reserve.saturating_add(MARGIN + self.segment_size()))?;
        Some(if self.size.is_some() { above_reserve } else { above_reserve.min(free.checked_sub(used)? / 2) })
    }

    /// Returns the largest size of all files together, whatever the disk has free.
    pub(crate) fn limit(&self) -> u64 {
        self.size.unwrap_or(u64::MAX)
    }

    /// Returns the size at which the next file starts. A file is read and rewritten as a whole, and the reader holds one
    /// of each lane.
    pub(crate) fn segment_size(&self) -> u64 {
        (self.limit() / 256).min(MAX_SEGMENT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_spool_takes_half_of_the_free_space() {
        let config = DiskConfig { directory: PathBuf::new(), size: None, disk_reserve: 512 << 20 };
        let spare = |used: u64, free: u64, is_stopping| Some(config.spare(used << 20, free << 20, is_stopping)? >> 20);
        assert_eq!(spare(0, 60_000, false), Some(30_000));
        assert_eq!(spare(20_000, 40_000, false), Some(10_000));
        assert_eq!(spare(31_000, 29_000, false), None);
        assert_eq!(spare(0, 900, false), Some(320));
        assert_eq!([spare(0, 500, false), spare(0, 500, true), spare(0, 15, true)], [None, Some(484), None]);
    }
}
