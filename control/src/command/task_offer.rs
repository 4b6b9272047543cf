//! Commands for agents without a connection.

use crate::base::{AgentId, CommandId, Epoch};
use crate::command::{CommandKind, Send};

/// A command that nodes offer to an agent without a connection, in each response to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskOffer {
    /// The agent.
    pub agent: AgentId,
    /// Epoch of its session.
    pub epoch: Epoch,
    /// The command. Others may share its offer, see
    /// [`DeliveryQueueItem::commands`](crate::DeliveryQueueItem::commands).
    pub command: CommandId,
    /// Kind of the command.
    pub kind: CommandKind,
    /// Number of the attempt, counted from 1.
    pub attempt: u32,
    /// Whether the log permits the offer.
    pub is_permitted: bool,
}

impl TaskOffer {
    /// Returns the request for the permit, for [`Change::MarkSent`](crate::Change::MarkSent).
    pub fn request(&self) -> Send {
        let Self { agent, epoch, command, attempt, .. } = *self;
        Send { agent, epoch, command, attempt: Some(attempt), heard: None, probe: None }
    }
}
