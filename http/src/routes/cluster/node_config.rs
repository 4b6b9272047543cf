//! Settings of the cluster and of the API, in the format of the Wazuh API.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::Items;
use muster_api::wazuh::Anything;
use muster_api::wazuh::cluster::{LocalConfiguration, YesNo};
use muster_api::wazuh::manager::{AccessLimits, ApiConfiguration, ApiIntervals, ApiSettings};
use muster_control::{Action, Control, Node, Resource};
use muster_raft::NodeRpcError;
use serde_json::json;
use tokio::time::Instant;

use super::{NODES, NodesList, host, node_type, select_nodes};
use crate::app::App;
use crate::config::ApiConfig;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;
use crate::routes::relay::node_request::NodeRequest;

/// Returns the cluster settings of this node. The addresses of the nodes come from the state.
pub(super) fn cluster_settings(app: &App, control: &Control) -> LocalConfiguration {
    let config = app.config();
    let own = control.node_named(&config.node_name);
    let status = app.replica().status();
    let member = status.members.iter().find(|member| member.node_id == status.node_id);
    let port = member.and_then(|member| member.address.rsplit_once(':')?.1.parse().ok()).unwrap_or_default();
    LocalConfiguration {
        name: config.cluster_name.clone(),
        node_name: config.node_name.to_string(),
        node_type: node_type(control, status.node_id, status.leader),
        key: "*****".to_owned(),
        port,
        bind_addr: own.map_or("", host).to_owned(),
        nodes: control.nodes().map(|node| host(node).to_owned()).collect(),
        hidden: YesNo::No,
        disabled: false,
    }
}

/// Returns the cluster settings of this node.
pub(in crate::routes) async fn local_config(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<LocalConfiguration>>, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let items = vec![cluster_settings(&app, &caller.view.control)];
    ApiResponse::items(caller.view.index, items, &FailedItems::default(), NODES)
}

/// Returns the API settings of this node, with the names that Wazuh uses. Settings that muster does not have show what it
/// does.
pub(in crate::routes) fn api_settings(config: &ApiConfig) -> ApiConfiguration {
    let [certificate, key] = &config.manager.tls_files;
    let allowed = json!({"allow": true});
    let none: [&str; 0] = [];
    let settings = ApiSettings {
        host: config.settings.listen.iter().map(|address| address.ip().to_string()).collect(),
        port: config.settings.listen.first().map_or(0, std::net::SocketAddr::port),
        https: Anything(json!({
            "enabled": true,
            "key": key,
            "cert": certificate,
            "use_ca": false,
            "ca": "",
            "ssl_protocol": "auto",
            "ssl_ciphers": "",
        })),
        logs: Some(Anything(json!({
            "level": config.manager.log_level,
            "format": if config.manager.logs_json { "json" } else { "plain" },
            "max_size": {"enabled": false, "size": "1M"},
        }))),
        cors: Anything(json!({
            "enabled": false,
            "source_route": "*",
            "expose_headers": "*",
            "allow_headers": "*",
            "allow_credentials": false,
        })),
        access: AccessLimits {
            max_login_attempts: config.settings.failed_logins,
            block_time: config.settings.login_block.as_secs(),
            max_request_per_minute: config.settings.requests_per_minute,
        },
        intervals: ApiIntervals { request_timeout: config.settings.request_timeout.as_secs() },
        drop_privileges: false,
        experimental_features: false,
        max_upload_size: config.settings.max_body_bytes,
        authentication_pool_size: config.settings.logins_at_once,
        upload_configuration: Some(Anything(json!({
            "remote_commands": {
                "localfile": {"allow": true, "exceptions": none},
                "wodle_command": {"allow": true, "exceptions": none},
            },
            "limits": {"eps": allowed},
            "agents": {"allow_higher_versions": allowed},
            "indexer": allowed,
            "integrations": {"virustotal": {"public_key": {"allow": true, "minimum_quota": 240}}},
        }))),
    };
    ApiConfiguration { node_name: config.node_name.to_string(), node_api_config: settings }
}

/// Path of the request for the API settings of one node.
pub(in crate::routes) const API_CONFIG: &str = "/manager/api/config";

/// Timeout for the settings of another node.
const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Requests the API settings from another node.
pub(super) async fn settings_of(app: &App, node: &Node) -> Result<ApiConfiguration, ErrorCode> {
    if !is_up(node) {
        return Err(ErrorCode::NodeUnreachable);
    }
    let request = NodeRequest { method: "GET".to_owned(), path: API_CONFIG.to_owned(), ..NodeRequest::default() };
    let deadline = Instant::now() + NODE_TIMEOUT.min(app.settings().request_timeout);
    let reply = request.send(app, node.id, deadline).await.map_err(|why| match why {
        NodeRpcError::NoHandler => ErrorCode::NodeElsewhere, // the node is starting
        _ => ErrorCode::NodeUnreachable,
    })?;
    let body: Option<Items<ApiConfiguration>> = serde_json::from_slice(&reply.body).ok().filter(|_| reply.is_success());
    let item = body.and_then(|body| body.data.affected_items.into_iter().next());
    item.ok_or(ErrorCode::NodeUnreachable)
}

/// Returns the API settings of the nodes. They are not in the log, so each node reports its own.
pub(in crate::routes) async fn api_config(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NodesList(names)): Params<NodesList>,
) -> Result<ApiResponse<Items<ApiConfiguration>>, Problem> {
    let mut failures = FailedItems::default();
    let nodes = select_nodes(&caller, &app, Action::ClusterReadApiConfig, names, &mut failures)?;
    let settings = join_all(nodes.iter().map(|(node, _)| async {
        if node.name == app.config().node_name { Ok(api_settings(app.config())) } else { settings_of(&app, node).await }
    }));
    let mut items = Vec::with_capacity(nodes.len());
    for (settings, (node, _)) in settings.await.into_iter().zip(&nodes) {
        match settings {
            Ok(settings) => items.push(settings),
            Err(code) => failures.add(code, &node.name),
        }
    }
    ApiResponse::items(caller.view.index, items, &failures, NODES)
}

/// Returns the API settings of this node.
pub(in crate::routes) async fn local_api_config(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<ApiConfiguration>>, Problem> {
    caller.authorize(Action::ClusterReadApiConfig, Resource::Node(&app.config().node_name))?;
    let own = vec![api_settings(app.config())];
    ApiResponse::items(caller.view.index, own, &FailedItems::default(), NODES)
}
