//! Log messages about agents that this node refuses to connect, at a limited rate.

use std::net::SocketAddr;

use muster_control::{AgentId, Control};

use super::close_reason::CloseReason;
use crate::limits::RefusalThrottle;

/// Writes the messages.
#[derive(Default)]
pub(super) struct RefusalLog(RefusalThrottle);

impl RefusalLog {
    /// Logs why an agent was refused. Reasons that need no action are not logged.
    pub(super) fn record(&self, control: &Control, close_reason: CloseReason, id: Option<&str>, peer: SocketAddr) {
        let Some(reason) = reason(close_reason) else { return };
        if let Some(suppressed) = self.0.pass_agent(reason, (id, peer.ip())) {
            let agent = id.and_then(|id| id.parse::<AgentId>().ok()).and_then(|id| control.agents().get(id));
            let name = agent.map(|agent| agent.name.as_str());
            tracing::warn!(agent_id = id, name, address = %peer, reason, suppressed, "agent connection refused");
        }
    }
}

/// Returns what an operator has to know. A key conflict and a PROXY protocol header have messages of their own.
fn reason(close_reason: CloseReason) -> Option<&'static str> {
    Some(match close_reason {
        CloseReason::UnknownAgent => "unknown agent id or address: the agent has to enroll again",
        CloseReason::ForeignAddress => "the agent is registered with another address",
        CloseReason::Invalid(_) | CloseReason::FrameTooLong => "unreadable message: the agent may have another key",
        CloseReason::OtherAgent => "messages from two agents on one connection",
        CloseReason::VersionRefused => "the agent's version is newer than allowed, or unreadable",
        CloseReason::TooFrequent => "too many startups: check the agent and its key",
        CloseReason::Repeated => "the startup may be a replay, and its sender did not prove its key",
        CloseReason::LookupFailed => "no quorum to look up an unknown agent",
        CloseReason::TooMany | CloseReason::NoCapacity => "too many connections without a valid startup",
        CloseReason::ByPeer
        | CloseReason::Broken
        | CloseReason::ProxyHeader
        | CloseReason::NoStartup
        | CloseReason::CloseFrame
        | CloseReason::InUse
        | CloseReason::Draining
        | CloseReason::Stalled
        | CloseReason::SessionOver
        | CloseReason::Stopping => return None,
    })
}
