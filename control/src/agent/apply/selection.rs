//! Resolves a selection to agents, and checks the author's permission for each of them (`docs/internals/wazuh-api.md`, section
//! 1.11).
//!
//! If the author listed the objects, each one without permission is refused, and the whole change if no object remains.
//! If the author selected them in another way, the change applies only to those with permission.

use crate::agent::{PerAgent, RefusedAgent};
use crate::base::{Action, AgentId, AgentSet, GroupName, Refusal};
use crate::control::{ApplyContext, Control};
use crate::group::RefusedGroup;
use crate::security::{Resource, Scope};

/// Selected agents, and refusals for the others.
pub(crate) type SelectedAgents = (Vec<AgentId>, Vec<RefusedAgent>);

impl Control {
    /// Returns the agents of a set for which the author has the permission, in order of ids and without duplicates.
    /// Also returns refusals for the listed agents without permission. Listed agents need not exist.
    pub(crate) fn select_agents(
        &self,
        set: &AgentSet,
        action: Action,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        let scope = context.permissions.scope(action);
        match set {
            AgentSet::All => {
                Ok((self.in_scope(self.agents.iter().map(|agent| agent.id).collect(), &scope, context)?, vec![]))
            }
            AgentSet::Among(ids) => Ok((self.in_scope(sorted(ids), &scope, context)?, vec![])),
            AgentSet::Only(ids) => self.allowed_of(sorted(ids), &scope, context),
        }
    }

    /// Returns those of the agents that are in the scope.
    pub(crate) fn in_scope(
        &self,
        mut agents: Vec<AgentId>,
        scope: &Scope,
        context: &ApplyContext,
    ) -> Result<Vec<AgentId>, Refusal> {
        if !scope.has_all_agents() {
            self.check_lookups(scope, agents.iter().copied(), context)?;
            agents.retain(|id| self.may(scope, *id));
        }
        Ok(agents)
    }

    /// Splits agents by whether they are in the scope.
    pub(crate) fn allowed_of(
        &self,
        agents: Vec<AgentId>,
        scope: &Scope,
        context: &ApplyContext,
    ) -> Result<SelectedAgents, Refusal> {
        if scope.has_all_agents() {
            return Ok((agents, Vec::new()));
        }
        self.check_lookups(scope, agents.iter().copied(), context)?;
        let refused = |agent, refusal| RefusedAgent { agent, refusal };
        part(agents, scope, |id| self.may(scope, *id), refused)
    }

    /// Checks whether the agent is in the scope. The agent need not exist.
    pub(crate) fn may(&self, scope: &Scope, id: AgentId) -> bool {
        let groups = self.agents.get(id).map_or(&[][..], |agent| &agent.groups[..]);
        scope.allows(Resource::Agent(id, groups))
    }
}

/// Returns the groups in the scope, and refusals for listed groups outside it. `None` stands for all groups.
pub(crate) fn select_groups(
    listed: Option<Vec<GroupName>>,
    all: impl FnOnce() -> Vec<GroupName>,
    scope: &Scope,
) -> Result<(Vec<GroupName>, Vec<RefusedGroup>), Refusal> {
    let may = |group: &GroupName| scope.allows(Resource::Group(group));
    let Some(listed) = listed else { return Ok((all().into_iter().filter(may).collect(), vec![])) };
    part(listed, scope, may, |group, refusal| RefusedGroup { group, refusal })
}

/// Splits objects by permission. Refuses the whole change if none remains.
fn part<T, R>(
    selected: Vec<T>,
    scope: &Scope,
    may: impl Fn(&T) -> bool,
    refused: impl Fn(T, Refusal) -> R,
) -> Result<(Vec<T>, Vec<R>), Refusal> {
    let (allowed, denied): (Vec<_>, Vec<_>) = selected.into_iter().partition(may);
    let refusal = Refusal::Denied(scope.action());
    if allowed.is_empty() && !denied.is_empty() {
        return Err(refusal);
    }
    Ok((allowed, denied.into_iter().map(|one| refused(one, refusal)).collect()))
}

/// Applies a change to each agent, and lists the refusals.
pub(crate) fn each_agent(
    (agents, refused): SelectedAgents,
    mut change: impl FnMut(AgentId) -> Result<(), Refusal>,
) -> PerAgent {
    let mut result = PerAgent { refused, ..PerAgent::default() };
    for agent in agents {
        match change(agent) {
            Ok(()) => result.done.push(agent),
            Err(refusal) => result.refused.push(RefusedAgent { agent, refusal }),
        }
    }
    result.refused.sort_unstable_by_key(|refused| refused.agent);
    result
}

/// Returns the ids in order, without duplicates.
pub(crate) fn sorted(ids: &[AgentId]) -> Vec<AgentId> {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids.dedup();
    ids
}
