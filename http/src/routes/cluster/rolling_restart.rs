//! The rules and messages of rolling restarts. `leader_tasks/rolling_restart.rs` carries them out.

pub(crate) mod planner;

use std::time::Duration;

use bytes::Bytes;
use muster_control::NodeId;
use muster_raft::{NodeRpc, NodeRpcError, NodeRpcTopic, Replica};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

pub(super) use self::planner::blocking_node;

/// Timeout for a request to another node.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Request between nodes about restarts.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum RestartMessage {
    /// Restart the receiving node, if it still has this generation. The generation ensures that repeated requests cause
    /// one restart.
    StartAnew(u64),
}

impl RestartMessage {
    /// Request without effect, because no process has this generation. A node replies when it serves clients.
    pub(crate) const PROBE: Self = Self::StartAnew(0);

    /// Sends the message. Returns the reason if the node refuses, or an empty text.
    pub(crate) async fn send(&self, node_rpc: &NodeRpc, node: NodeId) -> Result<Bytes, NodeRpcError> {
        let order = serde_json::to_vec(self).expect("the message has only string keys");
        node_rpc.request(node, order.into(), Instant::now() + REQUEST_TIMEOUT).await
    }
}

/// Returns the node RPC client for restarts.
pub(crate) fn node_rpc(replica: &Replica) -> NodeRpc {
    replica.node_rpc().with_topic(NodeRpcTopic::Restarts)
}
