//! Empty files with allocated disk space, into which a stop writes the records in memory if other programs have filled the
//! disk.
//!
//! To free the space instead would not help: another program can take it, and on ext4 it may go to the blocks that only root
//! can use.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{FallocateFlags, FsWord, fallocate, statfs};

use crate::config::DiskConfig;
use crate::lane::LANES;

/// Delay after a failed allocation. Some file systems cannot allocate space in advance at all.
const RETRY_DELAY: Duration = Duration::from_secs(600);

/// Type of a file system in memory, where allocated space would double the memory for records.
const TMPFS: FsWord = 0x0102_1994;

/// The files `spare-N` of a spool. They are deleted with this value, and a process reuses those that a crash has left.
pub(crate) struct SpareFiles {
    config: DiskConfig,
    /// Bytes that one file takes.
    size: u64,
    needed: u64,
    allocated: u64,
    retry_at: Option<Instant>,
}

impl SpareFiles {
    /// Plans the files for `backlog` bytes in memory. It does no IO.
    pub(crate) fn new(config: &DiskConfig, backlog: u64) -> Self {
        let size = config.part_size(backlog);
        // Records do not fill a file completely, and each lane ends with a shorter part.
        let full = backlog.min(config.limit()).div_ceil(size.max(1));
        Self { config: config.clone(), size, needed: full + full / 8 + LANES as u64, allocated: 0, retry_at: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.allocated == 0
    }

    /// Allocates the missing files, if the spool may take their space. `free` returns the free bytes of the disk.
    pub(crate) fn provide(&mut self, free: impl FnOnce() -> Option<u64>) {
        let missing = self.needed.saturating_sub(self.allocated) * self.size;
        if missing == 0
            || self.retry_at.is_some_and(|at| Instant::now() < at)
            || free().and_then(|free| self.config.spare(free, false)).is_none_or(|spare| spare < missing)
        {
            return;
        }
        if statfs(&self.config.directory).is_ok_and(|found| found.f_type == TMPFS) {
            self.needed = 0;
        }
        while self.allocated < self.needed {
            let path = self.path(self.allocated);
            let allocate = |file: File| Ok(fallocate(file, FallocateFlags::KEEP_SIZE, 0, self.size)?);
            if let Err(error) = open(&path).and_then(allocate) {
                if self.retry_at.replace(Instant::now() + RETRY_DELAY).is_none() {
                    tracing::warn!(path = %path.display(), %error, "cannot allocate the space for a stop on a full disk");
                }
                return;
            }
            self.allocated += 1;
        }
    }

    /// Gives one file this name, and opens it.
    pub(crate) fn take(&mut self, path: &Path) -> io::Result<File> {
        self.allocated = self.allocated.checked_sub(1).ok_or(io::ErrorKind::StorageFull)?;
        fs::rename(self.path(self.allocated), path)?;
        open(path)
    }

    fn path(&self, number: u64) -> PathBuf {
        self.config.directory.join(format!("spare-{number}"))
    }
}

impl Drop for SpareFiles {
    fn drop(&mut self) {
        (0..self.needed).for_each(|number| _ = fs::remove_file(self.path(number))); // most may be missing
    }
}

/// To truncate the file would free its space.
fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(false).mode(0o600).open(path)
}
