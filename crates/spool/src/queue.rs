//! The records in memory, and the accounts of the whole spool. It does no IO.
//!
//! | waiting bytes | effect |
//! | --- | --- |
//! | up to 15/16 of the capacity | all records are accepted |
//! | above | only those of agents below the fair share are accepted |
//! | above 31/32 | the newest records of agents above the fair share are dropped, until 15/16 remain |

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use muster_control::AgentId;

use crate::balance::Balance;
use crate::delay::Delay;
use crate::fault::Faults;
use crate::lane::{KEPT_CAPACITY, LANES, Lane};
use crate::ledger::Ledger;
use crate::losses::{LossCause, MAX_NAMED};
use crate::record::{self, HEADER, Record};
use crate::shares::{Excess, Shares};

/// Reason why a spool does not accept a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// There is no space for this agent now.
    Full,
    /// There is never enough space.
    TooLarge,
}

/// State of a spool, except for its files.
#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) lanes: [Lane; LANES],
    /// Size of the records in the memory of all lanes.
    memory_bytes: u64,
    /// Limit of `memory_bytes`.
    backlog: u64,
    /// All waiting records, also those in files.
    pub(crate) shares: Shares,
    /// Limit of the bytes in `shares`.
    pub(crate) capacity: u64,
    /// The fair share at the last calculation, and the bytes that came and went since then.
    fair_share: Option<(u64, u64)>,
    /// Number of the next record.
    pub(crate) next: u64,
    /// Whether the reader waits for a record, and has not been woken yet.
    pub(crate) reader_waits: bool,
    /// Whether the disk writer is needed before its next interval.
    pub(crate) is_urgent: bool,
    /// Whether the disk writer has failed to write in this interval. It is not woken then.
    pub(crate) is_blocked: bool,
    /// Whether files of the previous process have not been read yet.
    pub(crate) is_recovering: bool,
    /// The last lane of each agent in those files, if it is known.
    pub(crate) earlier_lanes: Option<HashMap<AgentId, u8>>,
    pub(crate) is_closed: bool,
    pub(crate) ledger: Ledger,
    pub(crate) faults: Faults,
    pub(crate) delay: Delay,
}

/// Returns the part of a limit that is open to all agents.
fn open_part(limit: u64) -> u64 {
    limit - limit / 16
}

impl Queue {
    /// Creates an empty queue with this limit for memory.
    pub(crate) fn new(backlog: u64, ledger: Ledger) -> Self {
        Self {
            lanes: Default::default(),
            memory_bytes: 0,
            backlog,
            shares: Shares::default(),
            capacity: backlog,
            fair_share: None,
            next: 1,
            reader_waits: false,
            is_urgent: false,
            is_blocked: false,
            is_recovering: false,
            earlier_lanes: None,
            is_closed: false,
            ledger,
            faults: Faults::default(),
            delay: Delay::default(),
        }
    }

    /// Returns whether records wait for longer than a receiver that keeps up needs: they are in files, or should be.
    pub(crate) fn is_behind(&self) -> bool {
        let has_files = self.shares.records > self.records_in_memory() as u64;
        self.is_recovering || has_files || self.age() >= Duration::from_secs(1)
    }

    /// Returns the state to store for the next process. The few records on the way to a receiver that keeps up are left
    /// out, because they are delivered long before the next balance.
    pub(crate) fn balance(&self) -> Balance {
        // After the end, a reader may still deliver its copy of an abandoned record.
        let waiting = self.shares.records;
        debug_assert!(self.is_closed || self.ledger.is_balanced(waiting), "{:?}, {waiting} waiting", self.ledger);
        let empty = Balance { losses: self.ledger.recent.to_stored(), ..Balance::default() };
        if !self.is_behind() {
            return empty;
        }
        let newest = self.lanes.iter().flat_map(|lane| lane.memory.iter().rev().take(MAX_NAMED));
        let agents_in_memory = newest.map(|record| record.agent).collect();
        Balance { waiting, delivered: self.delivered(), agents_in_memory, ..empty }
    }

    /// Returns the number up to which the receiver has accepted the records of each lane.
    pub(crate) fn delivered(&self) -> [u64; LANES] {
        self.lanes.each_ref().map(|lane| lane.delivered)
    }

    /// Returns the limit for memory in bytes.
    pub(crate) fn backlog(&self) -> u64 {
        self.backlog
    }

    /// Returns the number of records in memory.
    pub(crate) fn records_in_memory(&self) -> usize {
        self.lanes.iter().map(|lane| lane.memory.len()).sum()
    }

    /// Returns whether a record before this number is in memory.
    pub(crate) fn has_in_memory_before(&self, number: u64) -> bool {
        self.lanes.iter().filter_map(|lane| lane.memory.front()).any(|record| record.number < number)
    }

    /// Returns the age of the oldest record, or zero.
    pub(crate) fn age(&self) -> Duration {
        let fronts = self.lanes.iter().filter_map(|lane| lane.oldest.or_else(|| Some(lane.memory.front()?.timestamp)));
        Duration::from_millis(fronts.min().map_or(0, |oldest| record::now().saturating_sub(oldest)))
    }

    /// Returns whether records have to go to the disk although they are young.
    pub(crate) fn is_memory_short(&self) -> bool {
        self.memory_bytes > self.backlog / 2
    }

    /// Returns whether waiting records have to be dropped.
    pub(crate) fn is_overfull(&self) -> bool {
        self.shares.bytes > self.capacity - self.capacity / 32
    }

    /// Returns whether more bytes wait than an eviction leaves.
    pub(crate) fn is_above_open_part(&self) -> bool {
        self.shares.bytes > open_part(self.capacity)
    }

    /// Returns whether there is space for an event that is lost otherwise.
    pub(crate) fn allows_event(&mut self, agent: AgentId, bytes: u64) -> bool {
        self.limit_of_agents(bytes).is_none_or(|fair_share| {
            let used = self.shares.of(agent);
            used == 0 || used + bytes <= fair_share
        })
    }

    /// Returns whether there is space for records that the agent can keep. They may cause an eviction only if the agent
    /// is far below the fair share, because a refusal loses nothing.
    pub(crate) fn allows_batch(&mut self, agent: AgentId, bytes: u64) -> bool {
        self.memory_bytes + bytes <= self.backlog
            && self.limit_of_agents(bytes).is_none_or(|fair_share| self.shares.of(agent) + bytes <= fair_share / 2)
    }

    /// Returns the fair share, or `None` if this many more bytes are open to all agents.
    fn limit_of_agents(&mut self, bytes: u64) -> Option<u64> {
        if self.shares.bytes == 0 || self.shares.bytes + bytes <= open_part(self.capacity) {
            return None;
        }
        // The calculation sorts all agents, so its result is used until 1/256 of the content has changed.
        Some(match self.fair_share {
            Some((fair_share, changed)) if changed <= self.capacity / 256 => fair_share,
            _ => self.calculate_fair_share(),
        })
    }

    /// Returns the fair share of the whole spool.
    pub(crate) fn calculate_fair_share(&mut self) -> u64 {
        let fair_share = self.shares.fair_share(open_part(self.capacity));
        self.fair_share = Some((fair_share, 0));
        fair_share
    }

    /// Adds a record behind all others of its agent, without a check of the limits.
    pub(crate) fn push(&mut self, agent: AgentId, data: Bytes, timestamp: u64) {
        let earliest = match &self.earlier_lanes {
            _ if !self.is_recovering => 0,
            Some(lanes) => lanes.get(&agent).map_or(0, |lane| usize::from(*lane).min(LANES - 1)),
            None => LANES - 1,
        };
        let lane = self.shares.add_new(agent, (HEADER + data.len()) as u64, earliest);
        self.ledger.receive(1);
        let record = Record { agent, data, lane, number: self.next, timestamp };
        self.next += 1;
        self.memory_bytes += record.size();
        self.note_change(&record);
        self.lanes[record.lane()].memory.push_back(record);
    }

    /// Counts events that were lost before they could wait.
    pub(crate) fn refuse(&mut self, agent: AgentId, cause: LossCause, events: u64) {
        self.ledger.receive(events);
        self.lose([agent], cause, events);
    }

    /// Removes the oldest record of a lane, which the receiver has accepted or will never accept. The reader has `next` after
    /// it. Returns whether the record may be in a file.
    pub(crate) fn pop(&mut self, record: &Record, next: Option<&Record>, outcome: Result<(), LossCause>) -> bool {
        self.release(record.lane(), record.number);
        self.settle(record, outcome);
        let lane = &mut self.lanes[record.lane()];
        lane.delivered = record.number;
        // Until the reader has the next file, this record stands in for the first one there.
        lane.oldest = next.or(lane.has_unread_files().then_some(record)).map(|oldest| oldest.timestamp);
        if lane.unwritten.front().is_some_and(|unwritten| unwritten.number == record.number) {
            lane.unwritten.pop_front();
            return false;
        }
        record.number <= lane.written.max(lane.writing)
    }

    /// Counts a waiting record as delivered or lost.
    pub(crate) fn settle(&mut self, record: &Record, outcome: Result<(), LossCause>) {
        self.shares.remove(record);
        self.note_change(record);
        match outcome {
            Ok(()) => self.ledger.deliver(),
            Err(cause) => self.lose([record.agent], cause, 1),
        }
    }

    fn lose(&mut self, agents: impl IntoIterator<Item = AgentId>, cause: LossCause, records: u64) {
        if cause == LossCause::FULL {
            self.faults.note_full();
        }
        self.ledger.lose(agents, cause, records);
    }

    /// Counts the remaining records as lost, because the reader has found the spool empty. They were in damaged files.
    pub(crate) fn write_off(&mut self) {
        let missing = std::mem::take(&mut self.shares);
        self.lose(missing.last_lanes().into_keys(), LossCause::DAMAGED, missing.records);
    }

    /// Counts the records that are in no file as lost, because the spool ends. Returns their number.
    pub(crate) fn abandon_memory(&mut self) -> u64 {
        let put_back = std::mem::take(&mut self.lanes[0].unwritten);
        let in_memory = self.lanes.iter_mut().flat_map(|lane| std::mem::take(&mut lane.memory));
        let records = Vec::from_iter(put_back.into_iter().chain(in_memory));
        records.iter().for_each(|record| self.settle(record, Err(LossCause::STOPPED)));
        self.memory_bytes = 0;
        records.len() as u64
    }

    fn note_change(&mut self, record: &Record) {
        if let Some((_, changed)) = &mut self.fair_share {
            *changed = changed.saturating_add(record.size());
        }
    }

    /// Notes that the records of a lane up to this number are in files.
    pub(crate) fn note_written(&mut self, lane: usize, number: u64) {
        self.release(lane, number);
        let lane = &mut self.lanes[lane];
        lane.written = lane.written.max(number);
        if lane.memory.is_empty() {
            lane.memory.shrink_to(KEPT_CAPACITY);
        }
    }

    /// Removes the records of a lane up to this number from memory. They still count for the shares.
    fn release(&mut self, lane: usize, number: u64) {
        let memory = &mut self.lanes[lane].memory;
        while let Some(record) = memory.front().filter(|record| record.number <= number) {
            self.memory_bytes -= record.size();
            memory.pop_front();
        }
    }

    /// Restores the limit for memory at the cost of the agents that use most of it.
    pub(crate) fn limit_memory(&mut self) {
        if self.memory_bytes <= self.backlog || self.records_in_memory() == 1 {
            return;
        }
        let mut shares = Shares::default();
        self.lanes.iter().flat_map(|lane| &lane.memory).for_each(|record| shares.add(record));
        self.drop_from_memory(shares.excess(shares.fair_share(open_part(self.backlog))));
    }

    /// Drops as much of `excess` as is in memory.
    pub(crate) fn drop_from_memory(&mut self, mut excess: Excess) {
        let mut dropped = Vec::new();
        // The newest records of an agent are in its last lane.
        for lane in self.lanes.iter_mut().rev() {
            let (kept, more) = excess.split(std::mem::take(&mut lane.memory).into(), lane.taken.max(lane.writing));
            lane.memory = kept.into();
            dropped.extend(more);
        }
        for record in &dropped {
            self.memory_bytes -= record.size();
            self.settle(record, Err(LossCause::FULL));
        }
    }
}
