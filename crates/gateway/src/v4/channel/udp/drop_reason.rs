//! Reasons for dropping a datagram. They are counted. The agent does not receive them.

use muster_wazuh::v4::CodecError;

use crate::v4::channel::close_reason::CloseReason;

/// Reason for dropping a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DatagramDropReason {
    /// The datagram would have closed a connection.
    Ended(CloseReason),
    /// Too many datagrams wait.
    Busy,
    /// The datagram is a replay, or its counters are not higher than earlier ones.
    Repeated,
    /// The datagram is late and belongs to an ended connection.
    Outdated,
    /// The agent has no session on this node, and the datagram is not a startup.
    NoSession,
}

impl DatagramDropReason {
    /// Returns the stable label value for metrics.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Ended(close_reason) => close_reason.label(),
            Self::Busy => "busy",
            Self::Repeated => "repeated",
            Self::Outdated => "outdated",
            Self::NoSession => "no_session",
        }
    }
}

impl From<CloseReason> for DatagramDropReason {
    fn from(close_reason: CloseReason) -> Self {
        Self::Ended(close_reason)
    }
}

impl From<CodecError> for DatagramDropReason {
    fn from(error: CodecError) -> Self {
        Self::Ended(error.into())
    }
}
