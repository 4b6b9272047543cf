//! Counts over all commands, so that a new command needs no scan.

use imbl::{OrdMap, OrdSet};

use crate::base::{CommandId, UserName};
use crate::command::Command;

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
    /// Bytes of the messages in each unfinished command.
    messages: OrdMap<CommandId, usize>,
    /// Sum of `messages`.
    message_bytes: usize,
}

/// Counts over the commands of one issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct IssuerStats {
    commands: usize,
    deliveries: usize,
    settled: usize,
    finished: OrdSet<CommandId>,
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
        if head.rollout.is_some() {
            self.rollouts.insert(head.id, head.issuer.clone());
        }
        let bytes = head.triggered.as_ref().map_or(0, |response| response.message_bytes());
        if bytes > 0 {
            self.messages.insert(head.id, bytes);
            self.message_bytes += bytes;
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
            self.rollouts.remove(&command.head.id);
            self.message_bytes -= self.messages.remove(&command.head.id).unwrap_or_default();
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

    /// Returns the number of unfinished rollouts: all, and those of this issuer.
    pub(crate) fn rollouts(&self, issuer: Option<&UserName>) -> (usize, usize) {
        let own = self.rollouts.values().filter(|by| by.as_ref() == issuer).count();
        (self.rollouts.len(), own)
    }

    /// Counts deliveries that do not exist.
    #[cfg(test)]
    pub(crate) fn pretend(&mut self, deliveries: usize) {
        self.deliveries += deliveries;
    }
}
