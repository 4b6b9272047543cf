//! Agents that enrolled or were removed after a backup. A restored cluster must never give their ids to other agents.

use std::collections::BTreeSet;

use crate::agent::{Agent, AgentInfo, Identity};
use crate::base::{AgentId, AgentName, ClientKey, FeatureLevel, GroupName, RegisteredAddress};
use crate::control::Control;
use crate::log::{EndCause, Outcome};

/// An agent in the `client.keys` of a manager.
#[derive(Clone, Debug)]
pub struct KnownAgent {
    /// Its id.
    pub id: AgentId,
    /// Its name.
    pub name: AgentName,
    /// Its key.
    pub key: ClientKey,
    /// Address from which it may connect.
    pub address: RegisteredAddress,
    /// Its groups in the manager's `global.db`, in their order.
    pub groups: Vec<GroupName>,
    /// Its agent info in `global.db`, which the rules of groups read.
    pub info: AgentInfo,
}

/// The agents that a manager has and a backup lacks, or has with another key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LaterAgents {
    /// Those that were added to the state.
    pub recovered: Vec<AgentId>,
    /// Those that got the manager's key instead of the key in the backup.
    pub rekeyed: Vec<AgentId>,
    /// Those that were left out, because another agent has their id, name or address, or because they were removed.
    pub conflicting: Vec<AgentId>,
    /// Groups of recovered agents that the backup lacks. They were created without their files: see
    /// [`Control::has_lost_files`].
    pub new_groups: Vec<GroupName>,
}

impl Control {
    /// Adds the agents whose ids this state has never assigned, with their groups. Like [`Control::into_new_cluster`], this
    /// prepares a seed state, and is not an entry.
    ///
    /// A machine that has enrolled again replaces its earlier registration, unless `known` still has that one too. If
    /// it has kept its id and name, it gets the key in `known`.
    pub fn recover_agents(&mut self, known: Vec<KnownAgent>) -> LaterAgents {
        let present: BTreeSet<AgentId> = known.iter().map(|agent| agent.id).collect();
        let mut later = LaterAgents::default();
        for KnownAgent { id, name, key, address, mut groups, info } in known {
            if self.agents.get(id).is_some_and(|agent| agent.has_name(name.as_str()) && is_new_key(agent, &key)) {
                self.recover_key(id, key, address);
                later.rekeyed.push(id);
                continue;
            }
            if self.check_id_is_free(id).is_err() {
                // A rename keeps the key, and a new key keeps the name.
                let is_another =
                    self.agents.get(id).is_some_and(|agent| !agent.has_name(name.as_str()) && agent.key != key);
                // A removed agent may have got its id back, but the manager's file may also be outdated.
                let was_removed = self.removed_agents.name_of(id) == Some(&name);
                later.conflicting.extend((is_another || was_removed).then_some(id));
                continue;
            }
            let by_address = self.agents.at_address(&address).filter(|_| self.is_unique(&address));
            let earlier: Vec<AgentId> =
                self.agents.named(&name).into_iter().chain(by_address).map(|it| it.id).collect();
            if earlier.iter().any(|other| *other > id || present.contains(other)) {
                self.advance_next_id(id);
                later.conflicting.push(id);
                continue;
            }
            let mut context = self.dry_run_context();
            earlier.into_iter().for_each(|other| self.remove_agent(other, EndCause::AgentRemoved, &mut context));
            self.assign_id(id);
            for group in &groups {
                if self.create_group(group, &context) == Outcome::Done {
                    self.mark_lost_files(group);
                    later.new_groups.push(group.clone());
                }
            }
            let identity = Identity { id, name, key, address };
            let registered =
                |groups: &[GroupName]| Agent::registered(identity.clone(), groups, context.now, context.index);
            // The manager does not know which groups came from a rule. They are those that the rules would add again.
            let as_reported = Agent { info: info.into(), ..registered(&[]) };
            let automatic = Vec::from_iter(self.group_rules.groups_for(&as_reported));
            groups.retain(|group| self.groups.contains_key(group) && !automatic.contains(&group));
            let mut agent = registered(&groups);
            // Nor does the manager know whether the agent enrolled with a password.
            if self.level >= FeatureLevel::V0_8 {
                agent.mark_anonymous();
            }
            self.group_rules.follow(&mut agent, context.index, &context.work);
            self.agents.insert(agent);
            later.recovered.push(id);
        }
        later
    }

    /// Removes agents from a seed state, because they were removed after the backup.
    pub fn repeat_removals(&mut self, agents: &[AgentId]) {
        let mut context = self.dry_run_context();
        agents.iter().for_each(|agent| self.remove_agent(*agent, EndCause::AgentRemoved, &mut context));
    }

    /// Gives an agent the key of a later enrollment, and its address unless another agent has it. The former installation
    /// loses all that would let it enroll as this agent.
    fn recover_key(&mut self, id: AgentId, key: ClientKey, address: RegisteredAddress) {
        let is_taken = self.is_unique(&address) && self.agents.at_address(&address).is_some();
        let index = self.index;
        self.agents.update(id, |agent| {
            (agent.key, agent.revision) = (key, index);
            if !is_taken {
                agent.address = address;
            }
            (agent.counter, agent.secrets, agent.key_conflict) = (None, None, None);
            agent.change_enrollment(|state| {
                (state.approved_until, state.approved_from, state.previous_key) = (None, None, None);
            });
        });
    }

    /// Makes the seed state skip `gap` ids after `highest` and after its own agents. An import can still use them.
    /// Returns the id of the next agent, or `None` if there are too few ids for the gap. Nothing has changed then.
    pub fn skip_agent_ids(&mut self, highest: AgentId, gap: u32) -> Option<AgentId> {
        let last = AgentId::new(self.last_agent.max(highest).get().checked_add(gap)?);
        (last < AgentId::LAST).then(|| self.advance_next_id(last))?;
        self.next_id()
    }
}

/// Checks whether a key is neither the agent's key nor the one that it has just replaced.
fn is_new_key(agent: &Agent, key: &ClientKey) -> bool {
    agent.key != *key && agent.previous_key().is_none_or(|previous| previous.key != *key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AgentSet, Millis};
    use crate::enrollment::{ApproveEnrollment, EnrollAgent, EnrollAgents};
    use crate::log::Change;
    use crate::testing::{Script, enrollment};

    fn line_of(agent: &Agent) -> Vec<KnownAgent> {
        let (name, key, address) = (agent.name.clone(), agent.key.clone(), agent.address.clone());
        vec![KnownAgent { id: agent.id, name, key, address, groups: Vec::new(), info: AgentInfo::default() }]
    }

    #[test]
    fn restore_keeps_the_key_of_a_reinstalled_machine() {
        let mut script = Script::new();
        let id = script.enroll();
        let (agents, valid_for) = (AgentSet::Only(vec![id]), Millis::from_secs(3_600));
        script.apply(Change::ApproveEnrollment(ApproveEnrollment { agents, valid_for, from: None }));
        let (mut backup, old) = (script.control.clone(), script.agent(id));
        let (key, address) = ("new-key".parse().unwrap(), "10.0.0.5".parse().unwrap());
        let enrollments = vec![EnrollAgent { key, address, ..enrollment(old.name.as_str()) }];
        script.apply(Change::EnrollAgents(EnrollAgents { enrollments }));
        let new = script.agent(id);

        assert_eq!(backup.recover_agents(line_of(&new)).rekeyed, [id]);
        let restored = backup.agents().get(id).unwrap();
        assert_eq!((&restored.key, &restored.address, restored.approved_until()), (&new.key, &new.address, None));

        assert_eq!(script.control.recover_agents(line_of(&old)), LaterAgents::default(), "the file is behind");
        assert_eq!(script.agent(id), new);
    }
}
