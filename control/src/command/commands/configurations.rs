//! Deliveries of staged versions that are in flight. They do not wait in queues, and an agent has at most one.

use std::sync::Arc;

use super::Commands;
use crate::base::{AgentId, AppliedAt, CommandId, Timer};
use crate::command::{Delivery, Stage};

impl Commands {
    /// Returns the command whose staged version the agent has to confirm.
    pub(crate) fn open_configuration(&self, agent: AgentId) -> Option<CommandId> {
        self.configurations.get(&agent).map(|(command, _)| *command)
    }

    /// Adds held deliveries for new members to the command of a staged version. There must be at least one.
    pub(crate) fn hold_for(&mut self, id: CommandId, agents: &[AgentId], at: AppliedAt) {
        let Some(command) = self.by_id.get_mut(&id).map(Arc::make_mut) else { return };
        self.stats.extend(command, agents.len());
        command.deliveries.add(agents, &Delivery::held(at.now, at.index));
        command.head.revision = at.index;
        for agent in agents {
            command.counts[Stage::Held.index()] += 1;
            if Some(*agent) <= command.cursor.looked_at {
                command.agent_connected(*agent);
            }
        }
    }

    /// Updates the index and the timer after a change of a delivery.
    pub(super) fn track_configuration(&mut self, agent: AgentId, id: CommandId) {
        if self.open_configuration(agent) == Some(id)
            && let Some((_, timeout)) = self.configurations.remove(&agent)
        {
            self.timers.clear(timeout, Timer::Configuration(agent));
        }
        let command = self.by_id.get(&id);
        let timeout = command.and_then(|it| it.head.configuration()?.timeout_of(it.deliveries.get(&agent)?));
        if let Some(timeout) = timeout {
            self.configurations.insert(agent, (id, timeout));
            self.timers.set(timeout, Timer::Configuration(agent));
        }
    }
}
