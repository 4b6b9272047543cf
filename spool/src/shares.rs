//! How much of a spool each agent uses, and how much it may use if the spool is full.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use muster_control::AgentId;

use crate::record::Record;

/// Sizes of the waiting records, by agent.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    by_agent: HashMap<AgentId, u64>,
    /// Size of all records in bytes.
    pub(crate) bytes: u64,
    /// Number of all records.
    pub(crate) records: u64,
}

/// Bytes that agents use above the fair share.
#[derive(Debug)]
pub(crate) struct Excess(HashMap<AgentId, u64>);

impl Shares {
    /// Counts a record.
    pub(crate) fn add(&mut self, record: &Record) {
        *self.by_agent.entry(record.agent).or_default() += record.size();
        self.bytes += record.size();
        self.records += 1;
    }

    /// Stops counting a record.
    pub(crate) fn remove(&mut self, record: &Record) {
        if let Entry::Occupied(mut share) = self.by_agent.entry(record.agent) {
            match share.get().saturating_sub(record.size()) {
                0 => _ = share.remove(),
                rest => *share.get_mut() = rest,
            }
        }
        self.bytes = self.bytes.saturating_sub(record.size());
        self.records = self.records.saturating_sub(1);
    }

    /// Returns the bytes of an agent.
    pub(crate) fn of(&self, agent: AgentId) -> u64 {
        self.by_agent.get(&agent).copied().unwrap_or_default()
    }

    /// Returns the agent that has more than half of all bytes.
    pub(crate) fn majority(&self) -> Option<AgentId> {
        self.by_agent.iter().find(|(_, bytes)| **bytes > self.bytes / 2).map(|(agent, _)| *agent)
    }

    /// Returns the fair share: if no agent had more than this, all records would fit into `space` (max-min fairness). If
    /// they fit already, it is the share of the loudest agent.
    pub(crate) fn fair_share(&self, mut space: u64) -> u64 {
        let mut shares: Vec<u64> = self.by_agent.values().copied().collect();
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
        let above = self.by_agent.iter().filter(|(_, bytes)| **bytes > fair_share);
        Excess(above.map(|(agent, bytes)| (*agent, bytes - fair_share)).collect())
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
        let by_agent = (1..).map(AgentId::new).zip([10, 20, 500, 900]).collect();
        let shares = Shares { by_agent, bytes: 1430, records: 4 };
        let fair = [2_000, 1_130, 230, 20].map(|space| shares.fair_share(space));
        assert_eq!(fair, [900, 600, 100, 5]);
        assert_eq!(shares.majority(), Some(AgentId::new(4)));
    }
}
