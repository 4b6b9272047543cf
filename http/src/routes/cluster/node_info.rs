//! Version and settings of one node.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::manager::NodeInfo;
use muster_control::Action;

use super::{NODES, select_nodes};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, NodeRef, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::problem::Problem;
use crate::routes::cluster::cluster_uuid;

/// Returns the version and the settings of a node.
pub(in crate::routes) async fn node_info(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(NodeRef(name)): PathParams<NodeRef>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeInfo>>, Problem> {
    info(&caller, &app, name)
}

/// Returns the version and the settings of this node.
pub(in crate::routes) async fn local_node_info(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeInfo>>, Problem> {
    info(&caller, &app, app.config().node_name.to_string())
}

fn info(caller: &ReadContext, app: &App, name: String) -> Result<ApiResponse<Items<NodeInfo>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(caller, app, Action::ClusterRead, Some(vec![name]), &mut failures)?;
    let items = nodes.iter().map(|_| NodeInfo {
        path: "/".to_owned(),
        version: app.manager_version().to_string(),
        kind: "server".to_owned(),
        max_agents: "unlimited".to_owned(),
        openssl_support: "yes".to_owned(),
        tz_offset: "+0000".to_owned(),
        tz_name: "UTC".to_owned(),
        uuid: Some(cluster_uuid::uuid(&app.config().cluster_name)),
    });
    ApiResponse::items(caller.view.index, items.collect(), &failures, NODES)
}
