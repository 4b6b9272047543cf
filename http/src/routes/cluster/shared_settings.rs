//! `GET /v1/cluster/members/{node_id}/shared-settings`

pub(in crate::routes) mod certificate;

use std::sync::Arc;

use axum::extract::State;
use muster_api::cluster::hosts::SharedSettings;
use muster_control::{Action, AuditSubject, Node, NodeId, Resource, SubjectKind};

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;
use crate::routes::relay::node_request::NodeRequest;

/// Path of the request with which a node asks another one. Clients have no such route.
pub(in crate::routes) const PATH: &str = "/shared-settings";

/// Action in the audit log.
pub(super) const ACTION: &str = "read_shared_settings";

/// Returns the settings of a node, with their secrets.
pub(in crate::routes) async fn shared_settings(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(id): PathParams<u64>,
    _: Params<NoParams>,
) -> Result<ApiResponse<SharedSettings>, Problem> {
    let (control, id) = (&caller.view.control, NodeId::new(id));
    let read = async {
        authorize(&caller)?;
        let node = control.node(id).filter(|node| is_up(node));
        ask(&app, node.ok_or_else(|| Problem::conflict(format!("no running node has the id {id}")))?).await
    };
    let object = AuditSubject::with_id(SubjectKind::Node, id, control.node(id).map(|node| node.name.as_str()));
    let report = caller.report(ACTION, &format!("node {id}")).with_object(object);
    ApiResponse::new(caller.view.index, &app.audited(report, read.await).await?)
}

/// Checks that the caller could also add a node.
fn authorize(caller: &ReadContext) -> Result<(), Problem> {
    let control = &caller.view.control;
    caller.authorize(Action::ClusterSnapshot, Resource::Nothing)?;
    control.nodes().try_for_each(|node| caller.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name)))?;
    caller.require_linearizable()
}

async fn ask(app: &App, node: &Node) -> Result<SharedSettings, Problem> {
    let request = NodeRequest::new("GET", PATH, "");
    let deadline = request.deadline(app.config());
    let reply = request.send(app, node.id, deadline).await;
    let reply = reply.map_err(|_| Problem::unavailable(format!("{} does not reply", node.name)))?;
    let result: Result<SharedSettings, String> = serde_json::from_slice(&reply.body)
        .map_err(|_| Problem::unavailable(format!("{} cannot send its settings now", node.name)))?;
    result.map_err(|reason| Problem::conflict(format!("{} cannot read its settings: {reason}", node.name)))
}

/// Returns the settings of this node, or the reason for the operator.
pub(in crate::routes) async fn own(app: &App) -> Result<SharedSettings, String> {
    let host = app.config().host.clone().ok_or("the node knows no files of its host")?;
    tokio::task::spawn_blocking(move || host.shared_settings()).await.map_err(|error| error.to_string())?
}
