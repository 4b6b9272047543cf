//! Random histories of floods, deliveries, lost deliveries, restarts and crashes.

use std::collections::{BTreeMap, VecDeque};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

const AGENTS: u32 = 5;

/// A spool, and what it has to contain.
struct History {
    site: Site,
    directory: tempfile::TempDir,
    /// Numbers of the waiting events of each agent.
    waiting: BTreeMap<u32, VecDeque<u64>>,
    /// Delivered records that can be put back.
    unread: Vec<Record>,
    next: u64,
}

/// Opens a spool whose small memory makes it write files all the time.
fn open(directory: &Path) -> Site {
    Site::open(256 << 10, disk(directory, 16 * MIB))
}

impl History {
    fn push(&mut self, agent: u32, events: usize, padding: usize) {
        for _ in 0..events {
            let (id, data) = (AgentId::new(agent), vec![Bytes::from(format!("{:0padding$}", self.next))]);
            until("there is space", || self.site.spool.check(id, &data).is_ok());
            self.site.spool.push_accepted(id, data);
            self.waiting.entry(agent).or_default().push_back(self.next);
            self.next += 1;
        }
    }

    fn deliver(&mut self, calls: usize, at_once: usize) {
        for _ in 0..calls {
            if self.site.reader.peek(Duration::ZERO).is_none() {
                return assert!(self.waiting.values().all(VecDeque::is_empty), "events are lost");
            }
            let mut records: Vec<_> = self.site.reader.advance_many(at_once, <[Record]>::len).collect();
            if records.is_empty() {
                records.extend(self.site.reader.advance());
            }
            for (agent, number) in records.iter().map(parse) {
                assert_eq!(self.waiting.get_mut(&agent).unwrap().pop_front(), Some(number), "agent {agent}");
            }
            self.unread.extend(records);
        }
    }

    fn put_back(&mut self, most: usize) {
        let records = self.unread.split_off(self.unread.len().saturating_sub(most));
        for (agent, number) in records.iter().rev().map(parse) {
            self.waiting.get_mut(&agent).unwrap().push_front(number);
        }
        self.site.reader.put_back(records);
        self.unread.clear();
    }

    fn restart(&mut self) {
        self.site.spool.close();
        assert_eq!(*self.site.drops.lock().unwrap(), []);
        self.site = open(self.directory.path());
        self.unread.clear();
    }

    /// Checks that a crash now would lose only events in memory, and only the newest of each agent.
    fn check_crash(&self) {
        let segments = self.site.spool.shared.segments();
        let (copy, in_memory) = (crash(self.directory.path()), self.site.spool.shared.queue().records_in_memory());
        drop(segments);
        let events = open(copy.path()).read(usize::MAX);
        assert_eq!(events.len() + in_memory, self.waiting.values().map(VecDeque::len).sum::<usize>());
        for (agent, waiting) in &self.waiting {
            let kept = of(*agent, &events);
            assert!(kept.iter().eq(waiting.iter().take(kept.len())), "agent {agent}");
        }
    }
}

#[test]
fn each_agent_keeps_its_order_and_loses_nothing() {
    for seed in 0..24 {
        println!("seed {seed}");
        let (mut random, directory) = (StdRng::seed_from_u64(seed), tempdir().unwrap());
        let site = open(directory.path());
        let mut history = History { site, directory, waiting: BTreeMap::new(), unread: Vec::new(), next: 0 };
        for _ in 0..100 {
            let (agent, amount) = (random.random_range(1..=AGENTS), 1 << random.random_range(0..8));
            match random.random_range(0..20) {
                0..7 => history.push(agent, amount, 1 << random.random_range(3..13)),
                7..15 => history.deliver(amount, random.random_range(1..8)),
                15..18 => history.put_back(amount),
                18 => history.restart(),
                _ => history.check_crash(),
            }
        }
        history.deliver(usize::MAX, 1);
        assert_eq!(history.site.spool.shared.queue().shares.records, 0);
    }
}
