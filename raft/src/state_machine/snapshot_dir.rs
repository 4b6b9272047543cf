//! The snapshots in the data directory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::snapshot_draft::Draft;
use super::snapshot_file::{Snapshot, SnapshotFile};
use super::snapshot_read::{Restored, read_snapshot, read_snapshot_header};
use crate::error::{StartError, is_damage};
use crate::store::disk_space::DiskSpace;
use crate::store::sync_directory;
use crate::types::{LogId, SnapshotMeta, term_of};

/// Number of stored snapshots. The second one is used if the newest is damaged.
const MAX_SNAPSHOTS: usize = 2;
const EXTENSION: &str = "snapshot";
const UNFINISHED: &str = "unfinished";

/// A directory of snapshot files. Their names sort in the order of the log.
#[derive(Clone)]
pub(crate) struct SnapshotDir {
    directory: Arc<PathBuf>,
    space: DiskSpace,
    /// Number of the next unfinished file.
    next: Arc<AtomicU64>,
}

impl SnapshotDir {
    /// Opens a directory, deletes unfinished files, and reads the newest valid snapshot.
    ///
    /// If the newest snapshot is damaged, an older one is used. The log check then verifies that the log starts early
    /// enough.
    pub(crate) fn open(directory: PathBuf, space: DiskSpace) -> Result<(Self, Option<Restored>), StartError> {
        let this = Self { directory: Arc::new(directory), space, next: Arc::default() };
        let disk = |source| StartError::Disk { context: format!("read {}", this.directory.display()), source };
        for path in this.files(UNFINISHED).map_err(disk)? {
            fs::remove_file(path).map_err(disk)?;
        }
        let mut damaged: Vec<PathBuf> = Vec::new();
        for path in this.files(EXTENSION).map_err(disk)? {
            match SnapshotFile::open(path.clone()).and_then(|file| read_snapshot(&file)) {
                Ok(restored) => {
                    for path in damaged {
                        // With the new name, the file is never sent to a follower. It is not deleted, so that an
                        // operator can examine it.
                        fs::rename(&path, path.with_extension("damaged")).map_err(disk)?;
                    }
                    return Ok((this, Some(restored)));
                }
                Err(error) if is_damage(&error) => {
                    tracing::error!(path = %path.display(), %error, "snapshot is damaged");
                    damaged.push(path);
                }
                Err(error) => {
                    return Err(StartError::of_reading(&format!("read {}", this.directory.display()), error));
                }
            }
        }
        match damaged.first() {
            None => Ok((this, None)),
            Some(path) => Err(StartError::Damaged(format!("no snapshot is valid, the newest is {}", path.display()))),
        }
    }

    /// Creates a file for a new snapshot. Blocks.
    pub(crate) fn draft(&self) -> io::Result<Draft> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        Draft::create(self.directory.join(format!("{number}.{UNFINISHED}")), self.space.clone())
    }

    /// Like [`SnapshotDir::draft`], for a snapshot of this node, which is usually slightly larger than the newest one.
    /// It is not started without enough disk space, because every attempt would fail.
    ///
    /// # Errors
    /// `StorageFull` if the disk space is too small.
    pub(super) fn draft_of_next(&self) -> io::Result<Draft> {
        if !self.has_space_for_next() {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "not enough disk space for a snapshot"));
        }
        self.draft()
    }

    /// Checks whether the disk has space for a snapshot 25 % larger than the newest one.
    pub(crate) fn has_space_for_next(&self) -> bool {
        let likely = self.newest_bytes().unwrap_or(0);
        self.has_space_for(likely + likely / 4)
    }

    /// Checks whether the disk has space for a snapshot of this size.
    pub(crate) fn has_space_for(&self, bytes: u64) -> bool {
        self.space.has_space_for(bytes)
    }

    /// Gives a complete, synced file its final name, and deletes old snapshots.
    pub(crate) async fn keep(&self, file: SnapshotFile, last: Option<LogId>) -> io::Result<SnapshotFile> {
        let this = self.clone();
        let keeping = tokio::task::spawn_blocking(move || this.keep_blocking(file, last));
        keeping.await.map_err(io::Error::other)?
    }

    pub(crate) fn keep_blocking(&self, file: SnapshotFile, last: Option<LogId>) -> io::Result<SnapshotFile> {
        let name = last.map_or_else(
            || format!("{:020}-{:020}.{EXTENSION}", 0, 0),
            |last| format!("{:020}-{:020}.{EXTENSION}", last.index, term_of(&last)),
        );
        let path = self.directory.join(name);
        let file = if file.path() == path { file } else { file.rename(path)? };
        sync_directory(&self.directory)?;
        for path in self.files(EXTENSION)?.into_iter().skip(MAX_SNAPSHOTS) {
            if let Err(error) = fs::remove_file(&path) {
                tracing::warn!(%error, path = %path.display(), "deleting an old snapshot failed"); // or it is already deleted
            }
        }
        Ok(file)
    }

    /// Deletes the snapshots before the last purged entry, from which the node cannot start any more. The newest one
    /// always stays. Blocks.
    pub(crate) fn remove_before(&self, purged: u64) -> io::Result<()> {
        let own = self.files(EXTENSION)?.into_iter().filter_map(|path| Some((index_in_name(&path)?, path)));
        own.skip(1).filter(|(index, _)| *index < purged).try_for_each(|(_, path)| fs::remove_file(path))
    }

    /// Returns the size of the newest snapshot in bytes, or zero if there is none.
    pub(crate) fn newest_bytes(&self) -> io::Result<u64> {
        let newest = self.files(EXTENSION)?.into_iter().next();
        newest.map_or(Ok(0), |path| fs::metadata(path).map(|found| found.len()))
    }

    /// Returns the newest snapshot, to send or install it.
    pub(crate) async fn newest(&self) -> io::Result<Option<Snapshot>> {
        let this = self.clone();
        let opening = tokio::task::spawn_blocking(move || {
            let Some(path) = this.files(EXTENSION)?.into_iter().next() else { return Ok(None) };
            let snapshot = SnapshotFile::open(path)?;
            let (last_log_id, last_membership) = read_snapshot_header(&snapshot)?;
            Ok(Some(Snapshot { meta: SnapshotMeta { last_log_id, last_membership }, snapshot }))
        });
        opening.await.map_err(io::Error::other)?
    }

    /// Returns the files with an extension, the newest first.
    fn files(&self, extension: &str) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(self.directory.as_path())? {
            let path = entry?.path();
            if path.extension().is_some_and(|found| found == extension) {
                files.push(path);
            }
        }
        files.sort_unstable();
        files.reverse();
        Ok(files)
    }
}

/// Returns the log index in the name of a snapshot, or `None` if a node gives no file this name.
fn index_in_name(path: &Path) -> Option<u64> {
    let (index, term) = path.file_stem()?.to_str()?.split_once('-')?;
    let number = |digits: &str| digits.parse::<u64>().ok().filter(|_| digits.len() == 20);
    number(term).and(number(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_snapshots_before_the_log_are_removed() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().to_owned();
        let space = DiskSpace::new(path.clone(), 0).expect("a file system");
        let (snapshots, _) = SnapshotDir::open(path.clone(), space).expect("an empty directory");
        let own = |index: u64| format!("{index:020}-{:020}.snapshot", 1);
        let files = [own(5), own(9), "0-1.snapshot".to_owned(), "copy.snapshot".to_owned()].map(|name| path.join(name));
        files.iter().for_each(|file| fs::write(file, "").expect("a file"));
        for (purged, remaining) in [(5, [true; 4]), (20, [false, true, true, true])] {
            snapshots.remove_before(purged).expect("removed");
            assert_eq!(files.each_ref().map(|file| file.exists()), remaining);
        }
    }

    #[test]
    fn snapshot_needs_disk_space_for_the_previous_size() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().to_owned();
        let space = DiskSpace::new(path.clone(), 0).expect("a file system");
        let (snapshots, _) = SnapshotDir::open(path.clone(), space).expect("an empty directory");
        drop(snapshots.draft_of_next().expect("the disk has space for the first one"));
        // A sparse file that is larger than any disk.
        let newest = fs::File::create(path.join("1.snapshot")).expect("a file");
        newest.set_len(8 << 40).expect("a sparse file");
        let refused = snapshots.draft_of_next().err().expect("not enough disk space");
        assert_eq!(refused.kind(), io::ErrorKind::StorageFull);
        assert_eq!(snapshots.files(UNFINISHED).expect("a directory"), Vec::<PathBuf>::new());
    }
}
