//! Log messages about agents that this node refuses to connect, at a limited rate.

use std::net::SocketAddr;

use muster_control::{AgentId, Control};
use muster_wazuh::v4::{CodecError, Startup};

use super::close_reason::CloseReason;
use crate::limits::RefusalThrottle;
use crate::v4::locked_out::{Claim, RefusedMachines, printable};

const TOO_NEW: &str = "the agent is newer than the manager: upgrade the managers, or set agents.allow_higher_versions";

/// Writes the messages, and counts the refusals that will not end by themselves.
pub(super) struct RefusalLog {
    throttle: RefusalThrottle,
    machines: RefusedMachines,
}

impl RefusalLog {
    pub(super) fn new(machines: RefusedMachines) -> Self {
        Self { throttle: RefusalThrottle::default(), machines }
    }

    /// Logs why an agent was refused. Reasons that need no action are not logged.
    pub(super) fn record(&self, control: &Control, close_reason: CloseReason, id: Option<&str>, peer: SocketAddr) {
        let Some(reason) = reason(close_reason) else { return };
        if !matches!(close_reason, CloseReason::LookupFailed | CloseReason::TooMany | CloseReason::NoCapacity) {
            self.machines.add(reason, id.map(printable).map_or(Claim::Nothing, Claim::Id), peer.ip(), None);
        }
        self.write(control, reason, id, peer, None);
    }

    /// Logs the refusal of the version in a startup.
    pub(super) fn version(&self, control: &Control, agent: AgentId, peer: SocketAddr, startup: &Startup<'_>) {
        let (reason, detail) = match startup {
            Startup::Version(version) => (TOO_NEW, Some(format!("version {}", printable(version)))),
            _ => ("the agent's version is unreadable", None),
        };
        self.machines.add(reason, Claim::Id(agent.to_string()), peer.ip(), detail.as_deref());
        self.write(control, reason, Some(&agent.to_string()), peer, detail.as_deref());
    }

    fn write(&self, control: &Control, reason: &'static str, id: Option<&str>, peer: SocketAddr, detail: Option<&str>) {
        if let Some(suppressed) = self.throttle.pass_agent(reason, (id, peer.ip())) {
            let agent = id.and_then(|id| id.parse::<AgentId>().ok()).and_then(|id| control.agents().get(id));
            let name = agent.map(|agent| agent.name.as_str());
            tracing::warn!(agent_id = id, name, address = %peer, reason, detail, suppressed, "agent connection refused");
        }
    }
}

/// Returns what an operator has to know. A key conflict, a version and a PROXY protocol header have messages of their own.
fn reason(close_reason: CloseReason) -> Option<&'static str> {
    Some(match close_reason {
        CloseReason::UnknownAgent => "unknown agent id or address: the agent has to enroll again",
        CloseReason::ForeignAddress => "the agent is registered with another address",
        CloseReason::FrameTooLong | CloseReason::Invalid(CodecError::UnknownMethod | CodecError::MalformedId) => {
            "the sender is not a Wazuh agent: send syslog to another port, usually 514"
        }
        CloseReason::Invalid(_) => "unreadable message: the agent may have another key",
        CloseReason::OtherAgent => "messages from two agents on one connection",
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
        | CloseReason::VersionRefused
        | CloseReason::Draining
        | CloseReason::Stalled
        | CloseReason::SessionOver
        | CloseReason::Moved
        | CloseReason::Stopping => return None,
    })
}
