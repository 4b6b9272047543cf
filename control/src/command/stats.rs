//! Counts over all commands, so that a new command needs no scan.

use imbl::{OrdMap, OrdSet};

use crate::base::{AgentId, CommandId, Shared, UserName};
use crate::command::{Command, TriggeredResponse};

/// Counts over some of the stored commands. They are derived and not part of snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CommandStats {
    commands: usize,
    /// Number of deliveries of all commands.
    deliveries: usize,
    /// Number of deliveries of finished commands.
    settled: usize,
    finished: OrdSet<CommandId>,
    /// The same counts for each issuer that has commands.
    by_issuer: OrdMap<Option<UserName>, IssuerStats>,
    /// Issuers of unfinished rollouts.
    rollouts: OrdMap<CommandId, Option<UserName>>,
    /// Messages of each unfinished command.
    messages: OrdMap<CommandId, Shared<TriggeredResponse>>,
    /// Size of `messages`.
    message_bytes: usize,
    /// The part of `message_bytes` that is addressed to one agent, for each such agent.
    bytes_by_agent: OrdMap<AgentId, usize>,
    /// Size of the active responses of unfinished commands, without triggered ones.
    response_bytes: usize,
}

/// Counts over the commands of one issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct IssuerStats {
    commands: usize,
    deliveries: usize,
    settled: usize,
    finished: OrdSet<CommandId>,
    response_bytes: usize,
}

impl CommandStats {
    /// Counts a new command.
    pub(crate) fn add(&mut self, command: &Command) {
        let head = &command.head;
        self.commands += 1;
        self.deliveries += command.deliveries.len();
        let own = self.by_issuer.entry(head.issuer.clone()).or_default();
        own.commands += 1;
        own.deliveries += command.deliveries.len();
        own.response_bytes += head.response_bytes().unwrap_or(0);
        self.response_bytes += head.response_bytes().unwrap_or(0);
        if head.rollout.is_some() {
            self.rollouts.insert(head.id, head.issuer.clone());
        }
        if let Some(response) = head.triggered() {
            self.messages.insert(head.id, response.clone());
            self.message_bytes += response.message_bytes();
            for (agent, bytes) in response.addressed_bytes() {
                *self.bytes_by_agent.entry(agent).or_default() += bytes;
            }
        }
        self.update(command);
    }

    /// Updates the counts if the command has finished.
    pub(crate) fn update(&mut self, command: &Command) {
        if command.is_finished() && self.finished.insert(command.head.id).is_none() {
            self.settled += command.deliveries.len();
            let own = self.by_issuer.entry(command.head.issuer.clone()).or_default();
            own.settled += command.deliveries.len();
            own.finished.insert(command.head.id);
            own.response_bytes -= command.head.response_bytes().unwrap_or(0);
            self.response_bytes -= command.head.response_bytes().unwrap_or(0);
            self.rollouts.remove(&command.head.id);
            self.remove_messages(command.head.id);
        }
    }

    /// Counts open deliveries that a command is about to gain. A finished command is then open again.
    pub(crate) fn extend(&mut self, command: &Command, added: usize) {
        let head = &command.head;
        let own = self.by_issuer.entry(head.issuer.clone()).or_default();
        self.deliveries += added;
        own.deliveries += added;
        if self.finished.remove(&head.id).is_some() {
            self.settled -= command.deliveries.len();
            own.settled -= command.deliveries.len();
            own.finished.remove(&head.id);
            self.rollouts.insert(head.id, head.issuer.clone());
        }
    }

    fn remove_messages(&mut self, id: CommandId) {
        let Some(response) = self.messages.remove(&id) else { return };
        self.message_bytes -= response.message_bytes();
        for (agent, bytes) in response.addressed_bytes() {
            match self.message_bytes_for(agent) - bytes {
                0 => self.bytes_by_agent.remove(&agent),
                rest => self.bytes_by_agent.insert(agent, rest),
            };
        }
    }

    /// Removes a finished command from the counts.
    pub(crate) fn remove(&mut self, command: &Command) {
        if self.finished.remove(&command.head.id).is_some() {
            self.commands -= 1;
            self.deliveries -= command.deliveries.len();
            self.settled -= command.deliveries.len();
            let own = self.by_issuer.entry(command.head.issuer.clone()).or_default();
            own.finished.remove(&command.head.id);
            own.commands -= 1;
            own.deliveries -= command.deliveries.len();
            own.settled -= command.deliveries.len();
            if own.commands == 0 {
                self.by_issuer.remove(&command.head.issuer);
            }
        }
    }

    /// Returns the oldest finished command.
    pub(crate) fn oldest_finished(&self) -> Option<CommandId> {
        self.finished.get_min().copied()
    }

    /// Returns the oldest finished command of the issuer with most finished commands.
    pub(crate) fn oldest_of_most_commands(&self) -> Option<CommandId> {
        self.oldest_of_largest(|own| own.finished.len())
    }

    /// Returns the oldest finished command of the issuer whose finished commands have most deliveries.
    pub(crate) fn oldest_of_most_deliveries(&self) -> Option<CommandId> {
        self.oldest_of_largest(|own| own.settled)
    }

    fn oldest_of_largest(&self, size: impl Fn(&IssuerStats) -> usize) -> Option<CommandId> {
        let issuers = self.by_issuer.values().filter(|own| !own.finished.is_empty());
        issuers.max_by_key(|own| size(own))?.finished.get_min().copied()
    }

    /// Returns the number of deliveries of the unfinished commands of an issuer.
    pub(crate) fn unsettled_of(&self, issuer: Option<&UserName>) -> usize {
        self.by_issuer.get(&issuer.cloned()).map_or(0, |own| own.deliveries - own.settled)
    }

    /// Returns the size of the active responses of unfinished commands: all, and those of this issuer.
    pub(crate) fn response_bytes(&self, issuer: Option<&UserName>) -> (usize, usize) {
        (self.response_bytes, self.by_issuer.get(&issuer.cloned()).map_or(0, |own| own.response_bytes))
    }

    /// Returns the number of commands.
    pub(crate) fn commands(&self) -> usize {
        self.commands
    }

    /// Returns the number of deliveries of all commands.
    pub(crate) fn deliveries(&self) -> usize {
        self.deliveries
    }

    /// Returns the number of deliveries of unfinished commands.
    pub(crate) fn unsettled(&self) -> usize {
        self.deliveries - self.settled
    }

    /// Returns the number of bytes in the messages of unfinished commands.
    pub(crate) fn message_bytes(&self) -> usize {
        self.message_bytes
    }

    /// Returns the part of [`CommandStats::message_bytes`] that is only for this agent.
    pub(crate) fn message_bytes_for(&self, agent: AgentId) -> usize {
        self.bytes_by_agent.get(&agent).copied().unwrap_or(0)
    }

    /// Returns the unfinished rollouts, in order of their ids.
    pub(crate) fn rollout_ids(&self) -> impl Iterator<Item = CommandId> {
        self.rollouts.keys().copied()
    }

    /// Returns the number of unfinished rollouts.
    pub(crate) fn all_rollouts(&self) -> usize {
        self.rollouts.len()
    }

    /// Returns the number of unfinished rollouts: all, and those of this issuer.
    pub(crate) fn rollouts(&self, issuer: Option<&UserName>) -> (usize, usize) {
        let own = self.rollouts.values().filter(|by| by.as_ref() == issuer).count();
        (self.rollouts.len(), own)
    }

    /// Adds `deliveries` to the counts without storing them, so that a test can reach the limits.
    #[cfg(test)]
    pub(crate) fn pretend(&mut self, deliveries: usize) {
        self.deliveries += deliveries;
    }

    /// Like [`CommandStats::pretend`], for one issuer.
    #[cfg(test)]
    pub(crate) fn pretend_for(&mut self, issuer: &str, deliveries: usize) {
        self.pretend(deliveries);
        self.by_issuer.entry(issuer.parse().ok()).or_default().deliveries += deliveries;
    }
}
