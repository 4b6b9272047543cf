//! Deliveries of staged versions that are in flight. They do not wait in queues, and an agent has at most one.

use super::Commands;
use crate::base::{AgentId, CommandId, Timer};

impl Commands {
    /// Returns the command whose staged version the agent has to confirm.
    pub(crate) fn open_configuration(&self, agent: AgentId) -> Option<CommandId> {
        self.configurations.get(&agent).map(|(command, _)| *command)
    }

    /// Updates the index and the timer after a change of a delivery.
    pub(super) fn track_configuration(&mut self, agent: AgentId, id: CommandId) {
        if self.open_configuration(agent) == Some(id)
            && let Some((_, timeout)) = self.configurations.remove(&agent)
        {
            self.timers.clear(timeout, Timer::Configuration(agent));
        }
        let command = self.by_id.get(&id);
        let timeout = command.and_then(|it| it.head.configuration.as_ref()?.timeout_of(it.deliveries.get(&agent)?));
        if let Some(timeout) = timeout {
            self.configurations.insert(agent, (id, timeout));
            self.timers.set(timeout, Timer::Configuration(agent));
        }
    }
}
