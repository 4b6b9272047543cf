//! Results of changes that concern several agents.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, Refusal};

/// Results by agent. All lists are in order of ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PerAgent {
    /// Agents for which the change was applied. It is empty for batches of agent updates: an update that was not
    /// refused was applied.
    #[n(0)]
    pub done: Vec<AgentId>,
    /// Agents for which the change was refused.
    #[n(1)]
    pub refused: Vec<RefusedAgent>,
    /// Agents in `done` that left their last group. They are in the default group now.
    #[cbor(n(2), default)]
    pub fell_back: Vec<AgentId>,
}

/// Refusal for one agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusedAgent {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// Reason for the refusal.
    #[n(1)]
    pub refusal: Refusal,
}
