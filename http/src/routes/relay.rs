//! Requests to one certain node, or to its upstream manager.

pub(crate) mod audit;
pub(crate) mod manager_request;
pub(crate) mod manager_scan;
pub(crate) mod node_request;

use muster_control::{Control, Node, NodeId, NodeName};

use crate::app::App;

/// Checks whether a node has a lease. Without a lease it has no sessions.
pub(crate) fn is_up(node: &Node) -> bool {
    node.lease_until.is_some()
}

/// Returns the node whose manager stands in for the one that a witness lacks. Returns `None` if `node` is no witness.
///
/// It is the first running node beside a manager. So the requests of a client reach the same manager while its host runs.
pub(crate) fn stand_in(control: &Control, node: NodeId) -> Option<&Node> {
    if !control.is_witness(node) {
        return None;
    }
    let others = control.nodes().filter(|other| !control.is_witness(other.id));
    others.min_by_key(|other| (!is_up(other), control.ruleset().host(other.id).is_none()))
}

/// Returns the name of the node that `/manager` means on this node: its own, or that of the [`stand_in`].
pub(crate) fn manager_name<'a>(app: &'a App, control: &'a Control) -> &'a NodeName {
    stand_in(control, app.replica().node_id()).map_or(&app.config().node_name, |node| &node.name)
}

/// Returns the node whose manager this node asks if a request names none. Returns `None` if there is no manager to ask.
pub(crate) fn manager_node(app: &App, control: &Control) -> Option<NodeId> {
    let here = app.replica().node_id();
    stand_in(control, here).map(|node| node.id).or(app.upstream.as_ref().map(|_| here))
}
