//! Free disk space of the data directory.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Divisor of the reserve: one half is only for the log. Snapshots may use the rest, because only a snapshot allows the
/// node to free disk space.
const LOG_SHARE: u64 = 2;

/// Divisor of the reserve: if less than a quarter is free, nothing is written to the log.
const EXHAUSTED_SHARE: u64 = 4;

/// Free space of the file system with the data directory. Cheap to clone.
///
/// If the disk became full during an append, the node would fail permanently. Therefore a reserve exists:
///
/// | free space | the log accepts | snapshots |
/// | --- | --- | --- |
/// | more than the reserve | all changes | are built and received |
/// | less than the reserve | clock and lease changes | are built |
/// | less than half of it | clock and lease changes | wait |
/// | less than a quarter | nothing | wait |
#[derive(Clone)]
pub(crate) struct DiskSpace {
    directory: Arc<PathBuf>,
    reserve_bytes: u64,
    /// Free space at the last check.
    free_bytes: Arc<AtomicU64>,
    total_bytes: Arc<AtomicU64>,
}

impl DiskSpace {
    /// Makes the first check.
    ///
    /// # Errors
    /// If the free space cannot be read.
    pub(crate) fn new(directory: PathBuf, reserve_bytes: u64) -> io::Result<Self> {
        let free_bytes = Arc::new(AtomicU64::new(u64::MAX));
        let this = Self { directory: Arc::new(directory), reserve_bytes, free_bytes, total_bytes: Arc::default() };
        this.refresh()?;
        Ok(this)
    }

    /// Reads the free space.
    ///
    /// # Errors
    /// If the free space cannot be read. The earlier value stays.
    pub(crate) fn refresh(&self) -> io::Result<()> {
        let free_bytes = self.free_bytes()?;
        let was_full = self.is_full();
        self.free_bytes.store(free_bytes, Ordering::Relaxed);
        let reserve_bytes = self.reserve_bytes;
        match (was_full, self.is_full()) {
            (false, true) => tracing::warn!(free_bytes, reserve_bytes, "free disk space below the reserve"),
            (true, false) => tracing::info!(free_bytes, reserve_bytes, "disk space recovered"),
            _ => {}
        }
        Ok(())
    }

    /// Reads the free space and checks whether a snapshot of this size fits.
    pub(crate) fn has_space_for(&self, bytes: u64) -> bool {
        let least = (self.reserve_bytes / LOG_SHARE).saturating_add(bytes);
        self.free_bytes().is_ok_and(|free_bytes| free_bytes >= least)
    }

    /// Returns the free space at the last check.
    pub(crate) fn last_free_bytes(&self) -> u64 {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Returns the size of the file system at the last check.
    pub(crate) fn last_total_bytes(&self) -> u64 {
        self.total_bytes.load(Ordering::Relaxed)
    }

    /// Returns the space that should stay free.
    pub(crate) fn reserve_bytes(&self) -> u64 {
        self.reserve_bytes
    }

    /// Checks whether less than the reserve was free at the last check.
    pub(crate) fn is_full(&self) -> bool {
        self.free_bytes.load(Ordering::Relaxed) < self.reserve_bytes
    }

    /// Checks whether less than a quarter of the reserve was free at the last check.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.free_bytes.load(Ordering::Relaxed) < self.reserve_bytes / EXHAUSTED_SHARE
    }

    /// Reads the free space.
    pub(super) fn free_bytes(&self) -> io::Result<u64> {
        let found = rustix::fs::statvfs(self.directory.as_path())?;
        self.total_bytes.store(found.f_blocks.saturating_mul(found.f_frsize), Ordering::Relaxed);
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_full_when_less_than_the_reserve_is_free() {
        let directory = tempfile::tempdir().expect("a directory");
        let disk = |reserve| DiskSpace::new(directory.path().to_owned(), reserve).expect("a file system");
        assert!(!disk(0).is_full());
        assert!(disk(u64::MAX).is_full());
        assert!(disk(0).has_space_for(1) && !disk(1).has_space_for(u64::MAX));
    }

    #[test]
    fn snapshots_and_ticks_may_use_part_of_the_reserve() {
        let directory = tempfile::tempdir().expect("a directory");
        let free = DiskSpace::new(directory.path().to_owned(), 0).and_then(|disk| disk.free_bytes()).expect("a number");
        let disk = |reserve| DiskSpace::new(directory.path().to_owned(), reserve).expect("a file system");
        // Keep a distance from the limits, because other programs use this file system too.
        let low = disk(free / 2 * 3);
        assert!(low.is_full() && !low.is_exhausted() && low.has_space_for(free / 8));
        assert!(!low.has_space_for(free / 2));
        let lower = disk(free.saturating_mul(3));
        assert!(lower.is_full() && !lower.is_exhausted() && !lower.has_space_for(0));
        assert!(disk(free.saturating_mul(6)).is_exhausted());
    }
}
