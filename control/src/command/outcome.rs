//! Results of issuing a command.

use minicbor::{Decode, Encode};

use crate::agent::RefusedAgent;
use crate::base::{AgentId, CommandId};

/// Result of a new command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Issued {
    /// Id of the command.
    #[n(0)]
    pub command: CommandId,
    /// Agents that the command is for, in order of their ids.
    #[n(1)]
    pub targets: Vec<AgentId>,
    /// Agents that the request named, but that the command is not for. In order of their ids.
    #[n(2)]
    pub refused: Vec<RefusedAgent>,
    /// Task number of the first delivery, if the command is an upgrade. The numbers of the others follow.
    #[n(3)]
    pub first_task: Option<u64>,
}

/// Result of a new command with an idempotency key. It does not list the agents, because it is stored for a long time.
/// The deliveries list them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IssuedUnderKey {
    /// Id of the command.
    #[n(0)]
    pub command: CommandId,
    /// Number of agents that the command is for.
    #[n(1)]
    pub targets: u32,
    /// Agents that the request named, but that the command is not for. In order of their ids.
    #[n(2)]
    pub refused: Vec<RefusedAgent>,
}
