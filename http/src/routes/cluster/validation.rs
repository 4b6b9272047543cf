//! Checks whether nodes are synchronized and have a valid configuration.

use std::sync::Arc;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::Items;
use muster_api::wazuh::cluster::NodeSync;
use muster_api::wazuh::manager::NodeValidation;
use muster_control::{Action, HostState, Node};

use super::{NODES, NodesList, select_nodes};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::manager_request::{ManagerError, ask_manager};
use crate::routes::relay::node_request::NodeRequest;
use crate::routes::relay::{is_up, manager_name};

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
    validated(&caller, &app, names).await
}

/// Returns whether the configuration of this node is valid.
pub(in crate::routes) async fn local_validation(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeValidation>>, Problem> {
    validated(&caller, &app, Some(vec![manager_name(&app, &caller.view.control).to_string()])).await
}

/// Returns the nodes with a valid configuration. A node checks its own before it opens a port, so only that of its manager
/// is in question.
async fn validated(
    caller: &ReadContext,
    app: &App,
    names: Option<Vec<String>>,
) -> Result<ApiResponse<Items<NodeValidation>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(caller, app, Action::ClusterRead, names, &mut failures)?;
    let user = caller.author().user.as_str();
    let verdicts = join_all(nodes.iter().map(|(node, _)| validate_manager(app, node, user))).await;
    let mut items = Vec::new();
    for (verdict, (node, _)) in verdicts.into_iter().zip(&nodes) {
        match verdict {
            Ok(_) => items.push(NodeValidation { name: node.name.to_string(), status: "OK".to_owned() }),
            Err(error) => error.add_to(&mut failures, &node.name),
        }
    }
    ApiResponse::items(caller.view.index, items, &failures, VALIDATION)
}

/// Lets the manager of a node check its `ossec.conf`. Returns whether the node has a manager.
///
/// # Errors
/// If the configuration is invalid, or if the manager gives no verdict.
pub(crate) async fn validate_manager(app: &App, node: &Node, user: &str) -> Result<bool, ManagerError> {
    let target = "/manager/configuration/validation?wait_for_complete=true";
    let reply = ask_manager(app, node, NodeRequest::new("GET", target, user)).await?;
    if reply.is_of_manager && reply.items.first().is_none_or(|item| item["status"].as_str() != Some("OK")) {
        return Err(ManagerError::new(
            ErrorCode::ManagerFailed,
            "the manager's response contains no validation result",
        ));
    }
    Ok(reply.is_of_manager)
}
