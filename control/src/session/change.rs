//! Changes of sessions, and updates from their owners.

use minicbor::{Decode, Encode};

use crate::agent::{AgentInfo, StatusCode};
use crate::base::{AgentId, Epoch, Generation, LogIndex, MessageCounter, NodeId, ShortText, Timestamp, levels};

/// See [`Change::OpenSessions`](crate::Change::OpenSessions).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenSessions {
    /// Node that the agents connected to.
    #[n(0)]
    pub node: NodeId,
    /// Generation of the node.
    #[n(1)]
    pub generation: Generation,
    /// Sessions to open. The outcome has the same order.
    #[n(2)]
    pub sessions: Vec<OpenSession>,
}
levels! { struct OpenSessions { FIRST: node, generation, sessions } }

/// One session to open.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OpenSession {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// Address and port of the agent.
    #[n(1)]
    pub peer: ShortText,
    /// `Wazuh vX.Y.Z`, if the startup contained it.
    #[n(2)]
    pub version: Option<ShortText>,
    /// Whether a valid message has already arrived on the connection after the ack.
    #[n(3)]
    pub was_heard: bool,
    /// Epoch of the session to resume. There was no startup: the session ended with the lease of the node, but the
    /// connection stayed open. The change is refused if the agent had another session since.
    #[n(4)]
    pub resume: Option<Epoch>,
    /// Log index that the node had applied when the startup arrived. Only a command that was sent up to this
    /// index can have caused the startup, however late this change is committed. `None` counts as index 0.
    #[n(5)]
    pub startup_at: Option<LogIndex>,
    /// Message number of the startup.
    #[n(6)]
    pub counter: Option<MessageCounter>,
}
levels! { struct OpenSession { FIRST: agent, peer, version, was_heard, resume, startup_at, counter } }

/// See [`Change::CloseSessions`](crate::Change::CloseSessions).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CloseSessions {
    /// Sessions to close.
    #[n(0)]
    pub closes: Vec<CloseSession>,
}
levels! { struct CloseSessions { FIRST: closes } }

/// One session to end.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CloseSession {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// Epoch of the session.
    #[n(1)]
    pub epoch: Epoch,
    /// Reason for the end.
    #[n(2)]
    pub cause: CloseCause,
    /// Time of the last keepalive, if the owner has not committed that keepalive.
    #[n(3)]
    pub keepalive_at: Option<Timestamp>,
}
levels! { struct CloseSession { FIRST: agent, epoch, cause; V0_3: keepalive_at } }

/// Reason why an owner ends a session, or announces its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum CloseCause {
    /// The agent announced its shutdown.
    #[n(0)]
    Shutdown,
    /// The agent sent nothing for the disconnection time.
    #[n(1)]
    Silent,
    /// The agent's TCP connection closed, and the agent did not connect again in time.
    #[n(2)]
    ConnectionLost,
    /// The agent's TCP connection has just closed. This only sets [`Session::closed`](crate::Session::closed): the session
    /// stays open, because most agents are back after a moment.
    #[n(3)]
    ConnectionClosed,
    /// The owner is draining, and the agent did not reach another node in time. The session ends as if the owner had failed.
    #[n(4)]
    Drained,
}
levels! { enum CloseCause {
    FIRST: Shutdown, Silent;
    FLEET_MAINTENANCE: ConnectionLost;
    V0_7: ConnectionClosed, Drained
} }

/// See [`Change::RecordLiveness`](crate::Change::RecordLiveness).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordLiveness {
    /// One item for each agent that sent a message.
    #[n(0)]
    pub updates: Vec<LivenessUpdate>,
    /// Startups that the node refused. It is `None` in entries of versions that did not report them.
    #[n(1)]
    pub refused: Option<Vec<RefusedStartup>>,
}
levels! { struct RecordLiveness { FIRST: updates, refused } }

/// A refused startup. It opened no session, so it has no epoch and does not end an open session.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusedStartup {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// [`StatusCode::TooNew`] or [`StatusCode::NoVersion`]. It is [`StatusCode::None`] if `conflict_address` is set.
    #[n(1)]
    pub code: StatusCode,
    /// Address and port of the sender, if it was refused because another machine uses the agent's key.
    #[n(2)]
    pub conflict_address: Option<ShortText>,
}
levels! { struct RefusedStartup { FIRST: agent, code; WAZUH_COMPATIBILITY: conflict_address } }

/// Liveness and information of one agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LivenessUpdate {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// Epoch of the session in which the messages arrived.
    #[n(1)]
    pub epoch: Epoch,
    /// Time of the last keepalive. It is `None` if only other messages arrived.
    #[n(2)]
    pub keepalive_at: Option<Timestamp>,
    /// Information that the agent reported, if it changed during this session.
    #[n(3)]
    pub info: Option<AgentInfo>,
    /// New value of [`Session::withholds`](crate::Session::withholds). `apply` ignores it without `keepalive_at`. It
    /// needs [`FeatureLevel::V0_3`](crate::FeatureLevel::V0_3).
    #[n(4)]
    pub withholds: Option<bool>,
}
levels! { struct LivenessUpdate { FIRST: agent, epoch, keepalive_at, info; V0_3: withholds } }
