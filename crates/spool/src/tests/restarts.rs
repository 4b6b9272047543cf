//! The accounts of a spool across stops and crashes.

use super::*;

impl Site {
    /// Returns the received, delivered, waiting and lost records.
    fn accounts(&self) -> [u64; 4] {
        let lost = self.drops.lock().unwrap().iter().map(|(_, records)| records).sum();
        [self.metrics.received.get(), self.metrics.delivered.get(), self.spool.waiting(), lost]
    }
}

fn until_balance_has(directory: &Path, waiting: u64) {
    until("the balance is stored", || balance::Balance::load(directory).waiting == waiting);
}

#[test]
fn next_process_receives_the_waiting_records() {
    let directory = tempdir().unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(LOUD, 0..100);
    site.numbers(30);
    assert_eq!(site.accounts(), [100, 30, 70, 0]);
    drop(site);
    let site = Site::in_directory(directory.path());
    assert_eq!((site.accounts(), site.spool.losses("event")), ([70, 0, 70, 0], None));
}

#[test]
fn file_that_vanishes_between_two_processes_is_a_loss() {
    let directory = tempdir().unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..192);
    fs::remove_file(&files(directory.path())[4]).unwrap();
    let site = Site::in_directory(directory.path());
    assert_eq!((site.accounts(), site.dropped(LossCause::DAMAGED)), ([192, 0, 176, 16], 16));
}

#[test]
fn crash_counts_the_records_in_memory_as_lost() {
    let directory = tempdir().unwrap();
    let full = DiskConfig { directory: directory.path().into(), size: Some(MIB), disk_reserve: u64::MAX };
    let site = Site::open(MIB, Some(full));
    site.push(QUIET, 0..40);
    until_balance_has(directory.path(), 40);
    let copy = crash(directory.path());
    let site = Site::in_directory(copy.path());
    assert_eq!((site.accounts(), site.dropped(LossCause::CRASHED)), ([40, 0, 0, 40], 40));
    assert!(site.spool.losses("event").unwrap().starts_with("Lost 40 events (agent 002), because the node crashed"));
}

#[test]
fn records_delivered_just_before_a_crash_are_no_loss() {
    let directory = tempdir().unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..200);
    let mut site = Site::in_directory(directory.path());
    until("the stop is forgotten", || balance::Balance::load(directory.path()).lost_at_stop.is_none());
    let copy = crash(directory.path());
    site.numbers(150);
    // The positions are newer than the balance.
    for lane in 0..lane::LANES {
        _ = fs::copy(position::path(directory.path(), lane), position::path(copy.path(), lane));
    }
    assert_eq!(Site::in_directory(copy.path()).accounts(), [50, 0, 50, 0]);
}

#[test]
fn losses_are_still_reported_after_a_restart() {
    let directory = tempdir().unwrap();
    let site = Site::in_directory(directory.path());
    site.spool.lose(AgentId::new(QUIET), LossCause { label: "test", reason: "of a test" });
    assert_eq!(site.accounts(), [1, 0, 0, 1]);
    drop(site);
    let losses = Site::in_directory(directory.path()).spool.losses("event");
    assert_eq!(losses.unwrap(), "Lost 1 event (agent 002), because of a test.");
}

#[test]
fn damage_is_counted_only_once() {
    let directory = tempdir().unwrap();
    Site::in_directory(directory.path()).push(LOUD, 0..10);
    let file = fs::File::options().write(true).open(&files(directory.path())[0]).unwrap();
    file.set_len(10 * SIZE - 1).unwrap();
    assert_eq!([(); 2].map(|()| Site::in_directory(directory.path()).accounts()), [[10, 0, 9, 1], [9, 0, 9, 0]]);
}

#[test]
fn records_that_arrive_during_a_recovery_keep_their_order() {
    for has_crashed in [false, true] {
        let directory = tempdir().unwrap();
        let site = Site::in_directory(directory.path());
        site.push(LOUD, 0..2_000);
        site.push(QUIET, 0..10);
        drop(site);
        if has_crashed {
            fs::remove_file(directory.path().join(balance::FILE)).unwrap();
        }
        // Without its thread, the spool reads a file only when the test says so.
        let config = SpoolConfig { receiver: "the engine", backlog: MIB as usize, disk: disk(directory.path(), MIB) };
        let shared = Arc::new(shared::Shared::new(config, SpoolMetrics::default(), Box::new(|_, _| panic!("a loss"))));
        let mut recovery = recovery::Recovery::start(&shared, Default::default()).unwrap();
        let (mut reader, mut steps) = (Reader::new(Arc::clone(&shared), None), 0);
        while recovery.step(&shared).unwrap().is_some() {
            shared.queue().push(AgentId::new(LOUD), event(2_000 + steps), 0);
            shared.queue().push(AgentId::new(QUIET), event(10 + steps), 0);
            assert!(reader.peek(Duration::ZERO).is_none());
            steps += 1;
        }
        let next = || reader.peek(Duration::ZERO).is_some().then(|| parse(&reader.advance().unwrap()));
        let events = Vec::from_iter(std::iter::from_fn(next));
        assert!(steps > 100);
        assert_eq!(of(LOUD, &events), Vec::from_iter(0..2_000 + steps));
        assert_eq!(of(QUIET, &events), Vec::from_iter(0..10 + steps));
        let last_quiet = events.iter().rposition(|(agent, _)| *agent == QUIET).unwrap();
        assert!(has_crashed || last_quiet < 1_000, "the quiet agent has waited for the whole backlog");
    }
}
