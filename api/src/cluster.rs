//! Operations below `/v1/cluster`: members, leader and state of the Raft group.

use crate::Confirmation;

operations! {
    /// Drains a node: its agents move to other nodes.
    DrainNode(node_id): PUT "/v1/cluster/members/{node_id}/draining" -> Confirmation;
    /// Ends the draining of a node: it accepts agents again.
    EndDraining(node_id): DELETE "/v1/cluster/members/{node_id}/draining" -> Confirmation;
    /// Moves agents from nodes that have more than their share to the others.
    Rebalance: PUT "/v1/cluster/rebalance" -> Confirmation;
}
