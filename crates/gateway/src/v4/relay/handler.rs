//! The receiving side: handles queries from all nodes, this one included, for agents that are connected here.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use muster_control::AgentId;
use muster_raft::NodeRpcHandler;
use tokio::time::Instant;

use super::wire::{QueryResult, Relayed, decode_query};
use crate::v4::metrics::Metrics;
use crate::v4::session::{AgentRequestError, LastSeen, SessionManagerHandle};

/// Finds an agent's connection on this node.
type Connections = Arc<dyn Fn(AgentId) -> Option<Arc<LastSeen>> + Send + Sync>;

/// Passes queries to the session manager. It holds no replica, because the replica holds it.
pub(crate) struct QueryHandler {
    manager: SessionManagerHandle,
    connections: Connections,
    metrics: Metrics,
}

impl QueryHandler {
    pub(crate) fn new(manager: SessionManagerHandle, connections: Connections, metrics: Metrics) -> Self {
        Self { manager, connections, metrics }
    }
}

impl NodeRpcHandler for QueryHandler {
    fn reply(&self, request: Bytes, deadline: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let (manager, connections, metrics) = (self.manager.clone(), self.connections.clone(), self.metrics.clone());
        Box::pin(async move {
            let reply = match decode_query(&request) {
                Ok((agent, Relayed::Probe)) => manager.probe(agent, deadline).await.into(),
                Ok((agent, Relayed::Counts)) => connections(agent).map_or(QueryResult::NotHere, |seen| {
                    QueryResult::Counted(seen.opened.elapsed(), seen.counts.by_kind())
                }),
                Ok((agent, Relayed::Query(query))) => {
                    tracing::debug!(agent_id = %agent, question = %query, "agent query received");
                    let replied = manager.query(agent, query, deadline).await;
                    metrics.agent_request(
                        replied.as_ref().map_or_else(|why| AgentRequestError::label(*why), |_| "answered"),
                    );
                    replied.into()
                }
                Err(error) => {
                    tracing::warn!(%error, "invalid agent query from a peer, rejected");
                    metrics.agent_request("not_understood");
                    QueryResult::NotUnderstood
                }
            };
            reply.encode().into()
        })
    }
}
