//! The rules and messages of rolling restarts. `leader_tasks/rolling_restart.rs` carries them out.

pub(crate) mod planner;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use muster_control::NodeId;
use muster_raft::{NodeRpc, NodeRpcError, NodeRpcTopic, NotApplied, ProposeError, Replica};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

pub(super) use self::planner::blocking_node;

/// Timeout for a request to another node.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Request between nodes about restarts.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) enum RestartMessage {
    /// Restart these nodes.
    See(BTreeSet<u64>),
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

/// Sends the nodes to the leader, which restarts them. Use this only while the log does not support such orders.
///
/// # Errors
/// If the leader did not receive the request, or if this is unknown.
pub(super) async fn restart_without_log(replica: &Replica, nodes: BTreeSet<u64>) -> Result<(), ProposeError> {
    let leader = replica.status().leader.ok_or(NotApplied::NoLeader)?;
    let reply = RestartMessage::See(nodes).send(&node_rpc(replica), leader).await;
    reply.map(|_| ()).map_err(|why| match why {
        NodeRpcError::Busy => NotApplied::Overloaded.into(),
        NodeRpcError::NotAMember | NodeRpcError::NoHandler | NodeRpcError::TooLarge => NotApplied::NoLeader.into(),
        NodeRpcError::Unreachable | NodeRpcError::NoReply | NodeRpcError::Stopped => ProposeError::OutcomeUnknown,
    })
}

/// Returns the node RPC client for restarts.
pub(crate) fn node_rpc(replica: &Replica) -> NodeRpc {
    replica.node_rpc().with_topic(NodeRpcTopic::Restarts)
}
