//! Requests to one certain node.

pub(crate) mod node_request;

use muster_control::Node;

/// Checks whether a node has a lease. Without a lease it has no sessions.
pub(super) fn is_up(node: &Node) -> bool {
    node.lease_until.is_some()
}
