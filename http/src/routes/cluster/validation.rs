//! Checks whether nodes are synchronized and have a valid configuration.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::cluster::NodeSync;
use muster_api::wazuh::manager::NodeValidation;
use muster_control::{Action, HostState};

use super::{NODES, NodesList, select_nodes};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;

const VALIDATION: ResultMessages = ResultMessages {
    all: "Validation was successfully checked in all nodes",
    some: "Could not check validation in some nodes",
    none: "Could not check validation in any node",
};

/// Returns which nodes are synchronized: those that have a lease. Beside a manager, it must also use the ruleset.
pub(in crate::routes) async fn synchronization(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NodesList(names)): Params<NodesList>,
) -> Result<ApiResponse<Items<NodeSync>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(&caller, &app, Action::ClusterRead, names, &mut failures)?;
    let control = &caller.view.control;
    let is_behind = |id| {
        control.ruleset_hosts().filter(|(node, _)| node.id == id).any(|(node, host)| {
            (host.state, host.generation, host.revision)
                != (HostState::Loaded, node.generation, control.ruleset().revision())
        })
    };
    let items: Vec<_> = nodes
        .iter()
        .map(|(node, _)| NodeSync { name: node.name.to_string(), synced: is_up(node) && !is_behind(node.id) })
        .collect();
    ApiResponse::items(caller.view.index, items, &failures, NODES)
}

/// Returns which nodes have a valid configuration.
pub(in crate::routes) async fn validation(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NodesList(names)): Params<NodesList>,
) -> Result<ApiResponse<Items<NodeValidation>>, Problem> {
    validated(&caller, &app, names)
}

/// Returns that the configuration of this node is valid.
pub(in crate::routes) async fn local_validation(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeValidation>>, Problem> {
    validated(&caller, &app, Some(vec![app.config().node_name.to_string()]))
}

/// Returns the nodes with a valid configuration. A node checks its configuration before it opens a port, so all running
/// nodes have a valid one.
fn validated(
    caller: &ReadContext,
    app: &App,
    names: Option<Vec<String>>,
) -> Result<ApiResponse<Items<NodeValidation>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(caller, app, Action::ClusterRead, names, &mut failures)?;
    let (up, down): (Vec<_>, Vec<_>) = nodes.into_iter().map(|(node, _)| node).partition(|node| is_up(node));
    down.iter().for_each(|node| failures.add(ErrorCode::NodeUnreachable, &node.name));
    let items: Vec<_> =
        up.iter().map(|node| NodeValidation { name: node.name.to_string(), status: "OK".to_owned() }).collect();
    ApiResponse::items(caller.view.index, items, &failures, VALIDATION)
}
