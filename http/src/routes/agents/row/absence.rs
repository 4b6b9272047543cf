//! Why an agent is offline, and since when.

use muster_control::{Agent, Control, Status, StatusCode, Timestamp};

/// Reason why an agent is not connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::routes::agents) enum Absence {
    NeverConnected,
    TooNew,
    NoVersion,
    Shutdown,
    /// The agent keeps its status for a short time, in case it reconnects.
    ConnectionClosed,
    Silent,
    /// The agent is pending for a while, and then disconnected.
    NodeLost,
    /// No cause was recorded.
    Ended,
}

impl Absence {
    /// Returns why an agent is offline, or `None` if it is connected.
    pub(in crate::routes::agents) fn of(agent: &Agent) -> Option<Self> {
        let is_closed = agent.session.as_ref().is_some_and(|session| session.closed.is_some());
        if is_closed || agent.was_lost_before_its_node() {
            return Some(Self::ConnectionClosed);
        }
        Self::of_status(agent.status, agent.status_code)
    }

    fn of_status(status: Status, code: StatusCode) -> Option<Self> {
        match (status, code) {
            (Status::Active, _) | (Status::Pending, StatusCode::None) => None,
            (_, StatusCode::TooNew) => Some(Self::TooNew),
            (_, StatusCode::NoVersion) => Some(Self::NoVersion),
            (Status::NeverConnected, _) => Some(Self::NeverConnected),
            (_, StatusCode::Shutdown) => Some(Self::Shutdown),
            (_, StatusCode::ConnectionLost) => Some(Self::ConnectionClosed),
            (_, StatusCode::Silent) => Some(Self::Silent),
            (_, StatusCode::NodeLost) => Some(Self::NodeLost),
            (_, StatusCode::None) => Some(Self::Ended),
        }
    }

    /// Returns the reason as a phrase for a list.
    pub(in crate::routes::agents) const fn reason(self) -> &'static str {
        match self {
            Self::NeverConnected => "it has never connected",
            Self::TooNew => "its version is newer than that of the cluster",
            Self::NoVersion => "it sent no valid version",
            Self::Shutdown => "the agent shut down",
            Self::ConnectionClosed => "its connection closed",
            Self::Silent => "its keepalives stopped",
            Self::NodeLost => "its node was drained, restarted or became unreachable",
            Self::Ended => "its connection ended",
        }
    }

    /// Returns since when the agent is offline. An agent that vanishes is declared disconnected only minutes later, so
    /// its last keepalive is nearer to the truth.
    pub(super) fn since(self, agent: &Agent, control: &Control) -> Timestamp {
        let last_keepalive = control.latest_keepalive(agent);
        let known = match self {
            Self::ConnectionClosed | Self::Silent => last_keepalive,
            Self::NodeLost => agent.lost_node_at(),
            Self::NeverConnected => Some(agent.registered_at),
            Self::TooNew | Self::NoVersion | Self::Shutdown | Self::Ended => None,
        };
        known.or(agent.disconnected_at()).or(last_keepalive).unwrap_or(agent.registered_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connected_agent_has_no_reason() {
        for (status, code, expected) in [
            (Status::Active, StatusCode::None, None),
            (Status::Active, StatusCode::TooNew, None),
            (Status::Pending, StatusCode::None, None),
            (Status::Pending, StatusCode::NodeLost, Some(Absence::NodeLost)),
            (Status::NeverConnected, StatusCode::None, Some(Absence::NeverConnected)),
            (Status::NeverConnected, StatusCode::TooNew, Some(Absence::TooNew)),
            (Status::Disconnected, StatusCode::Silent, Some(Absence::Silent)),
            (Status::Disconnected, StatusCode::ConnectionLost, Some(Absence::ConnectionClosed)),
            (Status::Disconnected, StatusCode::None, Some(Absence::Ended)),
        ] {
            assert_eq!(Absence::of_status(status, code), expected, "{status:?} {code:?}");
        }
    }
}
