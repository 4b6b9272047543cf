//! The registered agents and their indexes. Every change goes through this module, so the indexes are always correct.

mod id_set;
mod name_index;

use std::collections::BTreeSet;
use std::ops::RangeBounds;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use self::id_set::IdSet;
use self::name_index::NameIndex;
use crate::agent::{Agent, BundleStats, Counters, Interner, LastRegistered, Status};
use crate::base::{
    AgentId, AgentName, BeforeAfter, GroupName, JournaledMap, NodeId, RegisteredAddress, Shared, Timestamp,
};

/// All registered agents, by id, name, address, group and session.
#[derive(Clone, Debug, Default)]
pub struct Agents {
    /// The state diff of an entry comes from the journal of this map, so only [`Agents::replace`] may replace it.
    by_id: JournaledMap<Arc<Agent>>,
    by_name: NameIndex,
    /// Renamed agents, by the names in their own key files. Several agents may have the same one.
    renamed: OrdSet<(AgentName, AgentId)>,
    /// Agents with another address than `any`. Several agents may have the same network.
    by_address: OrdSet<(RegisteredAddress, AgentId)>,
    by_group: OrdMap<GroupName, IdSet>,
    by_session: OrdMap<NodeId, IdSet>,
    active: IdSet,
    stopped_collectors: IdSet,
    /// Agents that lost their node, in the order in which they are not expected any more.
    expected: OrdSet<(Timestamp, AgentId)>,
    /// Agents with a session without a connection, in the order of their newest requests.
    polling: OrdSet<(Timestamp, AgentId)>,
    counters: Counters,
    bundle_stats: BundleStats,
    newest: LastRegistered,
    interner: Interner,
    /// Agents whose groups changed in the current entry. It is empty between entries.
    regrouped: Vec<AgentId>,
    /// See [`Agents::take_grown_groups`]. It is empty between entries.
    grown_groups: OrdSet<GroupName>,
    /// Agents that wait for [`Agents::finish_restore`].
    restored: Vec<(AgentId, Arc<Agent>)>,
}

impl Agents {
    /// Returns the number of agents.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether no agent is registered.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the agent with this id.
    pub fn get(&self, id: AgentId) -> Option<&Arc<Agent>> {
        self.by_id.get(&id)
    }

    /// Returns all agents, in order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Agent>> {
        self.by_id.values()
    }

    /// Returns the agents with an id above `id`, in order of their ids. Clients read pages with it.
    pub fn after(&self, id: AgentId) -> impl Iterator<Item = &Arc<Agent>> {
        self.by_id.after(id)
    }

    /// Returns the agents with a name in `names`, in order of their names.
    pub fn by_name(&self, names: impl RangeBounds<str>) -> impl DoubleEndedIterator<Item = &Arc<Agent>> {
        self.by_name.range(names).filter_map(|(_, id)| self.by_id.get(id))
    }

    /// Returns the agent with this name.
    pub fn named(&self, name: &AgentName) -> Option<&Arc<Agent>> {
        self.by_name.get(name).and_then(|id| self.by_id.get(id))
    }

    /// Returns the name for an agent's line in a manager's `client.keys`. Wazuh derives the Blowfish key from this name, so it
    /// is the name in the agent's own key file, unless another agent has taken that one. Wazuh requires unique names.
    pub fn name_in_key_file<'a>(&self, agent: &'a Agent) -> &'a AgentName {
        let is_free = |name: &&AgentName| {
            self.named(name).is_none() && self.renamed_from(name).next().is_some_and(|first| first.id == agent.id)
        };
        agent.previous_name().filter(is_free).unwrap_or(&agent.name)
    }

    /// Returns the renamed agents that have this name in their own key files, in order of their ids.
    pub(crate) fn renamed_from(&self, name: &AgentName) -> impl Iterator<Item = &Arc<Agent>> {
        let with_name = self.renamed.range((name.clone(), AgentId::MANAGER)..).take_while(move |(own, _)| own == name);
        with_name.filter_map(|(_, id)| self.by_id.get(id))
    }

    /// Returns the agent that is registered with this address. For a network, it is the agent with the lowest id. It is
    /// `None` for `any`.
    pub fn at_address(&self, address: &RegisteredAddress) -> Option<&Arc<Agent>> {
        let first = self.by_address.get_next(&(address.clone(), AgentId::MANAGER));
        first.filter(|(found, _)| found == address).and_then(|(_, id)| self.by_id.get(id))
    }

    /// Returns the ids of a group's members, in order.
    pub fn in_group(&self, group: &GroupName) -> impl Iterator<Item = AgentId> {
        self.by_group.get(group).into_iter().flat_map(IdSet::iter)
    }

    /// Returns the members of a group that have ever connected, in order of their ids.
    pub(crate) fn seen_in_group(&self, group: &GroupName) -> impl Iterator<Item = &Arc<Agent>> {
        self.in_group(group).filter_map(|id| self.get(id)).filter(|agent| agent.status != Status::NeverConnected)
    }

    /// Returns the groups that have members, with the number of members.
    pub fn group_lens(&self) -> impl Iterator<Item = (&GroupName, usize)> {
        self.by_group.iter().map(|(group, ids)| (group, ids.len()))
    }

    /// Returns the number of members of a group.
    pub fn group_len(&self, group: &GroupName) -> usize {
        self.by_group.get(group).map_or(0, IdSet::len)
    }

    /// Returns the ids of the agents with an open session on a node, in order.
    pub fn with_session_on(&self, node: NodeId) -> impl Iterator<Item = AgentId> {
        self.by_session.get(&node).into_iter().flat_map(IdSet::iter)
    }

    /// Checks whether an agent has an open session on a node.
    pub(crate) fn has_session_on(&self, agent: AgentId, node: NodeId) -> bool {
        self.by_session.get(&node).is_some_and(|ids| ids.contains(agent))
    }

    /// Returns the number of agents with an open session on a node.
    pub fn session_count(&self, node: NodeId) -> usize {
        self.by_session.get(&node).map_or(0, IdSet::len)
    }

    /// Works like [`Agents::session_count`], without the agents that have [lost their connection](Agent::has_lost_connection).
    pub fn connection_count(&self, node: NodeId) -> usize {
        self.session_count(node) - self.counters.lost_connections_on(node) as usize
    }

    /// Returns the ids of the active agents, in order.
    pub fn active(&self) -> impl Iterator<Item = AgentId> {
        self.active.iter()
    }

    /// Returns the agents with an open session that are not active, by node.
    pub(crate) fn pending_with_session(&self) -> impl Iterator<Item = &Arc<Agent>> {
        let connected = self.by_session.values().flat_map(IdSet::iter);
        connected.filter(|id| !self.active.contains(*id)).filter_map(|id| self.get(id))
    }

    /// Returns the ids of the agents with a [stopped collector](Agent::has_stopped_collector), in order.
    pub fn with_stopped_collector(&self) -> impl Iterator<Item = AgentId> {
        self.stopped_collectors.iter()
    }

    /// Returns the next agent to disconnect, because it lost its node and connected to no other. Also returns when this
    /// is due.
    pub(crate) fn first_missing(&self) -> Option<(Timestamp, AgentId)> {
        self.expected.get_min().copied()
    }

    /// Returns the agent with the oldest newest request, and the time of this request.
    pub(crate) fn oldest_poll(&self) -> Option<(Timestamp, AgentId)> {
        self.polling.get_min().copied()
    }

    /// Returns the agent that was registered last. The first call after its removal scans all agents.
    pub fn newest(&self) -> Option<&Arc<Agent>> {
        self.newest.of(self.iter()).and_then(|id| self.get(id))
    }

    /// Returns the agents that differ from those in `before`, in order of their ids.
    pub fn versions_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = BeforeAfter<&'a Arc<Agent>>> {
        self.by_id.versions_since(&before.by_id)
    }

    /// Starts to record which agents change.
    pub(crate) fn open_journal(&mut self) {
        self.by_id.open_journal();
    }

    /// Returns the agents that were written since [`Agents::open_journal`], in order of their ids.
    pub(crate) fn close_journal(&mut self) -> Vec<BeforeAfter<Arc<Agent>>> {
        self.by_id.close_journal()
    }

    /// Returns a copy whose writes are not recorded.
    pub(crate) fn without_journal(&self) -> Self {
        Self { by_id: self.by_id.without_journal(), ..self.clone() }
    }

    /// Takes the agents and indexes of a changed copy, and records the differences.
    pub(crate) fn replace(&mut self, mut other: Self) {
        self.by_id.replace(other.by_id, |agent| agent.id);
        other.by_id = std::mem::take(&mut self.by_id);
        other.regrouped = self.take_regrouped();
        // What the copy has recorded depends on whether this replica has restored it from a snapshot.
        other.grown_groups = other.by_group.keys().cloned().collect();
        *self = other;
    }

    /// Returns the counts over all agents.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Returns the counts by group set and reported bundle checksum.
    pub(crate) fn bundle_stats(&self) -> &BundleStats {
        &self.bundle_stats
    }

    /// Removes the stored bundle checksums of groups whose files changed.
    pub(crate) fn invalidate_checksums(&mut self, groups: &BTreeSet<GroupName>) {
        for group in groups.iter().filter(|group| self.by_group.contains_key(*group)) {
            self.bundle_stats.invalidate_checksums(group);
        }
    }

    pub(crate) fn insert(&mut self, mut agent: Agent) {
        let before = self.by_id.get(&agent.id).cloned();
        self.interner.share(&mut agent, before.as_deref());
        self.reindex(before.as_deref(), Some(&agent));
        self.by_id.insert(agent.id, Arc::new(agent));
    }

    /// Changes one agent and updates the indexes. Returns `false` if the agent is unknown.
    pub(crate) fn update(&mut self, id: AgentId, change: impl FnOnce(&mut Agent)) -> bool {
        let Some(before) = self.by_id.get(&id).cloned() else { return false };
        let mut agent = Agent::clone(&before);
        change(&mut agent);
        self.interner.share(&mut agent, Some(&before));
        self.reindex(Some(&before), Some(&agent));
        if agent.groups != before.groups {
            self.regrouped.push(id);
        }
        self.by_id.insert(id, Arc::new(agent));
        true
    }

    /// Returns the agents whose groups [`Agents::update`] has changed since the last call.
    pub(crate) fn take_regrouped(&mut self) -> Vec<AgentId> {
        std::mem::take(&mut self.regrouped)
    }

    /// Returns the groups for which [`Agents::seen_in_group`] may have gained an agent since the last call.
    pub(crate) fn take_grown_groups(&mut self) -> OrdSet<GroupName> {
        std::mem::take(&mut self.grown_groups)
    }

    pub(crate) fn remove(&mut self, id: AgentId) -> Option<Arc<Agent>> {
        let agent = self.by_id.remove(&id)?;
        self.reindex(Some(&agent), None);
        Some(agent)
    }

    /// Adds an agent of a snapshot without copying it. Its id and name must be free. [`Agents::finish_restore`] must follow
    /// the last one.
    pub(crate) fn restore(&mut self, agent: Shared<Agent>) {
        self.reindex_except_name(None, Some(&agent));
        self.restored.push((agent.id, agent.into()));
    }

    /// Adds the restored agents to the indexes of ids and names. That is faster for many agents at once.
    pub(crate) fn finish_restore(&mut self) {
        let restored = std::mem::take(&mut self.restored);
        if restored.len() > self.len() {
            let all = self.by_id.values().chain(restored.iter().map(|(_, agent)| agent));
            self.by_name = all.map(|agent| (&agent.name, agent.id)).collect();
        } else {
            restored.iter().for_each(|(id, agent)| self.by_name.insert(agent.name.clone(), *id));
        }
        self.by_id.insert_all(restored);
    }

    /// Replaces the interner by the one that knows the texts of the restored agents.
    pub(crate) fn set_interner(&mut self, interner: Interner) {
        self.interner = interner;
    }

    fn reindex(&mut self, before: Option<&Agent>, after: Option<&Agent>) {
        if before.map(|agent| &agent.name) != after.map(|agent| &agent.name) {
            before.into_iter().for_each(|agent| self.by_name.remove(&agent.name));
            after.into_iter().for_each(|agent| self.by_name.insert(agent.name.clone(), agent.id));
        }
        let is_seen = |agent: &&Agent| agent.status != Status::NeverConnected;
        if let Some(agent) = after.filter(is_seen) {
            let [_, joined] = Agent::changed_groups(before.filter(is_seen), Some(agent));
            for group in joined {
                if !self.grown_groups.contains(group) {
                    self.grown_groups.insert(group.clone());
                }
            }
        }
        self.reindex_except_name(before, after);
    }

    fn reindex_except_name(&mut self, before: Option<&Agent>, after: Option<&Agent>) {
        self.counters.replace(before, after);
        self.bundle_stats.replace(before, after);
        self.newest.replace(before, after);
        let id = after.or(before).map(|agent| agent.id).expect("an update has an old or a new agent");
        let (left, joined) = (before.and_then(Agent::previous_name), after.and_then(Agent::previous_name));
        if left != joined {
            left.map(|name| self.renamed.remove(&(name.clone(), id)));
            joined.map(|name| self.renamed.insert((name.clone(), id)));
        }
        if before.map(|agent| &agent.address) != after.map(|agent| &agent.address) {
            before.map(|agent| self.by_address.remove(&(agent.address.clone(), id)));
            after
                .filter(|agent| !agent.address.is_any())
                .map(|agent| self.by_address.insert((agent.address.clone(), id)));
        }
        let [left, joined] = Agent::changed_groups(before, after);
        for group in left {
            if leave(&mut self.by_group, group, id) {
                self.bundle_stats.forget_group(group);
            }
        }
        joined.into_iter().for_each(|group| join(&mut self.by_group, group, id));
        let (left, joined) = (before.and_then(Agent::session_node), after.and_then(Agent::session_node));
        if left != joined {
            left.iter().for_each(|node| _ = leave(&mut self.by_session, node, id));
            joined.iter().for_each(|node| join(&mut self.by_session, node, id));
        }
        match [before, after].map(|agent| agent.is_some_and(|agent| agent.status == Status::Active)) {
            [false, true] => self.active.insert(id),
            [true, false] => self.active.remove(id),
            _ => {}
        }
        match [before, after].map(|agent| agent.is_some_and(Agent::has_stopped_collector)) {
            [false, true] => self.stopped_collectors.insert(id),
            [true, false] => self.stopped_collectors.remove(id),
            _ => {}
        }
        let (was_expected, is_expected) = (before.and_then(Agent::return_by), after.and_then(Agent::return_by));
        if was_expected != is_expected {
            was_expected.iter().for_each(|until| _ = self.expected.remove(&(*until, id)));
            is_expected.iter().for_each(|until| _ = self.expected.insert((*until, id)));
        }
        let (earlier, newest) = (before.and_then(Agent::polled_at), after.and_then(Agent::polled_at));
        if earlier != newest {
            earlier.iter().for_each(|at| _ = self.polling.remove(&(*at, id)));
            newest.iter().for_each(|at| _ = self.polling.insert((*at, id)));
        }
    }
}

fn join<K: Ord + Clone>(index: &mut OrdMap<K, IdSet>, key: &K, id: AgentId) {
    match index.get_mut(key) {
        Some(ids) => ids.insert(id),
        None => index.entry(key.clone()).or_default().insert(id),
    }
}

/// Returns whether the agent was the last one with this key.
fn leave<K: Ord + Clone>(index: &mut OrdMap<K, IdSet>, key: &K, id: AgentId) -> bool {
    let Some(ids) = index.get_mut(key) else { return false };
    ids.remove(id);
    ids.is_empty() && index.remove(key).is_some()
}
