//! Selection of agents for commands and other changes.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, GroupName, NodeName, levels};

/// Agents that a command is for. They are resolved when the command is applied.
///
/// Agents that have just moved count as active: see [`Control::takes_commands`](crate::Control::takes_commands).
/// A rollout that [waits](crate::Offline::Wait) for agents also selects inactive ones.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Selector {
    /// All active agents.
    #[n(0)]
    All,
    /// These agents. The outcome lists those that the command cannot be for.
    #[n(1)]
    Agents(#[n(0)] Vec<AgentId>),
    /// The active members of a group.
    #[n(2)]
    Group(#[n(0)] GroupName),
    /// The active agents on a node.
    #[n(3)]
    Node(#[n(0)] NodeName),
    /// The active members of any of these groups.
    #[n(4)]
    Groups(#[n(0)] Vec<GroupName>),
    /// The active agents on any of these nodes.
    #[n(5)]
    Nodes(#[n(0)] Vec<NodeName>),
    /// The active ones of these agents for which the author has the permission. A filter of all agents selected them,
    /// so the outcome lists no refusals.
    #[n(6)]
    Among(#[n(0)] Vec<AgentId>),
}
levels! { enum Selector { FIRST: All, Agents(a), Group(a), Node(a), Groups(a), Nodes(a), Among(a) } }

impl Selector {
    /// Returns the selector without listed ids, and their number. The state stores this after the agents were resolved.
    /// The deliveries name the agents, and a list may contain a million others.
    pub(crate) fn without_ids(&self) -> (Self, u32) {
        let count = |ids: &[AgentId]| u32::try_from(ids.len()).unwrap_or(u32::MAX);
        match self {
            Self::Agents(ids) => (Self::Agents(Vec::new()), count(ids)),
            Self::Among(ids) => (Self::Among(Vec::new()), count(ids)),
            Self::All | Self::Group(_) | Self::Node(_) | Self::Groups(_) | Self::Nodes(_) => (self.clone(), 0),
        }
    }
}

/// Agents whose registration or membership changes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AgentSet {
    /// Every registered agent.
    #[n(0)]
    All,
    /// These agents. The outcome lists those for which the change was refused.
    #[n(1)]
    Only(#[n(0)] Vec<AgentId>),
    /// Those of these agents for which the author has the permission. A filter of all agents selected them, so the
    /// outcome lists no refusals.
    #[n(2)]
    Among(#[n(0)] Vec<AgentId>),
}
levels! { enum AgentSet { FIRST: All, Only(a), Among(a) } }
