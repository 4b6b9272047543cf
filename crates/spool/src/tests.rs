mod histories;
mod lanes;
mod restarts;

use std::fs;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use muster_control::AgentId;
use tempfile::tempdir;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);
const MIB: u64 = 1 << 20;

/// Size of each event of these tests in the spool.
const SIZE: u64 = 256;

const LOUD: u32 = 1;
const QUIET: u32 = 2;

struct Site {
    spool: Spool,
    reader: Reader,
    metrics: SpoolMetrics,
    drops: Arc<Mutex<Vec<(LossCause, u64)>>>,
}

fn disk(directory: &Path, size: u64) -> Option<DiskConfig> {
    Some(DiskConfig { directory: directory.to_owned(), size: Some(size), disk_reserve: 0 })
}

fn event(number: u64) -> Bytes {
    format!("{number:0224}").into()
}

fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_true() {
        assert!(Instant::now() < deadline, "not in time: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> =
        paths.filter(|path| path.extension().is_some() && !path.with_extension("").ends_with("position")).collect();
    files.sort();
    files
}

fn size_of(directory: &Path) -> u64 {
    files(directory).iter().map(|path| fs::metadata(path).map_or(0, |file| file.len())).sum()
}

/// Returns a copy of a directory: what a process finds after a crash.
fn crash(directory: &Path) -> tempfile::TempDir {
    let copy = tempdir().unwrap();
    for entry in fs::read_dir(directory).unwrap().flatten() {
        _ = fs::copy(entry.path(), copy.path().join(entry.file_name())); // a delivered file can be gone
    }
    copy
}

fn of(agent: u32, events: &[(u32, u64)]) -> Vec<u64> {
    events.iter().filter(|(from, _)| *from == agent).map(|(_, number)| *number).collect()
}

/// Returns the agent and the number of an event.
fn parse(record: &Record) -> (u32, u64) {
    (record.agent.get(), std::str::from_utf8(&record.data).unwrap().parse().unwrap())
}

impl Site {
    fn open(backlog: u64, disk: Option<DiskConfig>) -> Self {
        let (metrics, drops) = (SpoolMetrics::default(), Arc::<Mutex<Vec<_>>>::default());
        let config = SpoolConfig { receiver: "the engine", backlog: backlog as usize, disk };
        let counted = Arc::clone(&drops);
        let on_drop = move |cause, records| counted.lock().unwrap().push((cause, records));
        let (spool, reader) = Spool::open(config, metrics.clone(), on_drop).unwrap();
        spool.wait_for_recovery();
        Self { spool, reader, metrics, drops }
    }

    fn in_directory(directory: &Path) -> Self {
        Self::open(8 * MIB, disk(directory, MIB))
    }

    fn push(&self, agent: u32, numbers: Range<u64>) {
        numbers.for_each(|number| self.spool.push(AgentId::new(agent), event(number)));
    }

    fn read(&mut self, most: usize) -> Vec<(u32, u64)> {
        let next = || {
            self.reader.peek(Duration::ZERO)?;
            self.reader.advance().as_ref().map(parse)
        };
        std::iter::from_fn(next).take(most).collect()
    }

    fn numbers(&mut self, most: usize) -> Vec<u64> {
        self.read(most).into_iter().map(|(_, number)| number).collect()
    }

    fn dropped(&self, cause: LossCause) -> u64 {
        self.drops.lock().unwrap().iter().filter(|(of, _)| *of == cause).map(|(_, records)| records).sum()
    }
}

#[test]
fn event_order_is_preserved_across_files_and_memory() {
    let directory = tempdir().unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(LOUD, 0..500);
    until("all events are in files", || size_of(directory.path()) == 500 * SIZE);
    until("the gauges show them", || site.metrics.records.get() == 500);
    assert_eq!((site.metrics.bytes.get(), site.metrics.capacity.get()), (500 * SIZE as i64, MIB as i64));
    site.push(LOUD, 500..600);
    assert_eq!(site.numbers(usize::MAX), Vec::from_iter(0..600));
    until("the files are removed", || files(directory.path()).is_empty() && site.metrics.bytes.get() == 0);
    assert_eq!(site.spool.fault(), None);
}

#[test]
fn event_order_is_preserved_under_concurrency() {
    const EVENTS: u64 = 30_000;
    let directory = tempdir().unwrap();
    let Site { spool, mut reader, drops, .. } = Site::open(64 << 10, disk(directory.path(), MIB));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in 0..EVENTS {
                let agent = AgentId::new(number as u32 % 7);
                until("there is space", || spool.check(agent, &[event(number)]).is_ok());
                spool.push_accepted(agent, vec![event(number)]);
            }
        });
        let mut expected = [0, 1, 2, 3, 4, 5, 6];
        for _ in 0..EVENTS {
            until("an event arrives", || reader.peek(Duration::from_millis(100)).is_some());
            let (agent, number) = parse(&reader.advance().unwrap());
            assert_eq!(number, expected[agent as usize]);
            expected[agent as usize] += 7;
        }
    });
    assert_eq!(*drops.lock().unwrap(), []);
}

#[test]
fn reader_that_keeps_up_causes_no_write() {
    let directory = tempdir().unwrap();
    let mut site = Site::in_directory(directory.path());
    for number in 0..1_000 {
        site.push(LOUD, number..number + 1);
        assert_eq!(site.numbers(1), [number]);
    }
    site.spool.close();
    assert_eq!(
        Vec::from_iter(fs::read_dir(directory.path()).unwrap().map(|it| it.unwrap().file_name())),
        [balance::FILE]
    );
}

#[test]
fn crash_keeps_the_event_that_is_being_sent() {
    let directory = tempdir().unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(LOUD, 0..200);
    assert_eq!(site.numbers(3), [0, 1, 2]);
    assert!(site.reader.peek(Duration::ZERO).is_some());
    until("the others are in files", || size_of(directory.path()) >= 197 * SIZE);
    let first = crash(directory.path());
    assert_eq!(Site::in_directory(first.path()).numbers(usize::MAX), Vec::from_iter(3..200));
    assert_eq!(site.numbers(100), Vec::from_iter(3..103));
    let second = crash(directory.path());
    assert_eq!(Site::in_directory(second.path()).numbers(usize::MAX), Vec::from_iter(103..200));
}

#[test]
fn partial_delivery_leaves_the_rest_in_order() {
    let mut site = Site::open(8 * MIB, None);
    site.push(LOUD, 0..10);
    assert!(site.reader.peek(Duration::ZERO).is_some());
    assert_eq!(site.reader.advance_many(5, |_| 0).len(), 0);
    let sent: Vec<_> = site.reader.advance_many(5, |records| records.len() - 2).map(|record| record.data).collect();
    assert_eq!(sent, [0, 1, 2].map(event));
    until("the delivered events do not count", || site.metrics.records.get() == 7);
    assert_eq!(site.numbers(usize::MAX), Vec::from_iter(3..10));
}

#[test]
fn events_in_files_are_delivered_one_by_one() {
    let directory = tempdir().unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(LOUD, 0..10);
    assert!(site.reader.peek(Duration::ZERO).is_some());
    until("the events are in files", || size_of(directory.path()) >= 10 * SIZE);
    assert_eq!(site.reader.advance_many(5, <[Record]>::len).len(), 0);
    assert_eq!(site.numbers(usize::MAX), Vec::from_iter(0..10));
}

#[test]
fn stop_neither_loses_nor_duplicates_events() {
    let directory = tempdir().unwrap();
    let mut delivered = Vec::new();
    for start in 0..3 {
        let mut site = Site::in_directory(directory.path());
        site.push(LOUD, start * 100..start * 100 + 100);
        delivered.extend(site.numbers(30));
    }
    delivered.extend(Site::in_directory(directory.path()).numbers(usize::MAX));
    assert_eq!(delivered, Vec::from_iter(0..300));
}

#[test]
fn events_that_are_put_back_survive_a_crash() {
    let directory = tempdir().unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..100);
    let mut site = Site::in_directory(directory.path());
    site.numbers(5);
    let unread = (0..20).map(|_| {
        site.reader.peek(Duration::ZERO);
        site.reader.advance().unwrap()
    });
    let unread = unread.collect();
    site.reader.put_back(unread);
    let copy = crash(directory.path());
    let mut restarted = Site::in_directory(copy.path());
    assert_eq!(restarted.metrics.records.get(), 95);
    assert_eq!(restarted.numbers(usize::MAX), Vec::from_iter(5..100));
    assert_eq!(site.numbers(usize::MAX), Vec::from_iter(5..100));
}

#[test]
fn files_are_private() {
    let directory = tempdir().unwrap();
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..2);
    Site::in_directory(directory.path()).numbers(1);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let modes: Vec<_> = fs::read_dir(directory.path()).unwrap().map(|entry| mode(&entry.unwrap().path())).collect();
    assert_eq!((mode(directory.path()), modes), (0o700, vec![0o600; 3]));
}

#[test]
fn quiet_agents_lose_nothing_after_a_flood() {
    let directory = tempdir().unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(LOUD, 0..10_000);
    until("the flood is in files", || size_of(directory.path()) == MIB / 16 * 15);
    let fault = site.spool.fault().unwrap();
    assert!(fault.contains("is full, and agent 001 uses most") && fault.contains("events.spool_size"), "{fault}");
    // The accounts of the agents have to survive a restart.
    let mut dropped = site.dropped(LossCause::FULL);
    drop(site);
    site = Site::in_directory(directory.path());
    for number in 0..150 {
        (QUIET..QUIET + 20).for_each(|agent| site.push(agent, number..number + 1));
        site.push(LOUD, 10_000 + number..10_001 + number);
        assert!(size_of(directory.path()) <= MIB);
    }
    site.spool.close();
    assert!(size_of(directory.path()) <= MIB);
    assert_eq!(site.dropped(LossCause::STOPPED), 0);
    dropped += site.dropped(LossCause::FULL);
    let events = Site::in_directory(directory.path()).read(usize::MAX);
    (QUIET..QUIET + 20).for_each(|agent| assert_eq!(of(agent, &events), Vec::from_iter(0..150)));
    let loud = of(LOUD, &events);
    assert!(loud.len() > 700 && loud.is_sorted(), "{}", loud.len());
    assert_eq!(loud.len() as u64 + dropped, 10_150);
}

#[test]
fn memory_only_spool_is_shared_fairly() {
    let mut site = Site::open(256 * SIZE, None);
    site.push(LOUD, 0..1_000);
    assert!(site.reader.peek(Duration::ZERO).is_some());
    site.push(QUIET, 0..100);
    site.push(LOUD, 1_000..2_000);
    let events = site.read(usize::MAX);
    assert!(events.len() <= 256);
    assert_eq!(of(QUIET, &events), Vec::from_iter(0..100));
    assert_eq!(events.len() as u64 + site.dropped(LossCause::FULL), 2_100);
    assert!(site.spool.fault().unwrap().contains("events.backlog"));
    site.push(QUIET, 0..3);
    site.spool.close();
    site.push(QUIET, 3..4);
    assert_eq!(site.dropped(LossCause::STOPPED), 4);
}

#[test]
fn batches_of_a_flooding_agent_are_refused() {
    let directory = tempdir().unwrap();
    let site = Site::in_directory(directory.path());
    let (loud, batch) = (AgentId::new(LOUD), Vec::from_iter((0..100).map(event)));
    let accepted = (0..100).take_while(|_| site.spool.check(loud, &batch).is_ok());
    assert_eq!(accepted.map(|_| site.spool.push_accepted(loud, batch.clone())).count(), 38);
    assert_eq!(site.spool.check(loud, &batch), Err(Refusal::Full));
    assert_eq!(site.spool.check(AgentId::new(QUIET), &batch), Ok(()));
    assert_eq!(site.spool.check(loud, &[vec![0; MIB as usize].into()]), Err(Refusal::TooLarge));
    assert_eq!(site.dropped(LossCause::FULL), 0);
}

#[test]
fn torn_or_damaged_file_loses_only_affected_events() {
    let directory = tempdir().unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..100);
    let paths = files(directory.path());
    let mut first = fs::read(&paths[0]).unwrap();
    first[10 * SIZE as usize + 9] ^= 0xff; // the length of a record
    fs::write(&paths[0], first).unwrap();
    let last = fs::File::options().write(true).open(paths.last().unwrap()).unwrap();
    last.set_len(last.metadata().unwrap().len() - 1).unwrap();
    fs::write(directory.path().join("position.0"), "damaged").unwrap();
    fs::write(directory.path().join("notes.txt"), "of the operator").unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(LOUD, 100..101);
    assert_eq!(site.numbers(usize::MAX), Vec::from_iter((0..10).chain(11..99).chain([100])));
    assert_eq!(site.dropped(LossCause::DAMAGED), 2);
    assert!(site.spool.losses("event").unwrap().contains("was damaged"));
    until("only the other file is left", || files(directory.path()) == [directory.path().join("notes.txt")]);
}

#[test]
fn externally_deleted_file_is_counted_as_lost() {
    let directory = tempdir().unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..192);
    let mut site = Site::in_directory(directory.path());
    fs::remove_file(&files(directory.path())[4]).unwrap();
    site.push(QUIET, 1_000..1_001);
    let events = site.read(usize::MAX);
    assert_eq!((of(LOUD, &events), of(QUIET, &events)), (Vec::from_iter((0..64).chain(80..192)), vec![1_000]));
    assert_eq!(site.dropped(LossCause::DAMAGED), 16);
    assert!(site.spool.losses("event").unwrap().starts_with("Lost 16 events (agent 001)"));
    until("nothing waits", || site.metrics.records.get() == 0);
}

#[test]
fn only_a_stop_uses_the_disk_reserve_of_the_raft_log() {
    let directory = tempdir().unwrap();
    let disk = DiskConfig { directory: directory.path().into(), size: Some(MIB), disk_reserve: u64::MAX };
    let mut site = Site::open(MIB, Some(disk));
    site.push(LOUD, 0..3_000);
    assert!(site.spool.fault().unwrap().contains("too little disk space is free"));
    assert!(!site.spool.is_durable());
    assert_eq!(site.numbers(1_000), Vec::from_iter(0..1_000));
    until("the events have waited", || site.metrics.oldest_seconds.get() > 0);
    assert_eq!(size_of(directory.path()), 0);
    site.spool.close();
    assert_eq!(Site::in_directory(directory.path()).numbers(usize::MAX), Vec::from_iter(1_000..3_000));
}

#[test]
fn events_wait_in_memory_until_the_disk_works() {
    let parent = tempdir().unwrap();
    let directory = parent.path().join("spool");
    fs::write(&directory, "a file is in the way").unwrap();
    let mut site = Site::in_directory(&directory);
    site.push(LOUD, 0..100);
    assert!(site.spool.fault().unwrap().contains("cannot be written"));
    until("the oldest event has an age", || site.metrics.oldest_seconds.get() > 0);
    fs::remove_file(&directory).unwrap();
    until("the events are in files", || site.spool.fault().is_none() && size_of(&directory) == 100 * SIZE);
    assert_eq!(site.numbers(usize::MAX), Vec::from_iter(0..100));
}
