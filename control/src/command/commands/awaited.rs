//! Agents that rollouts wait for.

use std::sync::Arc;

use super::Commands;
use crate::base::{AgentId, CommandId};
use crate::command::{Offline, Stage};

impl Commands {
    /// Calls `decide` for the held deliveries of a command, in order of their turns, and returns its first result. If
    /// there is none for an agent, the agent is awaited.
    pub(crate) fn next_held<T>(&mut self, id: CommandId, decide: impl Fn(AgentId) -> Option<T>) -> Option<T> {
        let command = Arc::make_mut(self.by_id.get_mut(&id)?);
        while let Some(agent) = command.take_next_held() {
            let decision = decide(agent);
            if decision.is_some() {
                return decision;
            }
            self.awaited.insert((agent, id));
        }
        None
    }

    /// Makes the delivery that [`Commands::next_held`] has returned the next one again.
    pub(crate) fn put_back_held(&mut self, agent: AgentId, id: CommandId) {
        if let Some(command) = self.by_id.get_mut(&id) {
            Arc::make_mut(command).agent_connected(agent);
        }
    }

    pub(crate) fn wait_for(&mut self, agent: AgentId, command: CommandId) {
        self.awaited.insert((agent, command));
    }

    pub(crate) fn stop_waiting_for(&mut self, agent: AgentId, command: CommandId) {
        self.awaited.remove(&(agent, command));
    }

    /// Gives the agent its turn in all rollouts that wait for it. Returns their commands.
    pub(crate) fn end_waiting_for(&mut self, agent: AgentId) -> Vec<CommandId> {
        let all = (agent, CommandId::new(0))..=(agent, CommandId::new(u64::MAX));
        let mut waiting: Vec<_> = self.awaited.range(all).map(|(_, id)| *id).collect();
        waiting.retain(|id| {
            self.awaited.remove(&(agent, *id));
            let command = self.by_id.get_mut(id);
            command.map(|command| Arc::make_mut(command).agent_connected(agent)).is_some()
        });
        waiting
    }

    /// Finds the awaited agents after a restore. Snapshots do not contain them.
    pub(crate) fn find_awaited(&mut self, is_awaited: impl Fn(AgentId, Offline) -> bool) {
        for command in self.by_id.values() {
            let Some(offline) = command.head.rollout.map(|rollout| rollout.plan.offline) else { continue };
            let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
            let is_busy =
                |agent: AgentId| command.head.configuration().is_some() && self.configurations.contains_key(&agent);
            let away = held.map(|(agent, _)| *agent).filter(|agent| is_awaited(*agent, offline) || is_busy(*agent));
            self.awaited.extend(away.map(|agent| (agent, command.head.id)));
        }
    }
}
