//! Agents that this node refuses, so that they connect to another node.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use muster_control::AgentId;

/// Number of startups that the node still refuses, by agent.
#[derive(Default)]
pub(crate) struct RefusedAgents(Mutex<HashMap<AgentId, u32>>);

impl RefusedAgents {
    /// Refuses the next startups of an agent.
    pub(super) fn refuse(&self, agent: AgentId, startups: u32) {
        self.startups().insert(agent, startups);
    }

    /// Accepts an agent again.
    pub(super) fn accept(&self, agent: AgentId) {
        self.startups().remove(&agent);
    }

    /// Returns whether the node refuses this startup of an agent.
    pub(crate) fn refuses(&self, agent: AgentId) -> bool {
        let mut startups = self.startups();
        let Some(left) = startups.get_mut(&agent) else { return false };
        let is_refused = *left > 0;
        *left = left.saturating_sub(1);
        is_refused
    }

    fn startups(&self) -> MutexGuard<'_, HashMap<AgentId, u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_without_another_node_is_accepted_again() {
        let (refused, agent) = (RefusedAgents::default(), AgentId::new(7));
        refused.refuse(agent, 2);
        assert_eq!([(); 4].map(|()| refused.refuses(agent)), [true, true, false, false]);
        refused.refuse(agent, 2);
        refused.accept(agent);
        assert!(!refused.refuses(agent) && !refused.refuses(AgentId::new(8)));
    }
}
