//! The deliveries of one command.

use std::ops::{Bound, Index, RangeBounds};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use crate::base::AgentId;
use crate::command::Delivery;

/// Deliveries by agent. Those of a new command are equal, so they share one value until they change.
#[derive(Clone, Debug)]
pub struct Deliveries {
    /// All agents, in order of their ids. Only the command of a staged version gains agents, and none loses any.
    agents: Arc<[AgentId]>,
    /// Delivery of the agents that are not in `own`. It never changes.
    initial: Option<Delivery>,
    own: OrdMap<AgentId, Delivery>,
}

impl Deliveries {
    /// Returns the same delivery for each agent. The ids must ascend.
    pub(crate) fn all(agents: &[AgentId], delivery: Delivery) -> Self {
        debug_assert!(agents.is_sorted_by(|one, next| one < next));
        Self { agents: agents.into(), initial: Some(delivery), own: OrdMap::new() }
    }

    /// Adds the same delivery for each of these agents, which must have none.
    pub(crate) fn add(&mut self, agents: &[AgentId], delivery: &Delivery) {
        let mut all = [&self.agents[..], agents].concat();
        all.sort(); // merges two sorted runs
        self.agents = all.into();
        self.own.extend(agents.iter().map(|agent| (*agent, delivery.clone())));
    }

    /// Returns the number of deliveries.
    pub fn len(&self) -> usize {
        self.agents.len()
    }

    /// Returns whether the command is for no agent.
    pub fn is_empty(&self) -> bool {
        self.agents.is_empty()
    }

    /// Returns whether the command is for this agent.
    pub fn contains_key(&self, agent: &AgentId) -> bool {
        self.agents.binary_search(agent).is_ok()
    }

    /// Returns the delivery of an agent.
    pub fn get(&self, agent: &AgentId) -> Option<&Delivery> {
        self.own.get(agent).or_else(|| self.initial.as_ref().filter(|_| self.contains_key(agent)))
    }

    pub(crate) fn get_mut(&mut self, agent: &AgentId) -> Option<&mut Delivery> {
        if !self.own.contains_key(agent) {
            let initial = self.get(agent)?.clone();
            self.own.insert(*agent, initial);
        }
        self.own.get_mut(agent)
    }

    /// Returns the agents, in order of their ids.
    pub fn keys(&self) -> std::slice::Iter<'_, AgentId> {
        self.agents.iter()
    }

    /// Returns the deliveries, in order of their agents.
    pub fn values(&self) -> impl Iterator<Item = &Delivery> {
        self.iter().map(|(_, delivery)| delivery)
    }

    /// Returns the agents with their deliveries, in order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (&AgentId, &Delivery)> {
        self.starting_at(Bound::Unbounded)
    }

    /// Like [`Deliveries::iter`], without the agents before `start`.
    pub fn starting_at(&self, start: Bound<AgentId>) -> impl Iterator<Item = (&AgentId, &Delivery)> {
        let range = (start, Bound::Unbounded);
        let agents = &self.agents[self.agents.partition_point(|agent| !range.contains(agent))..];
        let mut own = self.own.range(range).peekable();
        agents.iter().filter_map(move |agent| {
            own.next_if(|(id, _)| *id == agent).or_else(|| Some((agent, self.initial.as_ref()?)))
        })
    }

    /// Returns the agents whose delivery is new or differs from that in `before`, in order of their ids.
    pub(crate) fn changed_since(&self, before: &Self) -> Vec<AgentId> {
        if !Arc::ptr_eq(&self.agents, &before.agents) {
            let changed = self.iter().filter(|(agent, delivery)| before.get(agent) != Some(*delivery));
            return changed.map(|(agent, _)| *agent).collect();
        }
        let changed = before.own.diff(&self.own).filter_map(|item| match item {
            DiffItem::Update { new: (agent, _), .. } => Some(*agent),
            DiffItem::Add(agent, own) | DiffItem::Remove(agent, own) => {
                (self.initial.as_ref() != Some(own)).then_some(*agent)
            }
        });
        changed.collect()
    }
}

impl PartialEq for Deliveries {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.changed_since(other).is_empty()
    }
}

impl Eq for Deliveries {}

impl FromIterator<(AgentId, Delivery)> for Deliveries {
    fn from_iter<I: IntoIterator<Item = (AgentId, Delivery)>>(deliveries: I) -> Self {
        let own: OrdMap<AgentId, Delivery> = deliveries.into_iter().collect();
        Self { agents: own.keys().copied().collect(), initial: None, own }
    }
}

impl<'a> IntoIterator for &'a Deliveries {
    type Item = (&'a AgentId, &'a Delivery);
    type IntoIter = Box<dyn Iterator<Item = Self::Item> + 'a>;

    fn into_iter(self) -> Self::IntoIter {
        Box::new(self.iter())
    }
}

impl Index<&AgentId> for Deliveries {
    type Output = Delivery;

    fn index(&self, agent: &AgentId) -> &Delivery {
        self.get(agent).expect("the command is for this agent")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::{LogIndex, Timestamp, versions};

    proptest! {
        #[test]
        fn shared_deliveries_behave_like_a_plain_map(
            agents in prop::collection::btree_set((0..60_u32).prop_map(AgentId::new), 0..40),
            steps in prop::collection::vec(((0..60_u32).prop_map(AgentId::new), 0..3_u32), 0..60),
        ) {
            let (agents, initial) = (Vec::from_iter(agents), Delivery::held(Timestamp::default(), LogIndex::new(1)));
            let mut plain: OrdMap<AgentId, Delivery> = agents.iter().map(|agent| (*agent, initial.clone())).collect();
            let mut shared = Deliveries::all(&agents, initial);
            for (agent, attempts) in steps {
                let (old, old_plain) = (shared.clone(), plain.clone());
                for delivery in [shared.get_mut(&agent), plain.get_mut(&agent)].into_iter().flatten() {
                    delivery.attempts = attempts;
                }
                prop_assert_eq!((shared.len(), shared.get(&agent)), (plain.len(), plain.get(&agent)));
                prop_assert!(shared.iter().eq(plain.iter()));
                prop_assert!(shared.starting_at(Bound::Excluded(agent)).eq(plain.iter().filter(|(id, _)| **id > agent)));
                let changed: Vec<_> = versions(&old_plain, &plain).map(|_| agent).collect();
                let restored: Deliveries = old_plain.into_iter().collect();
                for before in [&old, &restored] {
                    prop_assert_eq!(&shared.changed_since(before), &changed);
                    prop_assert_eq!(*before == shared, changed.is_empty());
                }
            }
        }
    }
}
