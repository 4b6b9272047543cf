//! Limits the memory of active responses that wait.

use muster_control::AgentId;
use muster_spool::{AgentShare, AgentShares};

use super::response::Response;

/// Largest number of responses in one queue.
pub(super) const MAX_WAITING: usize = 30_000;

/// Largest number of their bytes.
const MAX_WAITING_BYTES: usize = 64 << 20;

/// The capacity of one queue.
pub(super) struct ResponseLimit {
    places: AgentShares,
    bytes: AgentShares,
}

/// The capacity that one response uses, until this is dropped.
pub(super) type Reserved = (AgentShare, AgentShare);

impl Default for ResponseLimit {
    fn default() -> Self {
        Self::new(MAX_WAITING, MAX_WAITING_BYTES)
    }
}

impl ResponseLimit {
    /// Creates a limit for this number of responses and bytes.
    pub(super) fn new(places: usize, bytes: usize) -> Self {
        Self { places: in_shares(places), bytes: in_shares(bytes) }
    }

    /// Returns `None` if the response does not fit.
    pub(super) fn reserve(&self, response: &Response) -> Option<Reserved> {
        let agent = response.agent.unwrap_or(AgentId::MANAGER); // responses for all agents have one share
        self.places.take(agent, 1).ok().zip(self.bytes.take(agent, response.payload.len()).ok())
    }
}

/// Returns a limit of which the responses for one agent may use a quarter. An agent causes them with its events, and must
/// not keep other agents from getting theirs.
pub(super) fn in_shares(total: usize) -> AgentShares {
    AgentShares::new(total / 4, total)
}
