//! `PUT /cluster/analysisd/reload`: each upstream manager reloads its ruleset.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::cluster::NodeReload;
use muster_control::{Action, AuditReport, Node, Resource};

use super::{NodesList, readable, select_nodes};
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::params::Params;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::audit;
use crate::routes::relay::manager_request::{ManagerError, ManagerReply, ask_manager};
use crate::routes::relay::node_request::NodeRequest;

/// Path of the request to one node.
pub(crate) const RELOAD: &str = "/manager/analysisd/reload";

const MESSAGES: ResultMessages = ResultMessages {
    all: "The ruleset was reloaded on all selected nodes",
    some: "The ruleset was not reloaded on some nodes",
    none: "The ruleset was not reloaded on any node",
};

/// Requests the reload from all nodes except witnesses, or from the listed ones.
///
/// The managers reload one after the other, because a reload can crash the analysis daemon of Wazuh before 4.14.11.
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
    nodes.retain(|(node, _)| !(is_implicit && caller.view.control.is_witness(node.id)));
    if is_implicit && nodes.is_empty() {
        return ApiResponse::items(caller.view.index, Vec::new(), &failures, MESSAGES);
    }
    let request = NodeRequest::new("PUT", RELOAD, writer.user().as_str());
    let report = audit::report(&request, |action, target| writer.report(action, target));
    writer.submit().note_effect();
    // The task writes its audit records also if the client disconnects.
    let selected: Vec<Node> = nodes.iter().map(|(node, _)| (*node).clone()).collect();
    let in_turn = tokio::spawn(async move {
        let mut replies = Vec::new();
        for node in &selected {
            replies.push(reload_one(&app, node, request.clone(), report.clone()).await);
        }
        replies
    });
    let mut reloaded = Vec::new();
    for (reply, (node, _)) in in_turn.await.map_err(|error| Problem::internal(&error))?.into_iter().zip(&nodes) {
        match reply {
            Ok(ManagerReply { items, message, .. }) => {
                let msg = items.first().and_then(|item| item["msg"].as_str()).map_or(message, str::to_owned);
                reloaded.push(NodeReload { name: node.name.to_string(), msg });
            }
            Err(error) if error.code == ErrorCode::NotReloaded => error.add_to(&mut failures, &node.name),
            Err(error) => failures.add_because(ErrorCode::NotReloaded, error.text(), &node.name),
        }
    }
    ApiResponse::items(caller.view.index, reloaded, &failures, MESSAGES)
}

async fn reload_one(
    app: &App,
    node: &Node,
    request: NodeRequest,
    report: AuditReport,
) -> Result<ManagerReply, ManagerError> {
    let reply = ask_manager(app, node, request).await;
    let has_no_manager = reply.as_ref().is_err_and(|error| *error == ErrorCode::NotReloaded.into());
    if !has_no_manager {
        app.audit.record(audit::with_outcome(report, node, reply.as_ref().err())).await;
    }
    reply
}
