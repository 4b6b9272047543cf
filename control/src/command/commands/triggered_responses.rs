//! Active responses that rules triggered. They have limits of their own, so that a flood of them does not remove the
//! commands of users.

use super::Commands;
use crate::base::{AgentId, CommandId, Refusal};
use crate::command::TriggeredResponse;
use crate::command::stats::CommandStats;

/// Number of these commands above which the oldest finished ones are removed.
const REMEMBERED_RESPONSES: usize = 5_000;

/// Number of their deliveries above which the oldest finished commands are removed.
const REMEMBERED_DELIVERIES: usize = 200_000;

/// Largest number of deliveries of unfinished triggered responses. One that would exceed it is refused.
const DELIVERIES_LIMIT: usize = 500_000;

/// Largest number of bytes in the messages of unfinished triggered responses.
const MESSAGE_BYTES_LIMIT: usize = 64 << 20;

impl Commands {
    /// Returns the counts over the triggered responses.
    pub(crate) fn of_responses(&self) -> &CommandStats {
        &self.response_stats
    }

    /// Removes the oldest finished triggered responses until one with `coming` deliveries fits into the limits.
    ///
    /// # Errors
    ///
    /// If unfinished ones have too many deliveries, or too large messages.
    pub(crate) fn free_capacity_for_response(
        &mut self,
        response: &TriggeredResponse,
        coming: usize,
    ) -> Result<(), Refusal> {
        let bytes = self.response_stats.message_bytes() + response.message_bytes();
        if self.response_stats.unsettled() + coming > DELIVERIES_LIMIT || bytes > MESSAGE_BYTES_LIMIT {
            return Err(Refusal::TooManyDeliveries);
        }
        self.free_finished_responses(coming);
        Ok(())
    }

    /// Removes the oldest finished responses until one with `coming` deliveries fits into the limits.
    pub(crate) fn free_finished_responses(&mut self, coming: usize) {
        while self.response_stats.deliveries() + coming > REMEMBERED_DELIVERIES
            || self.response_stats.commands() >= REMEMBERED_RESPONSES
        {
            if !self.remove_finished(self.response_stats.oldest_finished()) {
                break;
            }
        }
    }

    /// Checks whether the deliveries of a command do not wait in queues.
    pub(crate) fn is_sent_directly(&self, command: CommandId) -> bool {
        self.get(command).is_some_and(|command| command.head.is_sent_directly())
    }

    /// Returns the commands that have an open delivery to this agent outside its queue, the oldest first.
    pub(crate) fn open_responses(&self, agent: AgentId) -> impl Iterator<Item = CommandId> {
        let all = (agent, CommandId::new(0))..=(agent, CommandId::new(u64::MAX));
        self.responses.range(all).map(|(_, command)| *command)
    }

    /// Counts deliveries of an issuer that do not exist.
    #[cfg(test)]
    pub(crate) fn pretend_responses(&mut self, issuer: &str, deliveries: usize) {
        self.response_stats.pretend_for(issuer, deliveries);
    }
}
