//! `/cluster`: the cluster in the format of the Wazuh API. The leader is shown as the master, all other nodes as
//! workers. Clients read the settings of a manager from the master, so a witness that leads is shown as a worker.

pub(crate) mod api_info;
pub(crate) mod cluster_uuid;
mod daemons;
mod health;
pub(crate) mod impact;
pub(crate) mod join;
pub(crate) mod join_tokens;
mod logs;
pub(crate) mod manager_config;
pub(crate) mod members;
mod membership_audit;
pub(crate) mod node_config;
mod node_info;
pub(crate) mod node_statistics;
pub(crate) mod raft_status;
mod reload;
mod restart;
pub(crate) mod rolling_restart;
pub(crate) mod shared_settings;
pub(crate) mod snapshot;
pub(crate) mod state_hash;
pub(crate) mod validation;
pub(crate) mod version_check;

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::Anything;
use muster_api::wazuh::cluster::{ClusterNode, ClusterStatus, LocalNode, NodeType, YesNo};
use muster_api::{Items, Object};
use muster_control::{Action, Control, LogIndex, Node, NodeId, NodeName, Resource, Scope};

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::table::{Cell, Table, TableList};
use crate::openapi::schema;
use crate::request::format;
use crate::request::format::Format;
use crate::request::params::{FromQuery, NoParams, Params};
use crate::request::permission_filter::permitted;
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::stand_in;

pub(super) use self::daemons::{local_node_status, node_status};
pub(super) use self::health::healthcheck;
pub(super) use self::logs::{local_node_logs, local_node_logs_summary, node_logs, node_logs_summary};
pub(super) use self::node_config::{api_config, local_api_config, local_config};
pub(super) use self::node_info::{local_node_info, node_info};
pub(super) use self::reload::reload;
pub(super) use self::restart::{restart_local_node, restart_nodes};
pub(super) use self::validation::{local_validation, synchronization, validation};

const TABLE: Table<4> = Table(["name", "type", "version", "ip"]);

const NODES: ResultMessages = ResultMessages {
    all: "All selected nodes information was returned",
    some: "Some nodes information was not returned",
    none: "No nodes information was returned",
};

/// Returns the role of a node in the Wazuh API.
fn node_type(control: &Control, node: NodeId, leader: Option<NodeId>) -> NodeType {
    let master = leader.map(|leader| stand_in(control, leader).map_or(leader, |other| other.id));
    if master == Some(node) { NodeType::Master } else { NodeType::Worker }
}

/// Returns the nodes with their types: the master first, then sorted by id.
fn nodes_of(control: &Control, leader: Option<NodeId>) -> Vec<(&Node, NodeType)> {
    let mut nodes: Vec<_> = control.nodes().map(|node| (node, node_type(control, node.id, leader))).collect();
    nodes.sort_by_key(|(_, kind)| *kind != NodeType::Master);
    nodes
}

/// Returns the named nodes that the caller may read.
fn readable(names: Vec<String>, scope: &Scope, failures: &mut FailedItems) -> Result<Vec<String>, Problem> {
    let may = |name: &String| {
        name.parse().map_or_else(|_| scope.allows_unknown_node(), |name| scope.allows(Resource::Node(&name)))
    };
    permitted(names, scope.action(), may, failures)
}

/// Returns the nodes that a request selects, the master first. `names` selects nodes by name; without it, all nodes are
/// selected. Nodes for which the caller lacks the permission are left out, and unknown names become failures.
///
/// # Errors
/// If names are given and the caller has the permission for none of them.
fn select_nodes<'a>(
    caller: &'a ReadContext,
    app: &App,
    action: Action,
    names: Option<Vec<String>>,
    failures: &mut FailedItems,
) -> Result<Vec<(&'a Node, NodeType)>, Problem> {
    let control = &caller.view.control;
    let scope = caller.scope(action);
    let names = names.map(|names| readable(names, &scope, failures)).transpose()?;
    for name in names.iter().flatten() {
        if name.parse::<NodeName>().ok().and_then(|name| control.node_named(&name)).is_none() {
            failures.add(ErrorCode::UnknownNode, name);
        }
    }
    let is_selected = |node: &Node| {
        scope.allows(Resource::Node(&node.name))
            && names.as_ref().is_none_or(|names| names.iter().any(|name| name == node.name.as_str()))
    };
    let mut nodes = nodes_of(control, app.replica().status().leader);
    nodes.retain(|(node, _)| is_selected(node));
    Ok(nodes)
}

/// Returns the node with this name. `None` if there is none.
///
/// # Errors
/// If the caller lacks the permission for the node.
pub(super) fn named<'a>(
    caller: &'a ReadContext,
    app: &App,
    action: Action,
    name: &str,
) -> Result<Option<&'a Node>, Problem> {
    let nodes = select_nodes(caller, app, action, Some(vec![name.to_owned()]), &mut FailedItems::default())?;
    Ok(nodes.first().map(|(node, _)| *node))
}

/// Returns the response for a request that failed for one node.
pub(super) fn failed(index: LogIndex, code: ErrorCode, name: &str) -> Result<ApiResponse<Items<Anything>>, Problem> {
    let mut failures = FailedItems::default();
    failures.add(code, name);
    ApiResponse::items(index, Vec::new(), &failures, NODES)
}

/// Names of nodes in the query.
pub(super) struct NodesList(Option<Vec<String>>);

impl FromQuery for NodesList {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        query.list("nodes_list", format::NAMES).map(Self)
    }
}

/// Returns the address of a node, without a port.
fn host(node: &Node) -> &str {
    let address = node.address.as_str();
    match address.parse::<std::net::IpAddr>() {
        Ok(_) => address,
        Err(_) => muster_control::peer_host(address),
    }
}

/// Returns whether the cluster is running. If a linearizable read succeeds, it is. Only a stale read can report that it
/// is not.
pub(super) async fn status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Object<ClusterStatus>>, Problem> {
    caller.authorize(Action::ClusterStatus, Resource::Nothing)?;
    let running = if app.replica().status().leader.is_some() { YesNo::Yes } else { YesNo::No };
    let enabled = if is_standalone(&caller.view.control, &app.config().cluster_name) { YesNo::No } else { YesNo::Yes };
    ApiResponse::new(caller.view.index, &Object::new(ClusterStatus { enabled, running }))
}

/// Returns whether the cluster continues a manager without a cluster: it has never had a second node, and the setup has named
/// it after the host.
///
/// That manager's alerts have no `cluster.name`. Only if the cluster is disabled, the dashboard filters on `manager.name`,
/// which the earlier and the new alerts have.
fn is_standalone(control: &muster_control::Control, cluster_name: &str) -> bool {
    control.nodes().map(super::agents::row::host_name).eq([cluster_name]) && control.removed_nodes().next().is_none()
}

pub(super) struct NodesParams {
    names: Option<Vec<String>>,
    kind: Option<NodeType>,
    list: TableList,
}

const NODE_TYPE: Format = Format {
    name: "node type",
    accepts: |text| ["worker", "master"].iter().any(|word| word.eq_ignore_ascii_case(text)),
    schema: || schema::words(["worker", "master"]),
};

impl FromQuery for NodesParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let kind = match query.text("type", NODE_TYPE)?.as_deref() {
            None => None,
            Some("worker") => Some(NodeType::Worker),
            Some("master") => Some(NodeType::Master),
            Some(_) => return Err(Problem::refused(ErrorCode::NodeType)), // the correct word, but in upper case
        };
        Ok(Self { names: query.list("nodes_list", format::NAMES)?, kind, list: TABLE.take(query)?.exactly() })
    }
}

/// Lists the nodes.
pub(super) async fn nodes(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NodesParams { names, kind, list }): Params<NodesParams>,
) -> Result<ApiResponse<Items<ClusterNode>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(&caller, &app, Action::ClusterRead, names, &mut failures)?;
    let nodes = nodes.into_iter().filter(|(_, of)| kind.is_none_or(|kind| kind == *of));
    let version = api_info::plain(app.manager_version());
    let records = nodes.map(|(node, kind)| {
        [node.name.as_str(), kind.as_str(), &version, host(node)].map(|text| Cell::Text(text.to_owned()))
    });
    let listed = TABLE.list(records, &list);
    ApiResponse::rows(caller.view.index, listed.items, listed.total, &failures, NODES)
}

/// Returns the name and the role of this node.
pub(super) async fn local_info(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<LocalNode>>, Problem> {
    let config = app.config();
    caller.authorize(Action::ClusterRead, Resource::Node(&config.node_name))?;
    let kind = node_type(&caller.view.control, app.replica().node_id(), app.replica().status().leader);
    let info = vec![LocalNode { node: config.node_name.to_string(), cluster: config.cluster_name.clone(), kind }];
    ApiResponse::items(caller.view.index, info, &FailedItems::default(), NODES)
}
