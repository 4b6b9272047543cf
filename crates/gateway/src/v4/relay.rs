//! Queries to agents, from any node to the node that has the agent's connection.
//!
//! [`Relay`] is the requesting side. It finds the owner in a linearizable read, and [`NodeRpc`] sends the query to this
//! node. [`QueryHandler`] is the other side.
//!
//! An agent receives a query once, unless a datagram is lost. If a node reports that the agent is not connected there
//! and received nothing, [`Relay`] looks up the owner again.

mod handler;
mod wire;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use muster_control::{AgentId, NodeId, ShortText, Status};
use muster_raft::{NodeRpc, NodeRpcError, ReadError, Replica};
use tokio::time::{Instant, sleep};

pub(crate) use self::handler::QueryHandler;
use muster_wazuh::v4::{AgentQuery, AgentQueryReply};

use self::wire::QueryResult;

/// Upper limit for the timeout of a caller. Wazuh waits as long for a reply (`docs/internals/agent-protocol.md`, section 4.6).
const MAX_TIMEOUT: Duration = Duration::from_secs(60);

/// Delay before the next lookup of an agent that was not on the node that the log names. The new session is not
/// committed yet.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Time that must remain for another lookup.
const MIN_LOOKUP_TIME: Duration = Duration::from_millis(250);

/// Reason why there is no reply from an agent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RelayError {
    /// The agent id is unknown.
    #[error("the agent does not exist")]
    UnknownAgent,
    /// The agent has no session, or sent no message in it yet, or its session ended after the query was sent.
    #[error("the agent is not active")]
    NotActive,
    /// The agent moves to another node: it was not on the node that the log names, or it left after the query was sent.
    #[error("the agent is moving between nodes")]
    Moved,
    /// The agent is connected, but no reply arrived before the deadline.
    #[error("no reply from the agent before the deadline")]
    NoReply,
    /// The component of the agent does not know the requested section.
    #[error("the agent does not support this query: {}", .0.as_str())]
    NotKnown(ShortText),
    /// The component of the agent is not running or failed.
    #[error("the agent's component returned an error: {}", .0.as_str())]
    Component(ShortText),
    /// The node that has the connection is unreachable, or failed after it received the query.
    #[error("node {0}, which has the agent's connection, is unreachable")]
    NodeUnreachable(NodeId),
    /// The node that has the connection replied, but the reply cannot be decoded or is too large.
    #[error("the reply from node {0}, which has the agent's connection, is unreadable or too large")]
    UnreadableReply(NodeId),
    /// The limit for queries in flight is reached.
    #[error("too many agent queries in flight")]
    Busy,
    /// The owner of the agent is unknown, because no quorum replied before the deadline.
    #[error("no quorum before the deadline")]
    NoQuorum,
    /// This node shuts down.
    #[error("this node is shutting down")]
    Stopping,
}

/// Result of a probe of an agent's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    /// A machine still uses the connection.
    Replied,
    /// The connection has ended.
    Closed,
    /// The agent or its node did not reply in time.
    NoReply,
    /// The agent was not asked, because too many requests are open.
    Busy,
}

/// Sends queries to agents on any node. Cheap to clone.
#[derive(Clone)]
pub struct Relay {
    replica: Replica,
    node_rpc: NodeRpc,
}

impl Relay {
    /// Uses the nodes of this replica's cluster. Each node with a [`Gateway`](crate::v4::Gateway) handles the queries for
    /// its agents.
    pub fn new(replica: Replica) -> Self {
        Self { node_rpc: replica.node_rpc(), replica }
    }

    /// Sends a query and returns the agent's reply. Agents without defects reply with JSON or with nothing.
    ///
    /// # Errors
    ///
    /// If there is no reply by `deadline`, or after 60 s.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future abandons the query. The agent may have received it.
    pub async fn query(&self, agent: AgentId, query: &AgentQuery, deadline: Instant) -> Result<Vec<u8>, RelayError> {
        let answer = |result| if let QueryResult::Replied(body) = result { Some(body) } else { None };
        read(&self.ask_owner(agent, wire::encode_query(agent, query).into(), answer, deadline).await?)
    }

    /// Returns the age of an agent's connection, and the number of its messages by their kind in the metrics.
    ///
    /// # Errors
    ///
    /// If the agent is not active, or if its node does not reply by `deadline`.
    pub async fn message_counts(
        &self,
        agent: AgentId,
        deadline: Instant,
    ) -> Result<(Duration, BTreeMap<String, u64>), RelayError> {
        let answer = |result| if let QueryResult::Counted(age, counts) = result { Some((age, counts)) } else { None };
        self.ask_owner(agent, wire::encode_counts(agent).into(), answer, deadline).await
    }

    /// Sends a request to the node that has the agent's connection. `answer` accepts the result that fits the request.
    async fn ask_owner<T>(
        &self,
        agent: AgentId,
        bytes: Bytes,
        answer: fn(QueryResult) -> Option<T>,
        deadline: Instant,
    ) -> Result<T, RelayError> {
        let deadline = deadline.min(Instant::now() + MAX_TIMEOUT);
        let mut is_moving = false;
        loop {
            let owner = match self.owner(agent, is_moving, deadline).await {
                Err(RelayError::NoQuorum) if is_moving => return Err(RelayError::Moved),
                owner => owner?,
            };
            match self.send(owner, bytes.clone(), deadline).await? {
                QueryResult::NotHere => is_moving = true,
                QueryResult::Moved => return Err(RelayError::Moved),
                QueryResult::NotActive => return Err(RelayError::NotActive),
                QueryResult::NoReply => return Err(RelayError::NoReply),
                QueryResult::Busy => return Err(RelayError::Busy),
                result => return answer(result).ok_or(RelayError::UnreadableReply(owner)),
            }
            if Instant::now() + MIN_LOOKUP_TIME >= deadline {
                return Err(RelayError::Moved);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Checks whether an agent still uses its connection to `node`.
    pub(crate) async fn probe(&self, node: NodeId, agent: AgentId, deadline: Instant) -> ProbeResult {
        match self.send(node, wire::encode_probe(agent).into(), deadline).await {
            Ok(QueryResult::Replied(_)) => ProbeResult::Replied,
            Ok(QueryResult::NotHere | QueryResult::Moved | QueryResult::NotActive) => ProbeResult::Closed,
            Ok(QueryResult::Busy) | Err(RelayError::Busy) => ProbeResult::Busy,
            Ok(QueryResult::NoReply | QueryResult::NotUnderstood | QueryResult::Counted(..)) | Err(_) => {
                ProbeResult::NoReply
            }
        }
    }

    /// Returns the node that has the agent's connection. The session of a moving agent may still be pending on its new
    /// node.
    async fn owner(&self, agent: AgentId, is_moving: bool, deadline: Instant) -> Result<NodeId, RelayError> {
        let view = self.replica.read_by(deadline).await.map_err(|error| match error {
            ReadError::NoQuorum => RelayError::NoQuorum,
            ReadError::Stopped => RelayError::Stopping,
        })?;
        let record = view.control.agents().get(agent).ok_or(RelayError::UnknownAgent)?;
        let may_be_queried = record.status == Status::Active || (is_moving && record.status == Status::Pending);
        record.session_node().filter(|_| may_be_queried).ok_or(RelayError::NotActive)
    }

    async fn send(&self, node: NodeId, request: Bytes, deadline: Instant) -> Result<QueryResult, RelayError> {
        let reply = self.node_rpc.request(node, request, deadline).await.map_err(|why| relay_error(why, node))?;
        QueryResult::decode(&reply).map_err(|error| {
            tracing::warn!(peer_id = %node, %error, "cannot decode the reply to an agent query");
            RelayError::UnreadableReply(node)
        })
    }
}

/// Maps the error of a node RPC to the error of a query.
fn relay_error(why: NodeRpcError, node: NodeId) -> RelayError {
    match why {
        NodeRpcError::NoReply => RelayError::NoReply,
        NodeRpcError::Busy => RelayError::Busy,
        NodeRpcError::Stopped => RelayError::Stopping,
        NodeRpcError::TooLarge => RelayError::UnreadableReply(node),
        NodeRpcError::Unreachable | NodeRpcError::NotAMember | NodeRpcError::NoHandler => {
            RelayError::NodeUnreachable(node)
        }
    }
}

/// Returns the agent's result, or the error that it reported.
fn read(body: &[u8]) -> Result<Vec<u8>, RelayError> {
    match AgentQueryReply::parse(body) {
        AgentQueryReply::Given(given) => Ok(given.to_vec()),
        AgentQueryReply::Unknown(text) => Err(RelayError::NotKnown(ShortText::truncated(&text))),
        AgentQueryReply::Failed(text) => Err(RelayError::Component(ShortText::truncated(&text))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connection_errors_count_as_unreachable() {
        let node = NodeId::new(2);
        for why in [NodeRpcError::Unreachable, NodeRpcError::NotAMember, NodeRpcError::NoHandler] {
            assert_eq!(relay_error(why, node), RelayError::NodeUnreachable(node));
        }
        assert_eq!(relay_error(NodeRpcError::TooLarge, node), RelayError::UnreadableReply(node));
    }
}
