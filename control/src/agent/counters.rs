//! Counts over all agents. Each `apply` updates them, so a summary needs no scan.

use imbl::OrdMap;

use crate::agent::{Agent, OperatingSystem, Status};
use crate::base::{NodeId, Shared, ShortText, Timestamp};

/// Number of agents by status, owner, version and operating system, and of those that lost their node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    statuses: [u32; Status::ALL.len()],
    active_by_node: OrdMap<NodeId, u32>,
    /// Open sessions whose connection is lost.
    lost_connections: OrdMap<NodeId, u32>,
    owners: OrdMap<Option<NodeId>, u32>,
    versions: OrdMap<Option<ShortText>, u32>,
    systems: OrdMap<Shared<OperatingSystem>, u32>,
    /// Agents that lost their node and have connected to none since, by the time of the loss. All agents of one node have
    /// the same time.
    lost: OrdMap<Timestamp, u32>,
}

impl Counters {
    /// Returns the number of agents with this status.
    pub fn status(&self, status: Status) -> u32 {
        self.statuses[status as usize]
    }

    /// Returns the number of active agents on this node.
    pub fn active_on(&self, node: NodeId) -> u32 {
        self.active_by_node.get(&node).copied().unwrap_or(0)
    }

    /// Returns the number of open sessions on this node whose connection is lost.
    pub(crate) fn lost_connections_on(&self, node: NodeId) -> u32 {
        self.lost_connections.get(&node).copied().unwrap_or(0)
    }

    /// Returns the number of agents by the node of their newest session. `None` stands for agents that never connected.
    pub fn owners(&self) -> impl Iterator<Item = (Option<NodeId>, u32)> {
        self.owners.iter().map(|(owner, count)| (*owner, *count))
    }

    /// Returns the number of agents by version. `None` stands for agents that reported none.
    pub fn versions(&self) -> impl Iterator<Item = (Option<&ShortText>, u32)> {
        self.versions.iter().map(|(version, count)| (version.as_ref(), *count))
    }

    /// Returns the number of agents by operating system. An empty one stands for agents that reported none.
    pub fn systems(&self) -> impl Iterator<Item = (&OperatingSystem, u32)> {
        self.systems.iter().map(|(system, count)| (&**system, *count))
    }

    /// Returns the number of agents that lost their node at `since` or later, and have connected to none since.
    pub(crate) fn lost_since(&self, since: Timestamp) -> u32 {
        self.lost.range(since..).map(|(_, count)| *count).sum()
    }

    pub(crate) fn replace<'a>(&mut self, before: Option<&'a Agent>, after: Option<&'a Agent>) {
        let facets = |agent: &Agent| (agent.shown_status(), agent.owner);
        if before.map(facets) != after.map(facets) {
            if let Some(agent) = before {
                self.statuses[agent.shown_status() as usize] -= 1;
                active_owner(agent).iter().for_each(|owner| step(&mut self.active_by_node, owner, false));
            }
            if let Some(agent) = after {
                self.statuses[agent.shown_status() as usize] += 1;
                active_owner(agent).iter().for_each(|owner| step(&mut self.active_by_node, owner, true));
            }
        }
        shift(&mut self.owners, before.map(|agent| &agent.owner), after.map(|agent| &agent.owner));
        let (version, system) = (|agent: &'a Agent| &agent.info.version, |agent: &'a Agent| &agent.info.os);
        shift(&mut self.versions, before.map(version), after.map(version));
        shift(&mut self.systems, before.map(system), after.map(system));
        let [left, joined] = [before, after]
            .map(|agent| agent.filter(|agent| agent.has_lost_connection()).and_then(Agent::session_node));
        shift(&mut self.lost_connections, left.as_ref(), joined.as_ref());
        let [before, after] = [before, after].map(|agent| agent.and_then(Agent::lost_node_at));
        shift(&mut self.lost, before.as_ref(), after.as_ref());
    }
}

fn active_owner(agent: &Agent) -> Option<NodeId> {
    agent.owner.filter(|_| agent.shown_status() == Status::Active)
}

fn shift<K: Ord + Clone>(counts: &mut OrdMap<K, u32>, before: Option<&K>, after: Option<&K>) {
    if before != after {
        before.into_iter().for_each(|key| step(counts, key, false));
        after.into_iter().for_each(|key| step(counts, key, true));
    }
}

fn step<K: Ord + Clone>(counts: &mut OrdMap<K, u32>, key: &K, up: bool) {
    match counts.get_mut(key) {
        Some(count) if up => *count += 1,
        Some(count) if *count > 1 => *count -= 1,
        Some(_) => _ = counts.remove(key),
        None => _ = counts.insert(key.clone(), 1),
    }
}
