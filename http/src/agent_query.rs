//! Interface for agent queries. This crate does not contain the connections to agents.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use muster_control::{AgentId, NodeId};
use tokio::time::Instant;

/// Query to a component of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ComponentQuery {
    /// Name of the component.
    pub component: &'static str,
    /// Section of the configuration. `None` queries the state of the component.
    pub section: Option<&'static str>,
    /// Whether the query is for the next page of the state.
    pub is_next_page: bool,
}

/// Reason why an agent query failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgentQueryError {
    /// No agent has this id.
    UnknownAgent,
    /// The agent is not active, or it disconnected during the query.
    NotActive,
    /// The agent is moving between nodes.
    Moving,
    /// The agent is active but sent no reply before the deadline.
    NotInTime,
    /// The component does not know the section. Contains the agent's message.
    NotKnown(String),
    /// The agent does not have the component, or the component cannot reply. Contains the agent's message.
    Component(String),
    /// The node that has the agent's connection is unreachable.
    NodeUnreachable(NodeId),
    /// The reply of that node is malformed or too large.
    NotCarried(NodeId),
    /// Too many queries are in progress.
    Busy,
    /// Without a quorum, the agent's node is unknown.
    NoQuorum,
    /// This node is stopping.
    Stopping,
}

/// Messages from and to an agent on its present connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageCounts {
    /// Age of the connection.
    pub age: Duration,
    /// Number of messages, by the label `kind` of the metrics.
    pub by_kind: BTreeMap<String, u64>,
}

/// Pending reply of an agent, or of its node.
pub type AgentReplyFuture<'a, T = Vec<u8>> = Pin<Box<dyn Future<Output = Result<T, AgentQueryError>> + Send + 'a>>;

/// Sends queries to agents on any node.
pub trait AgentQueryClient: Send + Sync + 'static {
    /// Returns the agent's reply. The query fails at `deadline`.
    fn query(&self, agent: AgentId, query: ComponentQuery, deadline: Instant) -> AgentReplyFuture<'_>;

    /// Returns what the agent's node has counted. The query fails at `deadline`.
    fn message_counts(&self, agent: AgentId, deadline: Instant) -> AgentReplyFuture<'_, MessageCounts>;
}
