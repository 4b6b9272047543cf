//! Requests of Wazuh 5.x agents, which poll instead of keeping a connection.

use minicbor::{Decode, Encode};

use crate::agent::AgentInfo;
use crate::base::{AgentId, LogIndex, Timestamp, levels};

/// See [`Change::RecordPolls`](crate::Change::RecordPolls).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordPolls {
    /// Requests that one node has received. A refused request does not affect the others.
    #[n(0)]
    pub polls: Vec<Poll>,
}
levels! { struct RecordPolls { FLEET_MAINTENANCE: polls } }

/// A request with which an agent showed that it runs or stops.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Poll {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// Kind of the request.
    #[n(1)]
    pub kind: PollKind,
    /// Cluster time at which the node received the request.
    #[n(2)]
    pub at: Timestamp,
    /// Log index of the state in which the node found the agent's key.
    #[n(3)]
    pub read_at: LogIndex,
    /// Information that the agent reported, if it is new.
    #[n(4)]
    pub info: Option<AgentInfo>,
    /// Start time of the new process on the clock of the agent. Only [`PollKind::Started`] has it.
    #[n(5)]
    pub started_at: Option<Timestamp>,
}
levels! { struct Poll { FLEET_MAINTENANCE: agent, kind, at, read_at, info, started_at } }

/// Kind of a [`Poll`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum PollKind {
    /// The agent requests its settings. Usually it has just started.
    #[n(0)]
    Startup,
    /// The agent is alive.
    #[n(1)]
    Notify,
    /// The agent stops.
    #[n(2)]
    Shutdown,
    /// A process of the agent reported its start. This proves a restart, if the process is newer than all known ones.
    #[n(3)]
    Started,
}
levels! { enum PollKind { FLEET_MAINTENANCE: Startup, Notify, Shutdown, Started } }
