//! Information about one node, and the state of its parts under the names of Wazuh's daemons.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::manager::{DaemonState, NodeDaemons, NodeInfo};
use muster_control::{Action, Node};
use serde::Serialize;

use super::{NODES, select_nodes};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, NodeRef, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::problem::Problem;
use crate::routes::cluster::cluster_uuid;
use crate::routes::relay::is_up;

/// Wazuh's daemons. Those that muster replaces run as long as the node does. Some others are reported as running
/// because Wazuh clients require them (`docs/reference/wazuh-api.md`, section 2.23).
const DAEMONS: [(&str, Part); 16] = [
    ("wazuh-agentlessd", Part::Absent),
    ("wazuh-analysisd", Part::Expected),
    ("wazuh-authd", Part::Ours),
    ("wazuh-csyslogd", Part::Absent),
    ("wazuh-monitord", Part::Ours),
    ("wazuh-execd", Part::Expected),
    ("wazuh-integratord", Part::Absent),
    ("wazuh-logcollector", Part::Absent),
    ("wazuh-maild", Part::Absent),
    ("wazuh-remoted", Part::Ours),
    ("wazuh-reportd", Part::Absent),
    ("wazuh-syscheckd", Part::Absent),
    ("wazuh-clusterd", Part::Ours),
    ("wazuh-modulesd", Part::Expected),
    ("wazuh-db", Part::Ours),
    ("wazuh-apid", Part::Ours),
];

/// Relation of a Wazuh daemon to muster.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// muster does its work.
    Ours,
    /// Clients require it to run.
    Expected,
    /// muster does not do its work, and clients do not require it.
    Absent,
}

/// Returns the state of the daemons of a node.
pub(in crate::routes) async fn node_status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(NodeRef(name)): PathParams<NodeRef>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeDaemons>>, Problem> {
    status(&caller, &app, name)
}

/// Returns the state of the daemons of this node.
pub(in crate::routes) async fn local_node_status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeDaemons>>, Problem> {
    status(&caller, &app, app.config().node_name.to_string())
}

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

fn status(caller: &ReadContext, app: &App, name: String) -> Result<ApiResponse<Items<NodeDaemons>>, Problem> {
    one(caller, app, name, |node| {
        let state =
            |part| if part != Part::Absent && is_up(node) { DaemonState::Running } else { DaemonState::Stopped };
        NodeDaemons(DAEMONS.iter().map(|(daemon, part)| ((*daemon).to_owned(), state(*part))).collect())
    })
}

fn info(caller: &ReadContext, app: &App, name: String) -> Result<ApiResponse<Items<NodeInfo>>, Problem> {
    one(caller, app, name, |_| NodeInfo {
        path: "/".to_owned(),
        version: app.config().manager_version.to_string(),
        kind: "server".to_owned(),
        max_agents: "unlimited".to_owned(),
        openssl_support: "yes".to_owned(),
        tz_offset: "+0000".to_owned(),
        tz_name: "UTC".to_owned(),
        uuid: Some(cluster_uuid::uuid(&app.config().cluster_name)),
    })
}

/// Returns the result of `describe` for one node. An unknown node becomes a failure.
fn one<T: Serialize>(
    caller: &ReadContext,
    app: &App,
    name: String,
    describe: impl Fn(&Node) -> T,
) -> Result<ApiResponse<Items<T>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(caller, app, Action::ClusterRead, Some(vec![name]), &mut failures)?;
    let items: Vec<T> = nodes.into_iter().map(|(node, _)| describe(node)).collect();
    ApiResponse::items(caller.view.index, items, &failures, NODES)
}
