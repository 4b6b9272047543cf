//! The agents that the cluster would have if a staged import were committed.

use std::sync::Arc;

use crate::agent::{Agent, Agents, Interner};
use crate::base::{AgentId, AgentName, Refusal, Shared};

/// The registered agents together with the new agents of one import, with all indexes.
///
/// Each part adds its agents, and repeats the changes of the registered agents since the part before. The commit repeats
/// the last changes and takes the result. So its work depends on neither the size of the import nor that of the cluster.
///
/// A draft is derived from the staged parts, and is in no snapshot. Replicas can differ in which agents are set aside,
/// so no outcome may depend on that.
#[derive(Clone, Debug)]
pub(crate) struct Draft {
    /// Version of the registered agents that `merged` contains.
    base: Agents,
    /// `base` and the new agents, except those in `aside`.
    merged: Agents,
    /// New agents that have or had the id, name or address of a registered one.
    aside: Agents,
}

impl Draft {
    /// Returns a draft without new agents.
    pub(crate) fn new(registered: &Agents) -> Self {
        Self { base: registered.without_journal(), merged: registered.without_journal(), aside: Agents::default() }
    }

    /// Adds a new agent, and returns its record.
    ///
    /// # Errors
    /// If another new agent has its id, name or single address.
    pub(crate) fn add(&mut self, agent: Agent) -> Result<Shared<Agent>, Refusal> {
        let mut is_in_conflict = false;
        let others = rivals(&self.merged, &agent).into_iter().zip(rivals(&self.aside, &agent));
        for ((merged, aside), refusal) in others.zip(DUPLICATES) {
            if let Some(other) = merged.filter(|id| self.base.get(*id).is_none()).or(aside) {
                return Err(refusal(other));
            }
            is_in_conflict |= merged.is_some();
        }
        let (id, agents) = (agent.id, if is_in_conflict { &mut self.aside } else { &mut self.merged });
        agents.insert(agent);
        Ok(Arc::clone(agents.get(id).expect("the agent was inserted")).into())
    }

    /// Adds a new agent of a snapshot. An earlier draft has compared it with the other new ones.
    /// [`Draft::finish_restore`] must follow the last one.
    pub(crate) fn restore(&mut self, agent: Shared<Agent>) {
        let is_in_conflict = rivals(&self.base, &agent).iter().any(Option::is_some);
        let agents = if is_in_conflict { &mut self.aside } else { &mut self.merged };
        agents.restore(agent);
    }

    /// Completes the indexes. The interner knows the texts of the restored agents.
    pub(crate) fn finish_restore(&mut self, interner: &Interner) {
        for agents in [&mut self.merged, &mut self.aside] {
            agents.finish_restore();
            agents.set_interner(interner.clone());
        }
    }

    /// Removes a new agent.
    pub(crate) fn remove(&mut self, id: AgentId) {
        if self.aside.remove(id).is_none() {
            self.merged.remove(id);
        }
    }

    /// Returns the draft for the present version of the registered agents. It is `None` if more of them have changed than
    /// there are new agents: then a new draft costs less.
    pub(crate) fn following(&self, registered: &Agents) -> Option<Self> {
        let new = self.merged.len() - self.base.len() + self.aside.len();
        let changes: Vec<_> = registered.versions_since(&self.base).take(new + 1).collect();
        if changes.len() > new {
            return None;
        }
        let mut next = self.clone();
        for agent in changes.iter().filter_map(|change| change.after) {
            rivals(&next.merged, agent).into_iter().flatten().for_each(|id| next.set_aside(id));
        }
        // All names become free first, because a name may have passed to an agent with a lower id.
        for change in &changes {
            if let Some(before) = change.before
                && change.after.is_none_or(|after| after.name != before.name)
            {
                next.merged.remove(before.id);
            }
        }
        changes.iter().filter_map(|change| change.after).for_each(|agent| next.merged.insert(Agent::clone(agent)));
        next.base = registered.without_journal();
        Some(next)
    }

    /// Sets the new agent with this name aside, if there is one.
    pub(crate) fn set_aside_named(&mut self, name: &AgentName) {
        if let Some(id) = self.merged.named(name).map(|agent| agent.id) {
            self.set_aside(id);
        }
    }

    /// Returns whether a new agent is set aside. Other new agents have no conflict with a registered one.
    pub(crate) fn is_aside(&self, id: AgentId) -> bool {
        self.aside.get(id).is_some()
    }

    /// Takes a new agent back if it is set aside. The caller has checked that it has no conflict.
    pub(crate) fn admit(&mut self, id: AgentId) {
        if let Some(agent) = self.aside.remove(id) {
            self.merged.insert(Agent::clone(&agent));
        }
    }

    /// Returns the registered agents, and the new ones that are not set aside.
    pub(crate) fn into_agents(mut self) -> Agents {
        // Changes of group files have not reached the draft.
        let groups = self.merged.group_lens().map(|(group, _)| group.clone()).collect();
        self.merged.invalidate_checksums(&groups);
        self.merged
    }

    fn set_aside(&mut self, id: AgentId) {
        if self.base.get(id).is_none()
            && let Some(agent) = self.merged.remove(id)
        {
            self.aside.insert(Agent::clone(&agent));
        }
    }
}

/// Refusal for each result of [`rivals`].
const DUPLICATES: [fn(AgentId) -> Refusal; 3] =
    [|_| Refusal::IdTaken, Refusal::DuplicateName, Refusal::DuplicateAddress];

/// Returns those of the agents that have the id, the name and the single address of this one.
fn rivals(agents: &Agents, agent: &Agent) -> [Option<AgentId>; 3] {
    let at_address = agent.address.is_single().then(|| agents.at_address(&agent.address)).flatten();
    [agents.get(agent.id), agents.named(&agent.name), at_address].map(|other| other.map(|other| other.id))
}
