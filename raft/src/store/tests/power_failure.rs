//! Power failures that interrupt the last write, and damage that is not allowed to look like one.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use openraft::RaftLogReader;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use tempfile::TempDir;

use super::{blanks, crash, indexes, newest_wal, open};
use crate::error::StartError;
use crate::fatal::FatalSignal;
use crate::store::LogStore;
use crate::store::db::Database;
use crate::store::keys::LOG;
use crate::store::wal_file::{WalState, check};
use crate::types::{Entry, Payload, Vote, log_id};

const SECTOR_BYTES: usize = 512;

fn log_of(database: Database) -> LogStore {
    LogStore::open(database, None, 1 << 20, Arc::default(), FatalSignal::new()).expect("the log is valid")
}

/// A log with several synced writes, and where the last one is in the newest file.
struct Written {
    directory: TempDir,
    file: Vec<u8>,
    last: Range<usize>,
}

impl Written {
    /// Writes the entries 0 to 9 one by one, then `last`, and takes the files as a power failure would leave them.
    async fn then(last: impl IntoIterator<Item = Entry> + Send) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut log = open(directory.path()).expect("an empty log");
        log.save_vote(&Vote::new_committed(3, 2)).await.expect("saved");
        for index in 0..10 {
            log.blocking_append(blanks(index..index + 1)).await.expect("appended");
        }
        let start = fs::metadata(newest_wal(directory.path())).expect("a file").len();
        log.blocking_append(last.into_iter().collect::<Vec<_>>()).await.expect("appended");
        let directory = crash(directory.path());
        let file = fs::read(newest_wal(directory.path())).expect("a file");
        let last = usize::try_from(start).expect("a short file")..file.len();
        Self { directory, file, last }
    }

    fn changed(&self, change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut file = self.file.clone();
        change(&mut file);
        file
    }

    /// Returns the file without its end, and with zeros in place of it.
    fn without_end(&self, from: usize) -> [Vec<u8>; 2] {
        [self.changed(|file| file.truncate(from)), self.changed(|file| file[from..].fill(0))]
    }

    /// Returns the file with zeros in place of a sector, for each sector of the last write.
    fn without_sectors(&self) -> Vec<Vec<u8>> {
        let sectors = self.last.start / SECTOR_BYTES..self.last.end.div_ceil(SECTOR_BYTES);
        let lost = |sector: usize| {
            let start = (sector * SECTOR_BYTES).max(self.last.start);
            start..((sector + 1) * SECTOR_BYTES).min(self.last.end)
        };
        sectors.map(|sector| self.changed(|file| file[lost(sector)].fill(0))).collect()
    }

    /// Opens the log with this newest file.
    fn open_with(&self, file: &[u8]) -> (TempDir, Result<LogStore, StartError>) {
        let copy = crash(self.directory.path());
        fs::write(newest_wal(copy.path()), file).expect("written");
        let database = Database::open(copy.path());
        (copy, database.map(log_of))
    }
}

#[tokio::test]
async fn an_interrupted_last_write_is_dropped_wherever_it_ends() {
    let written = Written::then(blanks(10..25)).await;
    assert_eq!(check(&written.file), WalState::Intact);
    let torn = WalState::Torn { from: written.last.start };
    for from in written.last.start + 1..written.last.end {
        for file in written.without_end(from) {
            assert_eq!(check(&file), torn, "from byte {from}");
        }
    }
    for file in written.without_sectors() {
        assert_eq!(check(&file), torn);
    }
    let some = written.last.clone().step_by(97).chain([written.last.end - 20, written.last.end - 1]);
    for file in some.flat_map(|from| written.without_end(from)).chain(written.without_sectors()) {
        let (_directory, log) = written.open_with(&file);
        let mut log = log.expect("no synced data is missing");
        assert_eq!(indexes(&mut log).await, (0..10).collect::<Vec<_>>());
        assert_eq!(log.read_vote().await.expect("a vote"), Some(Vote::new_committed(3, 2)));
    }
}

#[tokio::test]
async fn a_long_last_write_is_dropped_wherever_it_ends() {
    let body = crate::encoding::convert::seal_change(
        muster_control::Timestamp::default(),
        muster_control::ChangeId::new([1; 16]),
        vec![7; 100_000].into(),
    );
    let written = Written::then([Entry { log_id: log_id(1, 10), payload: Payload::Normal(body) }]).await;
    let torn = WalState::Torn { from: written.last.start };
    // A fragment starts at each multiple of 32 KiB.
    let blocks = (1..4).flat_map(|block| (block << 15) - 10..(block << 15) + 10);
    for from in blocks.chain(written.last.clone().skip(1).step_by(9973)) {
        for file in written.without_end(from) {
            assert_eq!(check(&file), torn, "from byte {from}");
        }
    }
    for (sector, file) in written.without_sectors().iter().enumerate().step_by(7) {
        assert_eq!(check(file), torn, "sector {sector} of the write");
    }
    for at in written.last.clone().step_by(9973) {
        let damaged = written.changed(|file| file[at] ^= 0x10);
        assert_eq!(check(&damaged), WalState::Damaged { at: written.last.start }, "byte {at}");
    }
}

#[tokio::test]
async fn a_flipped_bit_is_damage_wherever_it_is() {
    let written = Written::then(blanks(10..12)).await;
    for bit in 0..written.file.len() * 8 {
        let damaged = written.changed(|file| file[bit / 8] ^= 1 << (bit % 8));
        assert!(matches!(check(&damaged), WalState::Damaged { .. }), "bit {} of byte {}", bit % 8, bit / 8);
    }
    let (_directory, log) = written.open_with(&written.changed(|file| file[written.last.end - 20] ^= 1));
    assert!(matches!(log.err(), Some(StartError::Damaged(_))));
}

#[tokio::test]
async fn zeroed_synced_writes_are_damage() {
    let written = Written::then(blanks(10..12)).await;
    let before = written.last.start - 40;
    let lost = [
        written.changed(|file| file[before..].fill(0)),
        written.changed(|file| file[before..written.last.start].fill(0)),
        written.changed(|file| file[..SECTOR_BYTES].fill(0)),
    ];
    for file in lost {
        assert!(matches!(check(&file), WalState::Damaged { .. }));
        let (directory, log) = written.open_with(&file);
        assert!(matches!(log.err(), Some(StartError::Damaged(_))));
        assert_eq!(fs::read(newest_wal(directory.path())).expect("a file"), file, "a damaged file was changed");
    }
}

/// Writes a vote and an entry. The database then starts another file for the next entry, but it still needs the first one
/// for the vote.
async fn two_files(directory: &Path) -> TempDir {
    let database = Database::open(directory).expect("an empty log");
    let mut log = log_of(database.clone());
    log.blocking_append(blanks(0..1)).await.expect("appended");
    log.save_vote(&Vote::new(4, 1)).await.expect("saved");
    let db = database.get().expect("open");
    db.flush_cf(&db.cf_handle(LOG).expect("the column family exists")).expect("flushed");
    drop(db);
    log.blocking_append(blanks(1..2)).await.expect("appended");
    crash(directory)
}

#[tokio::test]
async fn only_the_newest_file_may_end_with_an_interrupted_write() {
    let directory = tempfile::tempdir().expect("a directory");
    let copy = two_files(directory.path()).await;
    let newest = newest_wal(copy.path());
    let mut files: Vec<_> =
        fs::read_dir(copy.path()).expect("the log").map(|entry| entry.expect("an entry").path()).collect();
    files.retain(|path| path.extension().is_some_and(|found| found == "log") && *path != newest);
    let [older] = &files[..] else { panic!("not two files: {files:?} and {newest:?}") };
    let end_with_zeros = |path: &Path| {
        let mut file = fs::read(path).expect("a file");
        let end = file.len() - 20;
        file[end..].fill(0);
        fs::write(path, file).expect("written");
    };

    let cut = |path: &Path| {
        let file = fs::read(path).expect("a file");
        fs::write(path, &file[..file.len() - 3]).expect("written");
    };

    for damage in [end_with_zeros as fn(&Path), cut] {
        for is_newest_empty in [false, true] {
            let damaged = crash(copy.path());
            damage(&damaged.path().join(older.file_name().expect("a name")));
            if is_newest_empty {
                fs::write(newest_wal(damaged.path()), "").expect("written");
            }
            assert!(matches!(Database::open(damaged.path()).err(), Some(StartError::Damaged(_))));
        }
    }

    end_with_zeros(&newest);
    let mut log = open(copy.path()).expect("no synced data is missing");
    assert_eq!(indexes(&mut log).await, [0]);
    assert_eq!(log.read_vote().await.expect("a vote"), Some(Vote::new(4, 1)));
}
