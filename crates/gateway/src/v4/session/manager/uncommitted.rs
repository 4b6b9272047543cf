//! What the session manager knows of its agents while it cannot commit their sessions.

use std::sync::Arc;

use muster_control::{AgentId, AgentInfo, UncommittedSessions};

use super::SessionManager;

impl SessionManager {
    /// Records whether this node is in contact with a leader.
    pub(crate) fn note_leader(&mut self, has_leader: bool) {
        self.has_leader = has_leader;
    }

    /// Stores the info of an agent until the log has its session.
    pub(super) fn note_uncommitted_info(&mut self, agent: AgentId, info: &AgentInfo) {
        let connection = self.agents.get_mut(&agent).and_then(|local| local.connection.as_mut());
        if let Some(connection) = connection.filter(|connection| connection.epoch.is_none()) {
            connection.uncommitted_info = Some(Arc::new(info.clone()));
        }
    }

    /// Returns the active agents that have no session yet. While there is a leader, a session follows within moments, so only
    /// agents that `previous` already lists are returned.
    pub(crate) fn uncommitted_sessions(&self, previous: &UncommittedSessions) -> UncommittedSessions {
        let uncommitted = |agent: &AgentId| {
            let connection = self.agents.get(agent)?.connection.as_ref()?;
            let is_uncommitted = connection.announced && connection.epoch.is_none();
            is_uncommitted.then(|| (*agent, connection.uncommitted_info.clone().unwrap_or_default()))
        };
        if self.has_leader {
            previous.keys().filter_map(uncommitted).collect()
        } else {
            self.agents.keys().filter_map(uncommitted).collect()
        }
    }
}
