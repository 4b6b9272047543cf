//! The agents that were removed last. A machine that registers with its old id and name gets that id back.

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::agent::Agent;
use crate::base::{AgentId, AgentName, Epoch};

/// Number of removals that the state remembers.
const LIMIT: usize = 100_000;

/// What remains of a removed agent.
#[derive(Clone, Debug, Encode, Decode)]
pub struct RemovedAgent {
    #[n(0)]
    id: AgentId,
    /// Name in the agent's own key file.
    #[n(1)]
    name: AgentName,
    /// Its last epoch. The next agent with this id continues after it, so that late updates stay fenced.
    #[n(2)]
    epoch: Epoch,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RemovedAgents {
    /// The keys only give the order, and may differ between replicas.
    oldest_first: OrdMap<u64, RemovedAgent>,
    positions: OrdMap<AgentId, u64>,
}

impl From<&Agent> for RemovedAgent {
    fn from(agent: &Agent) -> Self {
        Self { id: agent.id, name: agent.own_name().clone(), epoch: agent.epoch }
    }
}

impl RemovedAgents {
    /// Adds the newest removal, and drops the oldest one above the limit.
    pub(crate) fn push(&mut self, removed: RemovedAgent) {
        let position = self.oldest_first.get_max().map_or(0, |(position, _)| position + 1);
        self.positions.insert(removed.id, position);
        self.oldest_first.insert(position, removed);
        if self.positions.len() > LIMIT
            && let Some((_, oldest)) = self.oldest_first.get_min()
        {
            self.take(oldest.id);
        }
    }

    pub(crate) fn name_of(&self, id: AgentId) -> Option<&AgentName> {
        self.oldest_first.get(self.positions.get(&id)?).map(|removed| &removed.name)
    }

    /// Drops a removal, and returns the agent's last epoch.
    pub(crate) fn take(&mut self, id: AgentId) -> Option<Epoch> {
        let position = *self.positions.get(&id)?;
        self.positions.remove(&id);
        self.oldest_first.remove(&position).map(|removed| removed.epoch)
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = RemovedAgent> {
        self.oldest_first.values().cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_removal_is_dropped_above_the_limit() {
        let (mut removed, name) = (RemovedAgents::default(), "web".parse::<AgentName>().unwrap());
        let first = AgentId::new(u32::try_from(LIMIT).unwrap() + 1);
        for id in (1..=first.get()).rev().map(AgentId::new) {
            removed.push(RemovedAgent { id, name: name.clone(), epoch: Epoch::default() });
        }
        assert_eq!([first, AgentId::new(1)].map(|id| removed.name_of(id)), [None, Some(&name)]);
        assert_eq!(removed.records().count(), LIMIT);
    }
}
