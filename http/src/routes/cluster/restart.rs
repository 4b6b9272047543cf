//! Restart of nodes (`docs/reference/wazuh-api.md`, sections 2.17 and 2.23).

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{Action, Change, FeatureLevel, MaintainNodes, MaintenanceStep, Node, NodeId, Resource};
use tokio::time::Instant;

use super::{readable, select_nodes};
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{Common, FromQuery, OnlyPretty, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::cluster::rolling_restart;
use crate::routes::relay::is_up;

const MESSAGES: ResultMessages = ResultMessages {
    all: "All selected nodes restart, one after the other",
    some: "Some nodes do not restart",
    none: "No node restarts",
};

pub(in crate::routes) struct RestartParams(Option<Vec<String>>);

impl FromQuery for RestartParams {
    const COMMON: Common = Common::Pretty;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        query.list("nodes_list", format::NAMES).map(Self)
    }
}

/// Restarts the listed nodes, or all.
pub(in crate::routes) async fn restart_nodes(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(RestartParams(names)): Params<RestartParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    restart(&writer, &app, names).await
}

/// Restarts this node.
pub(in crate::routes) async fn restart_local_node(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<OnlyPretty>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    restart(&writer, &app, Some(vec![app.config().node_name.to_string()])).await
}

/// Orders a rolling restart and returns before it ends. The response lists the nodes that the caller may not restart, so
/// the permission is also checked here, on a linearizable read.
async fn restart(
    writer: &WriteContext,
    app: &App,
    names: Option<Vec<String>>,
) -> Result<ApiResponse<Items<String>>, Problem> {
    writer.refuse_key()?;
    let caller = writer.read(app).await?;
    let index = caller.view.index;
    let (is_implicit, mut failures) = (names.is_none(), FailedItems::default());
    let may_read = caller.scope(Action::ClusterRead);
    let names = names.map(|names| readable(names, &may_read, &mut failures)).transpose();
    let names = names.map_err(|problem| problem.at(index))?;
    let nodes = select_nodes(&caller, app, Action::ClusterRestart, names, &mut failures);
    let mut nodes = nodes.map_err(|problem| problem.at(index))?;
    nodes.retain(|(node, _)| may_read.allows(Resource::Node(&node.name)));
    if is_implicit && nodes.is_empty() {
        return Err(Problem::denied(Action::ClusterRestart).at(index));
    }
    let (up, away): (Vec<_>, Vec<_>) = nodes.into_iter().map(|(node, _)| node).partition(|node| is_up(node));
    away.iter().for_each(|node| failures.add(ErrorCode::NodeUnreachable, &node.name));
    let nodes: Vec<NodeId> = up.iter().map(|node| node.id).collect();
    if !nodes.is_empty() {
        let group = app.replica().group(Instant::now() + app.config().request_timeout).await?;
        if let Some(blocking) = rolling_restart::blocking_node(&nodes, &group.members, &caller.view.control) {
            return Err(blocked_by(blocking, may_read.allows(Resource::Node(&blocking.name))).at(index));
        }
        tracing::info!(user = %writer.user(), ?nodes, "restarting nodes");
        if caller.view.control.feature_level() >= FeatureLevel::FLEET_MAINTENANCE {
            let order = MaintainNodes { nodes, step: MaintenanceStep::OrderRestarts };
            app.propose_whole(writer, Change::MaintainNodes(order)).await?;
        } else {
            let nodes: BTreeSet<u64> = nodes.into_iter().map(NodeId::get).collect();
            rolling_restart::restart_without_log(app.replica(), nodes).await?;
        }
    }
    let names = up.iter().map(|node| node.name.to_string()).collect();
    ApiResponse::items(index, names, &failures, MESSAGES).map(ApiResponse::accepted)
}

/// Returns the response if a node that does not run prevents the restart of the others.
fn blocked_by(node: &Node, may_read: bool) -> Problem {
    let node = if may_read { format!("{} (id {})", node.name, node.id) } else { "another node".to_owned() };
    let cause = format!("no node restarts: {node} does not run or is unreachable, and the cluster needs the others");
    let advice = "start it, or remove it from the cluster, then try again; or restart the service of a node by hand";
    Problem::conflict(format!("{cause}; {advice}"))
}
