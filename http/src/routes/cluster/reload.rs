//! `PUT /cluster/analysisd/reload`: each upstream manager reloads its ruleset.

use std::sync::Arc;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::Items;
use muster_api::wazuh::cluster::NodeReload;
use muster_control::{Action, Resource};
use serde_json::Value;

use super::{NodesList, readable, select_nodes};
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::params::Params;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;
use crate::routes::relay::node_request::{NodeRequest, deadline};

/// Path of the request to one node.
pub(crate) const RELOAD: &str = "/manager/analysisd/reload";

const MESSAGES: ResultMessages = ResultMessages {
    all: "The ruleset was reloaded on all selected nodes",
    some: "The ruleset was not reloaded on some nodes",
    none: "The ruleset was not reloaded on any node",
};

/// Requests the reload from all nodes, or from the listed ones.
pub(in crate::routes) async fn reload(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(NodesList(names)): Params<NodesList>,
    _: NoBody,
) -> Result<ApiResponse<Items<NodeReload>>, Problem> {
    writer.refuse_key()?;
    let caller = writer.read(&app).await?;
    let (is_implicit, mut failures) = (names.is_none(), FailedItems::default());
    let may_read = caller.scope(Action::ClusterRead);
    let names = names.map(|names| readable(names, &may_read, &mut failures)).transpose()?;
    let mut nodes = select_nodes(&caller, &app, Action::ClusterRestart, names, &mut failures)?;
    nodes.retain(|(node, _)| may_read.allows(Resource::Node(&node.name)));
    if is_implicit && nodes.is_empty() {
        return Err(Problem::denied(Action::ClusterRestart).at(caller.view.index));
    }
    // A request to a machine that is switched off would wait for a timeout.
    let (nodes, down): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|(node, _)| is_up(node) || node.id == app.replica().node_id());
    down.iter().for_each(|(node, _)| failures.add(ErrorCode::NotReloaded, &node.name));
    let deadline = deadline(app.config());
    let replies = join_all(nodes.iter().map(|(node, _)| {
        let (method, path, user) = ("PUT".to_owned(), RELOAD.to_owned(), writer.user().to_string());
        NodeRequest { method, path, user, ..NodeRequest::default() }.send(&app, node.id, deadline)
    }));
    let mut reloaded = Vec::new();
    for (reply, (node, _)) in replies.await.into_iter().zip(&nodes) {
        let body: Option<Value> = reply.ok().and_then(|reply| serde_json::from_slice(&reply.body).ok());
        match body.filter(|body| body["error"] == 0) {
            Some(body) => {
                let message = body.pointer("/data/affected_items/0/msg").unwrap_or(&body["message"]);
                reloaded.push(NodeReload {
                    name: node.name.to_string(),
                    msg: message.as_str().unwrap_or_default().to_owned(),
                });
            }
            None => failures.add(ErrorCode::NotReloaded, &node.name),
        }
    }
    ApiResponse::items(caller.view.index, reloaded, &failures, MESSAGES)
}
