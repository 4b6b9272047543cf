//! Requests to one certain node, or to its upstream manager.

pub(crate) mod audit;
pub(crate) mod manager_request;
pub(crate) mod node_request;

use muster_control::Node;

/// Checks whether a node has a lease. Without a lease it has no sessions.
pub(crate) fn is_up(node: &Node) -> bool {
    node.lease_until.is_some()
}
