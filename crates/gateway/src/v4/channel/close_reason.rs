//! Reasons for closing a connection. The agent does not receive them, because this channel has no error messages.

use std::io;

use muster_wazuh::v4::CodecError;
use muster_wazuh::v4::frame::FrameError;

/// Reason for closing a connection of the secure channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseReason {
    /// The agent closed the connection.
    ByPeer,
    /// The connection failed.
    Broken,
    /// The limit of connections is reached.
    TooMany,
    /// The memory for unauthenticated connections is used up.
    NoCapacity,
    /// The PROXY protocol header is malformed, or its sender is not a listed balancer.
    ProxyHeader,
    /// No valid startup arrived in time.
    NoStartup,
    /// The startup may be a replay, and its sender did not answer the challenge in time.
    Repeated,
    /// The agent sent a frame of length zero, which announces the end of the connection.
    CloseFrame,
    /// The length of a frame is above the limit.
    FrameTooLong,
    /// The message is malformed or encrypted with another key.
    Invalid(CodecError),
    /// No agent has this id or address.
    UnknownAgent,
    /// The agent is registered with another address.
    ForeignAddress,
    /// There is no quorum to look up an unknown id.
    LookupFailed,
    /// The connection contains messages of two agents.
    OtherAgent,
    /// Another machine uses the agent's key.
    InUse,
    /// The agent has sent too many startups.
    TooFrequent,
    /// The agent's version is too new or unreadable.
    VersionRefused,
    /// This node is draining, or moves the agent to another node.
    Draining,
    /// This node has told the agent to reconnect.
    Moved,
    /// The agent does not read its messages.
    Stalled,
    /// The session ended: another connection replaced it, or the agent shut down, was silent, was removed or got a new key.
    SessionOver,
    /// This node is stopping.
    Stopping,
}

impl CloseReason {
    /// Returns the stable label value for metrics.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::ByPeer => "by_peer",
            Self::Broken => "broken",
            Self::TooMany => "too_many",
            Self::NoCapacity => "no_room",
            Self::ProxyHeader => "proxy_header",
            Self::NoStartup => "no_startup",
            Self::Repeated => "repeated",
            Self::CloseFrame => "close_frame",
            Self::FrameTooLong => "frame_too_long",
            Self::Invalid(error) => error.label(),
            Self::UnknownAgent => "unknown_agent",
            Self::ForeignAddress => "foreign_address",
            Self::LookupFailed => "cannot_tell",
            Self::OtherAgent => "other_agent",
            Self::InUse => "in_use",
            Self::TooFrequent => "too_frequent",
            Self::VersionRefused => "version_refused",
            Self::Draining => "draining",
            Self::Moved => "moved",
            Self::Stalled => "stalled",
            Self::SessionOver => "session_over",
            Self::Stopping => "stopping",
        }
    }
}

impl From<CodecError> for CloseReason {
    fn from(error: CodecError) -> Self {
        Self::Invalid(error)
    }
}

impl From<FrameError> for CloseReason {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Close => Self::CloseFrame,
            FrameError::TooLong { .. } => Self::FrameTooLong,
        }
    }
}

impl From<io::Error> for CloseReason {
    fn from(_: io::Error) -> Self {
        Self::Broken
    }
}
