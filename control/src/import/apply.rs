//! Import of agents from a Wazuh manager, with their ids and keys.

mod new_agents;
mod staging;

use std::collections::{BTreeMap, BTreeSet};

use crate::agent::{Agent, Identity, PerAgent, RefusedAgent, Status};
use crate::base::{AgentId, AgentName, ClientKey, GroupName, Lookup, NodeId, Refusal, RegisteredAddress, Timestamp};
use crate::control::{ApplyContext, Control};
use crate::group::{GROUPS_LIMIT, Group};
use crate::import::{ImportAgents, ImportVerdict, ImportedAgent};
use crate::log::{Event, Outcome};

/// Ids, names and addresses that earlier agents of the same batch use.
#[derive(Default)]
struct Claimed<'a> {
    ids: BTreeSet<AgentId>,
    names: BTreeMap<&'a AgentName, AgentId>,
    addresses: BTreeMap<&'a RegisteredAddress, AgentId>,
}

impl<'a> Claimed<'a> {
    /// Adds an agent. `is_unique` tells whether no other agent may have its address.
    fn take(&mut self, agent: &'a ImportedAgent, is_unique: bool) -> Result<(), Refusal> {
        if self.ids.contains(&agent.id) {
            return Err(Refusal::IdTaken);
        }
        if let Some(other) = self.names.get(&agent.name) {
            return Err(Refusal::DuplicateName(*other));
        }
        if let Some(other) = self.addresses.get(&agent.address) {
            return Err(Refusal::DuplicateAddress(*other));
        }
        self.ids.insert(agent.id);
        self.names.insert(&agent.name, agent.id);
        if is_unique {
            self.addresses.insert(&agent.address, agent.id);
        }
        Ok(())
    }
}

impl Control {
    /// Applies an import that has no parts.
    pub(crate) fn import_batch(&mut self, import: &ImportAgents, context: &mut ApplyContext) -> Outcome {
        match self.check_group_quota(&import.groups, context) {
            Ok(()) => Outcome::Agents(self.import_agents(import, context)),
            Err(refusal) => Outcome::Refused(refusal),
        }
    }

    pub(crate) fn import_agents(&mut self, import: &ImportAgents, context: &mut ApplyContext) -> PerAgent {
        let mut result = PerAgent::default();
        let mut new = Vec::new();
        for (agent, verdict) in import.agents.iter().zip(self.preview_import(import)) {
            match verdict {
                ImportVerdict::New => new.push(agent),
                ImportVerdict::Known => {}
                ImportVerdict::Conflict(refusal) => result.refused.push(RefusedAgent { agent: agent.id, refusal }),
            }
        }
        result.refused.sort_unstable_by_key(|refused| refused.agent);
        if !result.refused.is_empty() && !import.skip_conflicts {
            return result;
        }
        self.keep_free(import);
        let created_by = self.share_owner(context);
        for name in &import.groups {
            if !self.groups.contains_key(name) {
                self.insert_group(Group::new(name.clone(), created_by, context.at()));
            }
        }
        self.add_agent_confs(import.groups.iter().cloned(), context);
        for agent in new {
            self.assign_id(agent.id);
            let record = self.imported_record(agent.clone(), context);
            self.agents.insert(record);
            context.events.push(Event::AgentEnrolled { agent: agent.id });
            result.done.push(agent.id);
        }
        result.done.sort_unstable();
        result
    }

    /// Returns the result that each agent of an import would have, in order, if it were applied to this state.
    pub fn preview_import(&self, import: &ImportAgents) -> Vec<ImportVerdict> {
        let groups = import.groups.iter().map(|group| (group, ())).collect();
        let mut taken = Claimed::default();
        let one = |agent| self.judge(agent, &groups, &mut taken);
        import.agents.iter().map(one).collect()
    }

    fn judge<'a>(
        &self,
        agent: &'a ImportedAgent,
        groups: &Lookup<&GroupName, ()>,
        taken: &mut Claimed<'a>,
    ) -> ImportVerdict {
        if self.agents.get(agent.id).is_some_and(|known| is_same(known, &agent.name, &agent.key, &agent.address)) {
            return ImportVerdict::Known;
        }
        let free = self
            .collides(agent.id, &agent.name, &agent.address)
            .and_then(|()| self.check_imported_groups(agent, groups));
        let is_unique = self.is_unique(&agent.address);
        free.and_then(|()| taken.take(agent, is_unique)).map_or_else(ImportVerdict::Conflict, |()| ImportVerdict::New)
    }

    /// Checks that no other agent has the id, name or address.
    fn collides(&self, id: AgentId, name: &AgentName, address: &RegisteredAddress) -> Result<(), Refusal> {
        self.check_id_is_free(id)?;
        if let Some(other) = self.agents.named(name) {
            return Err(Refusal::DuplicateName(other.id));
        }
        if self.is_unique(address)
            && let Some(other) = self.agents.at_address(address)
        {
            return Err(Refusal::DuplicateAddress(other.id));
        }
        if self.nodes.values().any(|node| node.name.as_str() == name.as_str()) {
            return Err(Refusal::NameOfNode);
        }
        Ok(())
    }

    fn check_imported_groups(&self, agent: &ImportedAgent, new: &Lookup<&GroupName, ()>) -> Result<(), Refusal> {
        if agent.groups.len() > GROUPS_LIMIT {
            return Err(Refusal::TooManyGroups);
        }
        let exists = |group: &GroupName| new.contains_key(group) || self.groups.contains_key(group);
        if agent.groups.iter().all(exists) { Ok(()) } else { Err(Refusal::UnknownGroup) }
    }

    /// Reserves the ids of the import, so that enrollment continues after them, and marks the ids of removed agents as
    /// used.
    fn keep_free(&mut self, import: &ImportAgents) {
        let ids = import.agents.iter().map(|agent| agent.id).chain(import.removed.iter().copied());
        self.advance_next_id(ids.fold(import.through, AgentId::max));
        for removed in &import.removed {
            self.free_ids.take(*removed);
        }
    }

    /// Returns the record of an imported agent, with its automatic groups.
    fn imported_record(&self, import: ImportedAgent, context: &ApplyContext) -> Agent {
        let owner = self.owner_before(&import);
        let mut agent = registered(import, owner, context);
        self.group_rules.follow(&mut agent, context.index, &context.work);
        agent
    }

    /// Returns the node of this cluster with the same name as the agent's last node.
    fn owner_before(&self, agent: &ImportedAgent) -> Option<NodeId> {
        let name = agent.past.as_ref()?.node.as_ref()?;
        self.nodes.values().find(|node| node.name == *name).map(|node| node.id)
    }
}

fn is_same(known: &Agent, name: &AgentName, key: &ClientKey, address: &RegisteredAddress) -> bool {
    known.name == *name && known.key == *key && known.address == *address
}

/// Returns the record of an imported agent.
///
/// An agent that has connected to the Wazuh manager is disconnected until it connects here. Its earlier session counts
/// as the first one, so its next session has epoch 2. An agent without a session has never connected.
fn registered(import: ImportedAgent, owner: Option<NodeId>, context: &ApplyContext) -> Agent {
    // The times are from another clock, so times after now are replaced by now.
    let at = |timestamp: Option<Timestamp>| timestamp.map_or(context.now, |timestamp| timestamp.min(context.now));
    let identity = Identity { id: import.id, name: import.name, key: import.key, address: import.address };
    let mut agent = Agent::registered(identity, &import.groups, at(import.registered_at), context.index);
    agent.info = import.info.into();
    if let Some(past) = &import.past {
        if agent.groups.is_empty() {
            agent.groups.make_mut().push(GroupName::default_group());
        }
        agent.epoch = agent.epoch.next();
        agent.owner = owner;
        agent.last_keepalive = past.last_keepalive.map(|timestamp| timestamp.min(context.now));
        agent.transition(context.index, at(past.disconnected_at), Status::Disconnected, past.status_code);
    }
    agent
}

#[cfg(test)]
mod tests;
