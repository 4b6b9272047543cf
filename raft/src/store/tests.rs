use std::fs;
use std::fs::OpenOptions;
use std::io;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::TryStreamExt;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader, StorageError};
use rocksdb::statistics::Ticker;
use tempfile::TempDir;

use super::db::Database;
use super::disk_space::DiskSpace;
use super::log::LogStore;
use super::positions::{PeerDisk, Position};
use crate::counters::Counters;
use crate::error::{Fatal, StartError};
use crate::fatal::FatalSignal;
use crate::state_machine::{AppliedState, FeedLimits, SnapshotDir, StateMachine};
use crate::types::{Entry, Payload, StoreId, TypeConfig, Vote, log_id};

mod power_failure;

/// Creates the storage for openraft's own test suite.
struct Builder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().expect("a directory");
        let space = DiskSpace::new(directory.path().to_owned(), 0).expect("a file system");
        let (snapshots, newest) = SnapshotDir::open(directory.path().to_owned(), space).expect("an empty directory");
        let applied_state =
            Arc::new(AppliedState::new(FeedLimits { notices: 16, changed_objects: 16 }, u64::MAX, Arc::default()));
        let machine = StateMachine::open(snapshots, newest, applied_state, FatalSignal::new());
        let log = open(&directory.path().join("log")).expect("an empty log");
        Ok((directory, log, machine))
    }
}

#[tokio::test]
async fn store_passes_the_openraft_storage_suite() {
    Suite::test_all(Builder).await.expect("all cases of the suite pass");
}

fn open(directory: &Path) -> io::Result<LogStore> {
    open_with(directory, Arc::default(), FatalSignal::new())
}

fn open_with(directory: &Path, counters: Arc<Counters>, fatal: FatalSignal) -> io::Result<LogStore> {
    open_with_tail(directory, 1 << 20, counters, fatal)
}

fn open_with_tail(
    directory: &Path,
    tail_bytes: usize,
    counters: Arc<Counters>,
    fatal: FatalSignal,
) -> io::Result<LogStore> {
    let database = Database::open(directory).map_err(io::Error::other)?;
    LogStore::open(database, None, tail_bytes, counters, fatal)
}

fn blanks(indexes: std::ops::Range<u64>) -> Vec<Entry> {
    indexes.map(|index| Entry { log_id: log_id(1, index), payload: Payload::Blank }).collect()
}

async fn indexes(log: &mut LogStore) -> Vec<u64> {
    let entries = log.try_get_log_entries(..).await.expect("the log is valid");
    entries.iter().map(|entry| entry.log_id.index).collect()
}

/// Returns a copy of the files that a `kill -9` would leave now.
fn crash(log_directory: &Path) -> TempDir {
    let copy = tempfile::tempdir().expect("a directory");
    for entry in fs::read_dir(log_directory).expect("the log") {
        let entry = entry.expect("an entry");
        if entry.file_name() != "LOCK" {
            fs::copy(entry.path(), copy.path().join(entry.file_name())).expect("a copy");
        }
    }
    copy
}

fn newest_wal(directory: &Path) -> PathBuf {
    let files = fs::read_dir(directory).expect("the log").map(|entry| entry.expect("an entry").path());
    files.filter(|path| path.extension().is_some_and(|found| found == "log")).max().expect("a write-ahead log")
}

#[tokio::test]
async fn acknowledged_writes_survive_a_crash() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    let vote = Vote::new_committed(3, 2);
    log.save_vote(&vote).await.expect("saved");
    log.blocking_append(blanks(0..10)).await.expect("appended");

    let copy = crash(directory.path());
    let mut found = open(copy.path()).expect("the log is valid");
    assert_eq!(found.read_vote().await.expect("a vote"), Some(vote));
    assert_eq!(indexes(&mut found).await, (0..10).collect::<Vec<_>>());
}

#[tokio::test]
async fn nothing_is_reported_as_written_before_it_is_synced() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut options = super::db::options();
    options.enable_statistics();
    let database = Database::open_with(&options, directory.path()).expect("an empty log");
    let mut log = LogStore::open(database, None, 1 << 20, Arc::default(), FatalSignal::new()).expect("an empty log");
    // RocksDB's own counter. Data in the page cache survives a killed process, but not a power failure.
    let syncs = || options.get_ticker_count(Ticker::WalFileSynced);
    let mut before = syncs();
    let mut has_synced = |what: &str| {
        assert!(syncs() > before, "{what}: still {before} syncs");
        before = syncs();
    };
    log.save_vote(&Vote::new_committed(3, 2)).await.expect("saved");
    has_synced("a vote");
    for index in 0..5 {
        log.blocking_append(blanks(index..index + 1)).await.expect("appended");
        has_synced("an entry");
    }
    log.truncate_after(Some(log_id(1, 2))).await.expect("truncated");
    has_synced("a truncation");
}

#[tokio::test]
async fn a_truncated_and_rewritten_tail_survives_a_crash() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..10)).await.expect("appended");
    log.truncate_after(Some(log_id(1, 5))).await.expect("truncated");
    let newer = Entry { log_id: log_id(2, 6), payload: Payload::Blank };
    log.blocking_append([newer]).await.expect("appended");

    let copy = crash(directory.path());
    let mut found = open(copy.path()).expect("the log is valid");
    assert_eq!(indexes(&mut found).await, (0..7).collect::<Vec<_>>());
    let state = found.get_log_state().await.expect("a state");
    assert_eq!(state.last_log_id, Some(log_id(2, 6)));
}

#[tokio::test]
async fn a_torn_last_record_is_dropped_and_nothing_else() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..10)).await.expect("appended");
    log.blocking_append(blanks(10..11)).await.expect("appended");

    let copy = crash(directory.path());
    let wal = OpenOptions::new().write(true).open(newest_wal(copy.path())).expect("a write-ahead log");
    let length = wal.metadata().expect("a length").len();
    wal.set_len(length - 3).expect("cut");
    let mut found = open(copy.path()).expect("only the last record is incomplete");
    assert_eq!(indexes(&mut found).await, (0..10).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_flipped_byte_before_the_tail_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    for index in 0..20 {
        log.blocking_append(blanks(index..index + 1)).await.expect("appended");
    }
    let copy = crash(directory.path());
    let mut wal = OpenOptions::new().read(true).write(true).open(newest_wal(copy.path())).expect("a write-ahead log");
    let middle = wal.metadata().expect("a length").len() / 2;
    let mut byte = [0];
    wal.seek(SeekFrom::Start(middle)).expect("in the file");
    wal.read_exact(&mut byte).expect("in the file");
    wal.seek(SeekFrom::Start(middle)).expect("in the file");
    wal.write_all(&[byte[0] ^ 0x40]).expect("in the file");
    drop(wal);
    let refused = Database::open(copy.path()).err().expect("the loss of acknowledged entries was not detected");
    assert!(matches!(refused, StartError::Damaged(_)), "{refused:?}");
}

#[test]
fn messages_of_rocksdb_are_rotated_while_it_runs() {
    let directory = tempfile::tempdir().unwrap();
    let db = Database::open(directory.path()).unwrap().get().unwrap();
    let length = || fs::metadata(directory.path().join("LOG")).unwrap().len();
    // RocksDB writes all its options to the file after each change.
    let is_rotated = (0..1_000).any(|step| {
        let before = length();
        db.set_options(&[("max_write_buffer_number", ["3", "4"][step % 2])]).unwrap();
        length() < before
    });
    assert!(is_rotated, "the file has {} bytes", length());
}

#[test]
fn io_error_on_open_is_not_reported_as_damage_or_lock() {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("file"), "no directory").expect("written");
    let refused = Database::open(&directory.path().join("file")).err().expect("no directory");
    assert!(matches!(refused, StartError::Disk { .. }), "{refused:?}");
}

#[tokio::test]
async fn log_that_lost_committed_entries_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..10)).await.expect("appended");
    log.save_committed(Some(log_id(1, 9))).await.expect("saved");
    log.blocking_append(blanks(10..11)).await.expect("appended");
    log.truncate_after(Some(log_id(1, 4))).await.expect("truncated, which openraft never does to such entries");
    log.close();

    let error = open(directory.path()).err().expect("refused").to_string();
    assert!(error.contains("1.9 was committed, but the log ends at 1.4"), "{error}");
}

#[tokio::test]
async fn committed_log_id_is_saved_on_next_write_or_close() {
    let directory = tempfile::tempdir().expect("a directory");
    let counters = Arc::<Counters>::default();
    let mut log = open_with(directory.path(), Arc::clone(&counters), FatalSignal::new()).expect("an empty log");
    log.blocking_append(blanks(0..10)).await.expect("appended");
    log.save_committed(Some(log_id(1, 4))).await.expect("saved");
    log.save_committed(Some(log_id(1, 9))).await.expect("saved");
    log.blocking_append(blanks(10..11)).await.expect("appended");
    assert_eq!(counters.log_syncs.get(), 2, "a committed log id causes no write");
    let copy = crash(directory.path());
    let mut found = open(copy.path()).expect("the log is valid");
    assert_eq!(found.read_committed().await.expect("a state"), Some(log_id(1, 9)));

    log.save_committed(Some(log_id(1, 10))).await.expect("saved");
    log.close();
    let mut found = open(directory.path()).expect("the log is valid");
    assert_eq!(found.read_committed().await.expect("a state"), Some(log_id(1, 10)));
}

#[tokio::test]
async fn purge_survives_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..100)).await.expect("appended");
    log.purge(log_id(1, 49)).await.expect("purged");
    log.close();

    let database = Database::open(directory.path()).expect("the database was closed");
    let snapshot = Some(log_id(1, 60));
    let mut found =
        LogStore::open(database, snapshot, 1 << 20, Arc::default(), FatalSignal::new()).expect("the log is valid");
    assert_eq!(indexes(&mut found).await, (50..100).collect::<Vec<_>>());
    assert_eq!(found.get_log_state().await.expect("a state").last_purged_log_id, Some(log_id(1, 49)));
}

#[tokio::test]
async fn purge_keeps_the_file_of_the_first_remaining_entry() {
    let directory = tempfile::tempdir().expect("a directory");
    let database = Database::open(directory.path()).expect("an empty log");
    let snapshot = Some(log_id(1, 60));
    let open = |database| LogStore::open(database, snapshot, 0, Arc::default(), FatalSignal::new());
    let mut log = open(database.clone()).expect("an empty log");
    log.blocking_append(blanks(0..51)).await.expect("appended");
    {
        // One file with all entries. Purging deletes such files as a whole.
        let db = database.get().expect("open");
        let family = db.cf_handle(super::keys::LOG).expect("the column family exists");
        db.flush_cf(&family).expect("flushed");
        db.compact_range_cf(&family, None::<&[u8]>, None::<&[u8]>);
    }
    log.purge(log_id(1, 49)).await.expect("purged");
    log.save_vote(&Vote::new(2, 1)).await.expect("saved after the purge");
    log.close();
    let mut found = open(Database::open(directory.path()).expect("the database was closed")).expect("the log is valid");
    assert_eq!(indexes(&mut found).await, [50]);
}

#[tokio::test]
async fn entries_purged_without_a_snapshot_are_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..100)).await.expect("appended");
    log.purge(log_id(1, 49)).await.expect("purged");
    log.close();
    let error = open(directory.path()).err().expect("refused").to_string();
    assert!(error.contains("no valid snapshot"), "{error}");
}

#[tokio::test]
async fn append_with_a_gap_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..3)).await.expect("appended");
    assert!(log.blocking_append(blanks(4..5)).await.is_err());
    assert_eq!(indexes(&mut log).await, [0, 1, 2]);
}

#[tokio::test]
async fn replication_reads_are_bounded_and_fall_back_to_disk() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    let body = crate::encoding::convert::seal_change(
        muster_control::Timestamp::default(),
        muster_control::ChangeId::new([1; 16]),
        vec![7; 300 << 10].into(),
    );
    let large = |index| Entry { log_id: log_id(1, index), payload: Payload::Normal(body.clone()) };
    // Ten times the capacity of the cache, so most entries are read from the disk.
    log.blocking_append((0..32).map(large)).await.expect("appended");
    let mut next = 0;
    while next < 32 {
        let entries = log.limited_get_log_entries(next, 32).await.expect("the log is valid");
        assert!((1..=3).contains(&entries.len()), "{} entries", entries.len());
        assert_eq!(entries[0], large(next));
        next = entries[entries.len() - 1].log_id.index + 1;
    }
    assert_eq!(indexes(&mut log).await.len(), 32);
}

#[tokio::test]
async fn follower_is_never_sent_entries_after_a_gap() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..10)).await.expect("appended");
    log.purge(log_id(1, 4)).await.expect("purged");
    let error = log.limited_get_log_entries(3, 10).await.expect_err("openraft forbids an empty result");
    assert_eq!(error.to_string(), "entry 3 was requested, but it is purged");
    assert_eq!(log.limited_get_log_entries(5, 10).await.expect("the log is valid").len(), 5);
}

#[tokio::test]
async fn partly_purged_range_returns_the_remaining_entries() {
    for tail_bytes in [0, 1 << 20] {
        let directory = tempfile::tempdir().expect("a directory");
        let mut log = open_with_tail(directory.path(), tail_bytes, Arc::default(), FatalSignal::new()).expect("a log");
        log.blocking_append(blanks(0..10)).await.expect("appended");
        log.purge(log_id(1, 4)).await.expect("purged");
        let read: Vec<u64> =
            log.entries_stream(3..8).await.map_ok(|entry| entry.log_id.index).try_collect().await.expect("entries");
        assert_eq!(read, [5, 6, 7]);
    }
}

#[tokio::test]
async fn disk_position_is_monotonic_and_survives_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut log = open(directory.path()).expect("an empty log");
    log.blocking_append(blanks(0..10)).await.expect("appended");
    assert_eq!(log.positions().own(), Position { term: 1, index: 9 });
    log.save_vote(&Vote::new_committed(2, 3)).await.expect("saved");
    log.truncate_after(Some(log_id(1, 4))).await.expect("truncated");
    let (own, store) = (Position { term: 2, index: 0 }, StoreId::random());
    assert_eq!(log.positions().own(), own);
    let peer = PeerDisk { position: Position { term: 2, index: 7 }, is_restored: true };
    log.positions().merge(store, peer);
    log.close();
    let log = open(directory.path()).expect("the log is valid");
    assert_eq!((log.positions().own(), log.positions().peer(store)), (own, peer));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn truncation_during_a_read_is_not_damage() {
    let directory = tempfile::tempdir().expect("a directory");
    // Without a cache, all entries are read from the disk.
    let mut log = open_with_tail(directory.path(), 0, Arc::default(), FatalSignal::new()).expect("an empty log");
    log.blocking_append(blanks(0..100)).await.expect("appended");
    let mut reader = log.clone();
    let reading = tokio::spawn(async move {
        for _ in 0..300 {
            reader.limited_get_log_entries(50, 100).await.expect("the log is valid");
            reader.try_get_log_entries(..).await.expect("the log is valid");
        }
    });
    while !reading.is_finished() {
        log.truncate_after(Some(log_id(1, 39))).await.expect("truncated");
        log.blocking_append(blanks(40..100)).await.expect("appended");
    }
    reading.await.expect("every read succeeds");
}

#[tokio::test]
async fn concurrent_writes_share_syncs() {
    let directory = tempfile::tempdir().expect("a directory");
    let counters = Arc::<Counters>::default();
    let mut log = open_with(directory.path(), Arc::clone(&counters), FatalSignal::new()).expect("an empty log");
    // On a fast disk, a sync may end before the next write arrives.
    let _slow = fail::FailGuard::new("store::sync", "sleep(20)").expect("a fault");
    for index in 0..500 {
        let flushed = openraft::storage::IOFlushed::noop();
        log.append(blanks(index..index + 1), flushed).await.expect("queued");
    }
    log.blocking_append(blanks(500..501)).await.expect("appended");
    assert_eq!(counters.entries_appended.get(), 501);
    assert!(counters.log_syncs.get() < 250, "{} syncs", counters.log_syncs.get());
}

#[tokio::test]
async fn after_a_failure_nothing_is_reported_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    let fatal = FatalSignal::new();
    let mut log = open_with(directory.path(), Arc::default(), fatal.clone()).expect("an empty log");
    log.blocking_append(blanks(0..1)).await.expect("appended");
    fatal.raise(Fatal::Disk("the disk failed".to_owned()));
    assert!(log.blocking_append(blanks(1..2)).await.is_err());
    assert!(log.save_vote(&Vote::new(9, 1)).await.is_err());
    assert_ne!(log.read_vote().await.expect("a state"), Some(Vote::new(9, 1)));
}
