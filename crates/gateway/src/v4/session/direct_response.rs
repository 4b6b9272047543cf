//! An active response that this node writes to one of its agents without the log.

use bytes::Bytes;
use muster_control::{AgentId, DirectResult};
use tokio::time::Instant;

/// An active response that no other node knows, so that it needs no committed send permit.
pub(crate) struct DirectResponse {
    pub(crate) agent: AgentId,
    /// Plain text of the message.
    pub(crate) payload: Bytes,
    /// Time from which the message is not sent any more.
    pub(crate) expires_at: Instant,
    /// Gets the result, and must not block. With `None`, the agent has no connection here, and nothing was written.
    pub(crate) report: Box<dyn FnOnce(Option<DirectResult>) + Send + Sync>,
}

impl DirectResponse {
    /// Reports the result.
    pub(super) fn end(self, result: Option<DirectResult>) {
        (self.report)(result);
    }
}
