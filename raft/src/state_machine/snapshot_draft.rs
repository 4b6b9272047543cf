//! A snapshot file that is being written or received.

use std::fs;
use std::fs::{File, OpenOptions};
use std::io;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::snapshot_file::SnapshotFile;
use crate::store::disk_space::DiskSpace;

/// Bytes after which a draft is synced. One sync at the end would occupy the disk for long, and the log would wait.
const SYNC_BYTES: usize = 8 << 20;

/// A new snapshot file. It is deleted with its last handle, unless it was kept. Writing fails when it would use disk
/// space that is reserved for the log.
pub(crate) struct Draft {
    file: File,
    unfinished: Unfinished,
    space: DiskSpace,
    unsynced_bytes: usize,
}

impl Draft {
    pub(super) fn create(path: PathBuf, space: DiskSpace) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path)?;
        Ok(Self { file, unfinished: Unfinished { path, is_kept: AtomicBool::default() }, space, unsynced_bytes: 0 })
    }

    /// Syncs the file.
    pub(crate) fn finish(self) -> io::Result<SnapshotFile> {
        self.file.sync_all()?;
        Ok(SnapshotFile::unfinished(self.file, Arc::new(self.unfinished)))
    }
}

impl Write for Draft {
    /// # Errors
    /// `StorageFull` if the disk space is too small.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.space.has_space_for(bytes.len() as u64) {
            return Err(io::Error::new(ErrorKind::StorageFull, "not enough disk space for the snapshot"));
        }
        if self.unsynced_bytes >= SYNC_BYTES {
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
        }
        let written = self.file.write(bytes)?;
        self.unsynced_bytes += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// The name of a file that is deleted unless it is kept.
pub(super) struct Unfinished {
    pub(super) path: PathBuf,
    is_kept: AtomicBool,
}

impl Unfinished {
    /// Marks that the file has its final name and must not be deleted.
    pub(super) fn keep(&self) {
        self.is_kept.store(true, Ordering::Relaxed);
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if !*self.is_kept.get_mut() {
            fs::remove_file(&self.path).ok(); // if this fails, the next start deletes the file
        }
    }
}
