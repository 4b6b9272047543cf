//! The memory that the backlog of a large fleet needs. The test measures its process, so it has a program of its own.

use std::time::{Duration, Instant};
use std::{fs, thread};

use bytes::Bytes;
use muster_control::AgentId;
use muster_spool::{DiskConfig, Spool, SpoolConfig, SpoolMetrics};

const MIB: u64 = 1 << 20;
const AGENTS: usize = 50_000;
const EVENT_BYTES: usize = 1_000;

/// Events of each agent. They reach the second lane.
const ROUNDS: usize = 6;

/// Further events of the first agent. They reach the last lane.
const FLOOD: usize = 25_000;

/// The default of `events.backlog`.
const BACKLOG: u64 = 64 * MIB;

/// The backlog, one file of each lane, and the same again for a write, the accounts of the agents and the allocator.
const LIMIT: u64 = BACKLOG + 2 * 32 * MIB;

/// Returns the peak memory of this process in bytes.
fn peak_memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("Linux has this file");
    let value = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    value.and_then(|value| value.parse::<u64>().ok()).expect("the file has the peak") * 1024
}

#[test]
fn memory_is_bounded_with_a_backlog_of_50000_agents() {
    let directory = tempfile::tempdir().unwrap();
    let disk = DiskConfig { directory: directory.path().to_owned(), size: Some(1024 * MIB), disk_reserve: 0 };
    let config = SpoolConfig { receiver: "the engine", backlog: BACKLOG as usize, disk: Some(disk) };
    let (mut sent, mut received) = (vec![0_u32; AGENTS], vec![0_u32; AGENTS]);
    let before = peak_memory();
    let (spool, mut reader) = Spool::open(config, SpoolMetrics::default(), |_, _| {}).unwrap();

    for index in (0..ROUNDS).flat_map(|_| 0..AGENTS).chain([0].repeat(FLOOD)) {
        let mut event = vec![b'x'; EVENT_BYTES];
        event[..4].copy_from_slice(&sent[index].to_le_bytes());
        sent[index] += 1;
        let (agent, event) = (AgentId::new(index as u32 + 1), Bytes::from(event));
        // The events arrive as fast as the disk takes them, so none is dropped.
        let deadline = Instant::now() + Duration::from_secs(60);
        while let Err(refusal) = spool.check(agent, std::slice::from_ref(&event)) {
            assert!(Instant::now() < deadline, "{refusal:?}: {:?}", spool.fault());
            thread::sleep(Duration::from_millis(1));
        }
        spool.push(agent, event);
    }
    while reader.peek(Duration::ZERO).is_some() {
        let record = reader.advance().unwrap();
        let next = &mut received[record.agent.get() as usize - 1];
        assert_eq!(record.data[..4], next.to_le_bytes(), "the order of agent {}", record.agent);
        *next += 1;
    }

    assert!(received == sent, "events are lost");
    let (waited, growth) = (((ROUNDS * AGENTS + FLOOD) * EVENT_BYTES) as u64, peak_memory() - before);
    println!("{} MiB of events from {AGENTS} agents needed {} MiB of memory", waited / MIB, growth / MIB);
    assert!(growth < LIMIT, "{} MiB", growth / MIB);
}
