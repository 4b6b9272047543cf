//! The order in which the events of different agents leave.

use super::*;
use crate::record;

/// Returns the number of other events that were delivered before the last one of this agent.
fn waited(agent: u32, events: &[(u32, u64)]) -> usize {
    events.iter().rposition(|(from, _)| *from == agent).unwrap() + 1 - of(agent, events).len()
}

#[test]
fn quiet_agent_passes_several_noisy_ones() {
    let directory = tempdir().unwrap();
    for disk in [None, disk(directory.path(), 64 * MIB)] {
        let mut site = Site::open(8 * MIB, disk);
        (10..15).for_each(|agent| site.push(agent, 0..2_000));
        site.read(500);
        site.push(QUIET, 0..5);
        assert!(waited(QUIET, &site.read(usize::MAX)) <= 1);
    }
}

#[test]
fn burst_passes_a_flood_after_a_restart() {
    let directory = tempdir().unwrap();
    let open = || Site::open(8 * MIB, disk(directory.path(), 64 * MIB));
    let site = open();
    site.push(LOUD, 0..10_000);
    site.push(QUIET, 0..200);
    drop(site);
    let events = open().read(usize::MAX);
    assert!(waited(QUIET, &events) < 4 * 200, "{}", waited(QUIET, &events));
    assert_eq!((of(LOUD, &events), of(QUIET, &events)), (Vec::from_iter(0..10_000), Vec::from_iter(0..200)));
}

#[test]
fn quiet_agents_cannot_stop_a_noisy_one() {
    let mut site = Site::open(8 * MIB, None);
    site.push(LOUD, 0..1_000);
    site.read(500);
    (100..1_100).for_each(|agent| site.push(agent, 0..1));
    assert_eq!(of(LOUD, &site.read(800)), Vec::from_iter(500..600));
}

#[test]
fn backlog_of_a_fleet_leaves_in_the_order_of_arrival() {
    const AGENTS: u32 = 50_000;
    let directory = tempdir().unwrap();
    let open = || Site::open(64 * MIB, disk(directory.path(), 64 * MIB));
    let site = open();
    let sent = Vec::from_iter((0..2).flat_map(|number| (1..=AGENTS).map(move |agent| (agent, number))));
    sent.iter().for_each(|(agent, number)| site.push(*agent, *number..*number + 1));
    drop(site);
    assert!(files(directory.path()).len() < 200, "the number of files must not grow with the agents");
    assert!(open().read(usize::MAX) == sent);
}

#[test]
fn age_is_that_of_the_oldest_event_of_all_lanes() {
    let mut site = Site::open(8 * MIB, None);
    let minute_ago = record::now() - 60_000;
    (0..1_000).for_each(|number| site.spool.shared.queue().push(AgentId::new(LOUD), event(number), minute_ago));
    site.read(500);
    site.push(QUIET, 0..1);
    assert_eq!(site.reader.peek(Duration::ZERO).unwrap().agent.get(), QUIET);
    until("the gauge shows the flood", || site.metrics.oldest_seconds.get() >= 60);
    assert!(site.spool.delay().unwrap().contains("agent 001 (99 %)"));
    site.read(usize::MAX);
    assert_eq!(site.spool.delay(), None);
}

#[test]
fn spool_without_lanes_continues_at_its_position() {
    let directory = tempdir().unwrap();
    let stored = |number: u64| {
        let agent = AgentId::new(10 + number as u32 % 2);
        Record { agent, data: event(number), lane: 0, number: 1_000 + number, timestamp: 0 }
    };
    let bytes = record::encode(&Vec::from_iter((0..6).map(stored)), 0xab);
    fs::write(directory.path().join("00000000000003e8-000000ab.events"), bytes).unwrap();
    let position = 1_001_u64.to_le_bytes();
    let position = [&position[..], &crc32c::crc32c(&position).to_le_bytes()].concat();
    fs::write(directory.path().join("position"), position).unwrap();
    let mut site = Site::in_directory(directory.path());
    site.push(10, 6..7);
    site.push(QUIET, 0..1);
    assert_eq!(site.read(usize::MAX), [(QUIET, 0), (10, 2), (11, 3), (10, 4), (11, 5), (10, 6)]);
}
