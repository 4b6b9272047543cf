//! How much of a spool each agent uses, and how much it may use if the spool is full.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use muster_control::AgentId;

use crate::lane::{self, LANES};
use crate::record::Record;

/// Sizes of the waiting records, by agent.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    by_agent: HashMap<AgentId, Share>,
    /// Size of all records in bytes.
    pub(crate) bytes: u64,
    /// Number of all records.
    pub(crate) records: u64,
}

/// The waiting records of one agent.
#[derive(Debug, Default)]
struct Share {
    bytes: u64,
    /// Their number in each lane.
    records: [u32; LANES],
}

impl Share {
    fn last_lane(&self) -> usize {
        self.records.iter().rposition(|records| *records > 0).unwrap_or(0)
    }
}

/// Bytes that agents use above the fair share.
#[derive(Debug)]
pub(crate) struct Excess(HashMap<AgentId, u64>);

impl Shares {
    /// Counts a new record of this size, and returns its lane, which is at least `earliest`.
    pub(crate) fn add_new(&mut self, agent: AgentId, bytes: u64, earliest: usize) -> u8 {
        self.count(agent, bytes, |share| lane::for_backlog(share.bytes).max(share.last_lane()).max(earliest)) as u8
    }

    /// Counts a record that has a lane.
    pub(crate) fn add(&mut self, record: &Record) {
        self.count(record.agent, record.size(), |_| record.lane());
    }

    fn count(&mut self, agent: AgentId, bytes: u64, lane: impl FnOnce(&Share) -> usize) -> usize {
        let share = self.by_agent.entry(agent).or_default();
        let lane = lane(share);
        share.bytes += bytes;
        share.records[lane] += 1;
        self.bytes += bytes;
        self.records += 1;
        lane
    }

    /// Stops counting a record.
    pub(crate) fn remove(&mut self, record: &Record) {
        if let Entry::Occupied(mut entry) = self.by_agent.entry(record.agent) {
            let share = entry.get_mut();
            share.bytes = share.bytes.saturating_sub(record.size());
            share.records[record.lane()] = share.records[record.lane()].saturating_sub(1);
            if share.bytes == 0 {
                entry.remove();
            }
        }
        self.bytes = self.bytes.saturating_sub(record.size());
        self.records = self.records.saturating_sub(1);
    }

    /// Returns the bytes of an agent.
    pub(crate) fn of(&self, agent: AgentId) -> u64 {
        self.by_agent.get(&agent).map_or(0, |share| share.bytes)
    }

    /// Returns the last lane in which each agent has a record.
    pub(crate) fn last_lanes(&self) -> HashMap<AgentId, u8> {
        self.by_agent.iter().map(|(agent, share)| (*agent, share.last_lane() as u8)).collect()
    }

    /// Returns whether the agent of a record has one in an earlier lane.
    pub(crate) fn has_earlier(&self, record: &Record) -> bool {
        let has_any = |share: &Share| share.records[..record.lane()].iter().any(|records| *records > 0);
        record.lane > 0 && self.by_agent.get(&record.agent).is_some_and(has_any)
    }

    /// Returns the agents that have at least 1 % of all bytes, with their percentage. The noisiest comes first.
    pub(crate) fn noisiest(&self) -> Vec<(AgentId, u64)> {
        let percentages = self.by_agent.iter().map(|(agent, share)| (*agent, share.bytes * 100 / self.bytes.max(1)));
        let mut noisiest: Vec<_> = percentages.filter(|(_, percent)| *percent > 0).collect();
        noisiest.sort_unstable_by_key(|(agent, percent)| (Reverse(*percent), *agent));
        noisiest
    }

    /// Returns the agent that has more than half of all bytes.
    pub(crate) fn majority(&self) -> Option<AgentId> {
        self.by_agent.iter().find(|(_, share)| share.bytes > self.bytes / 2).map(|(agent, _)| *agent)
    }

    /// Returns the fair share: if no agent had more than this, all records would fit into `space` (max-min fairness). If
    /// they fit already, it is the share of the loudest agent.
    pub(crate) fn fair_share(&self, mut space: u64) -> u64 {
        let mut shares: Vec<u64> = self.by_agent.values().map(|share| share.bytes).collect();
        shares.sort_unstable();
        for (quieter, share) in shares.iter().enumerate() {
            let equal = space / (shares.len() - quieter) as u64;
            if *share > equal {
                return equal;
            }
            space -= share;
        }
        shares.last().copied().unwrap_or_default()
    }

    /// Returns what the agents use above `fair_share`.
    pub(crate) fn excess(&self, fair_share: u64) -> Excess {
        let above = self.by_agent.iter().filter(|(_, share)| share.bytes > fair_share);
        Excess(above.map(|(agent, share)| (*agent, share.bytes - fair_share)).collect())
    }
}

impl Excess {
    /// Returns whether no agent is above the fair share.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Splits records into those that stay, in order, and those that are dropped: the newest of the agents that are above
    /// the fair share. Records up to the number `protected` stay.
    pub(crate) fn split(&mut self, records: Vec<Record>, protected: u64) -> (Vec<Record>, Vec<Record>) {
        let (mut kept, dropped): (Vec<_>, Vec<_>) =
            records.into_iter().rev().partition(|record| record.number <= protected || !self.take(record));
        kept.reverse();
        (kept, dropped)
    }

    /// Subtracts a record from the excess of its agent. Returns `false` if the agent has none.
    fn take(&mut self, record: &Record) -> bool {
        let Some(excess) = self.0.get_mut(&record.agent).filter(|excess| **excess > 0) else { return false };
        *excess = excess.saturating_sub(record.size());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_capacity_is_split_among_flooding_agents() {
        let mut shares = Shares::default();
        (1..).zip([10, 20, 500, 900]).for_each(|(agent, bytes)| _ = shares.add_new(AgentId::new(agent), bytes, 0));
        let fair = [2_000, 1_130, 230, 20].map(|space| shares.fair_share(space));
        assert_eq!(fair, [900, 600, 100, 5]);
        assert_eq!(shares.majority(), Some(AgentId::new(4)));
    }
}
