//! The node that an agent has left. If that node restarts, the agent returns to it, because the manager on its host has
//! the agent's scan results.

use minicbor::{Decode, Encode};

use crate::base::{Millis, NodeId, Timestamp};

/// The end of an agent's last session on a node, after which it connected to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Departure {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// End of the session.
    #[n(1)]
    pub at: Timestamp,
}

impl Departure {
    /// Time after which an agent stays where it is. By default, a node moves 50,000 agents in 83 minutes.
    pub const RETURN_LIMIT: Millis = Millis::from_secs(2 * 3600);

    pub(crate) fn is_recent(&self, now: Timestamp) -> bool {
        now.since(self.at) <= Self::RETURN_LIMIT
    }
}
