//! Settings of the cluster and of the API, in the format of the Wazuh API.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use futures_util::future::join_all;
use muster_control::{Action, Control, Node, Resource};
use muster_raft::NodeRpcError;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::node_info::is_up;
use super::node_request::NodeRequest;
use super::{NODES, NodeType, NodesList, chosen, host};
use crate::app::App;
use crate::config::ApiConfig;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ItemsResponse};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Cluster settings of this node.
#[derive(Serialize)]
pub(super) struct LocalConfig<'a> {
    name: &'a str,
    node_name: &'a str,
    node_type: NodeType,
    /// Masked. muster has no cluster key, because nodes authenticate with certificates.
    key: &'static str,
    port: u16,
    bind_addr: &'a str,
    nodes: Vec<&'a str>,
    hidden: &'static str,
    disabled: bool,
}

impl<'a> LocalConfig<'a> {
    /// Returns the settings. The names of the nodes come from the state.
    pub(super) fn new(app: &'a App, control: &'a Control) -> Self {
        let config = app.config();
        let own = control.node_named(&config.node_name);
        let status = app.replica().status();
        let member = status.members.iter().find(|member| member.node_id == status.node_id);
        let port = member.and_then(|member| member.address.rsplit_once(':')?.1.parse().ok()).unwrap_or_default();
        Self {
            name: &config.cluster_name,
            node_name: config.node_name.as_str(),
            node_type: NodeType::of(status.node_id, status.leader),
            key: "*****",
            port,
            bind_addr: own.map_or("", host),
            nodes: control.nodes().map(host).collect(),
            hidden: "no",
            disabled: false,
        }
    }
}

/// Returns the cluster settings of this node.
pub(in crate::routes) async fn local_config(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let told = [LocalConfig::new(&app, &caller.view.control)];
    ApiResponse::json(caller.view.index, &ItemsResponse::new(told, 1, &FailedItems::default(), NODES))
}

/// Returns the API settings of this node, with the names that Wazuh uses. Settings that muster does not have show what it
/// does.
pub(in crate::routes) fn api_settings(config: &ApiConfig) -> Value {
    let [certificate, key] = &config.manager.tls_files;
    let allowed = json!({"allow": true});
    let settings = json!({
        "host": config.listen.iter().map(|address| address.ip().to_string()).collect::<Vec<_>>(),
        "port": config.listen.first().map_or(0, std::net::SocketAddr::port),
        "https": {
            "enabled": true,
            "key": key,
            "cert": certificate,
            "use_ca": false,
            "ca": "",
            "ssl_protocol": "auto",
            "ssl_ciphers": "",
        },
        "logs": {
            "level": config.manager.log_level,
            "format": if config.manager.logs_json { "json" } else { "plain" },
            "max_size": {"enabled": false, "size": "1M"},
        },
        "cors": {
            "enabled": false,
            "source_route": "*",
            "expose_headers": "*",
            "allow_headers": "*",
            "allow_credentials": false,
        },
        "access": {
            "max_login_attempts": config.failed_logins,
            "block_time": config.login_block.as_secs(),
            "max_request_per_minute": config.requests_per_minute,
        },
        "intervals": {"request_timeout": config.request_timeout.as_secs()},
        "drop_privileges": false,
        "experimental_features": false,
        "max_upload_size": config.max_body_bytes,
        "authentication_pool_size": config.logins_at_once,
        "upload_configuration": {
            "remote_commands": {
                "localfile": {"allow": true, "exceptions": []},
                "wodle_command": {"allow": true, "exceptions": []},
            },
            "limits": {"eps": allowed},
            "agents": {"allow_higher_versions": allowed},
            "indexer": allowed,
            "integrations": {"virustotal": {"public_key": {"allow": true, "minimum_quota": 240}}},
        },
    });
    json!({"node_name": config.node_name.as_str(), "node_api_config": settings})
}

/// Path of the request for the API settings of one node.
pub(in crate::routes) const API_CONFIG: &str = "/manager/api/config";

/// Timeout for the settings of another node.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests the API settings from another node.
async fn settings_of(app: &App, node: &Node) -> Result<Value, ErrorCode> {
    if !is_up(node) {
        return Err(ErrorCode::NodeUnreachable);
    }
    let request = NodeRequest { method: "GET".to_owned(), path: API_CONFIG.to_owned(), ..NodeRequest::default() };
    let deadline = Instant::now() + NODE_TIMEOUT.min(app.config().request_timeout);
    let reply = request.send(app, node.id, deadline).await.map_err(|why| match why {
        NodeRpcError::NoHandler => ErrorCode::NodeElsewhere, // an earlier version
        _ => ErrorCode::NodeUnreachable,
    })?;
    let body: Option<Value> = serde_json::from_slice(&reply.body).ok().filter(|_| reply.is_success());
    let item = body.and_then(|mut body| body.pointer_mut("/data/affected_items/0").map(Value::take));
    item.ok_or(ErrorCode::NodeUnreachable)
}

/// Returns the API settings of the nodes. They are not in the log, so each node is asked for its own.
pub(in crate::routes) async fn api_config(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NodesList(names)): Params<NodesList>,
) -> Result<ApiResponse, Problem> {
    let mut failures = FailedItems::default();
    let nodes = chosen(&caller, &app, Action::ClusterReadApiConfig, names, &mut failures)?;
    let settings = join_all(nodes.iter().map(|(node, _)| async {
        if node.name == app.config().node_name { Ok(api_settings(app.config())) } else { settings_of(&app, node).await }
    }));
    let mut told = Vec::with_capacity(nodes.len());
    for (settings, (node, _)) in settings.await.into_iter().zip(&nodes) {
        match settings {
            Ok(settings) => told.push(settings),
            Err(code) => failures.add(code, &node.name),
        }
    }
    ApiResponse::json(caller.view.index, &ItemsResponse::new(&told, told.len(), &failures, NODES))
}

/// Returns the API settings of this node.
pub(in crate::routes) async fn local_api_config(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse, Problem> {
    caller.authorize(Action::ClusterReadApiConfig, Resource::Node(&app.config().node_name))?;
    let own = [api_settings(app.config())];
    ApiResponse::json(caller.view.index, &ItemsResponse::new(&own, 1, &FailedItems::default(), NODES))
}
