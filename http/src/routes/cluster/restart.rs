//! Restart of nodes and of their upstream managers (`docs/internals/wazuh-api.md`, sections 2.17 and 2.23).

use std::sync::Arc;

use axum::extract::State;
use futures_util::future::join_all;
use muster_api::Items;
use muster_control::{Action, Change, Control, MaintainNodes, MaintenanceStep, Node, NodeId, Resource};
use tokio::time::Instant;

use super::validation::validate_manager;
use super::{readable, select_nodes};
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{Common, FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::cluster::rolling_restart;
use crate::routes::relay::{is_up, manager_name};

const MESSAGES: ResultMessages = ResultMessages {
    all: "All selected nodes restart, one after the other",
    some: "Some nodes do not restart",
    none: "No node restarts",
};

const WITH_MANAGERS: ResultMessages = ResultMessages {
    all: "The managers of all selected nodes restart, one after the other, and then the nodes. \
          GET /v1/cluster/members has the result for each manager",
    some: "Some of the selected nodes or managers do not restart",
    ..MESSAGES
};

const WITHOUT_MANAGERS: ResultMessages = ResultMessages {
    all: "All selected nodes restart, one after the other. No manager restarts: that needs upstream.url",
    ..MESSAGES
};

/// Parameter `managers`. Without it, the managers restart if that is possible.
pub(in crate::routes) struct Managers(Option<bool>);

impl FromQuery for Managers {
    const COMMON: Common = Common::Pretty;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self(query.parsed("managers", format::BOOLEAN, |text| Ok(format::boolean(text)))?.flatten()))
    }
}

pub(in crate::routes) struct RestartParams(Option<Vec<String>>, Managers);

impl FromQuery for RestartParams {
    const COMMON: Common = Common::Pretty;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self(query.list("nodes_list", format::NAMES)?, Managers::take(query)?))
    }
}

/// Restarts the listed nodes, or all.
pub(in crate::routes) async fn restart_nodes(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(RestartParams(names, managers)): Params<RestartParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    restart(writer, &app, names, managers).await
}

/// Restarts this node. On a witness, it restarts the node whose manager the other requests below `/manager` reach.
pub(in crate::routes) async fn restart_local_node(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(managers): Params<Managers>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let name = manager_name(&app, &app.replica().view().control).to_string();
    restart(writer, &app, Some(vec![name]), managers).await
}

/// Orders a rolling restart and returns before it ends. The response lists the nodes that the caller may not restart, so
/// the permission is also checked here, on a linearizable read.
async fn restart(
    writer: WriteContext,
    app: &App,
    names: Option<Vec<String>>,
    Managers(managers): Managers,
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
    let mut messages = MESSAGES;
    if !nodes.is_empty() {
        let group = app.replica().group(Instant::now() + app.settings().request_timeout).await?;
        if let Some(blocking) = rolling_restart::blocking_node(&nodes, &group.members, &caller.view.control) {
            return Err(blocked_by(blocking, may_read.allows(Resource::Node(&blocking.name))).at(index));
        }
        let mut step = MaintenanceStep::OrderRestarts;
        if managers != Some(false) {
            match check_managers(app, &caller.view.control, &up, writer.user().as_str(), &mut failures).await? {
                Verdict::Valid => (step, messages) = (MaintenanceStep::OrderRestartsWithManagers, WITH_MANAGERS),
                Verdict::Invalid => {
                    return ApiResponse::items(index, Vec::new(), &failures, MESSAGES).map(ApiResponse::accepted);
                }
                Verdict::NoManager if managers.is_none() => messages = WITHOUT_MANAGERS,
                Verdict::NoManager => {
                    return Err(Problem::conflict("no node restarts: to restart managers, set upstream.url").at(index));
                }
            }
        }
        tracing::info!(user = %writer.user(), ?nodes, ?step, "restarting nodes");
        app.propose_whole(writer, Change::MaintainNodes(MaintainNodes::new(nodes, step))).await?;
    }
    let names = up.iter().map(|node| node.name.to_string()).collect();
    ApiResponse::items(index, names, &failures, messages).map(ApiResponse::accepted)
}

/// Result of the check of the managers.
enum Verdict {
    /// There are managers, and all accept their configuration.
    Valid,
    /// A manager rejects its configuration, or gives no verdict.
    Invalid,
    /// No manager can be restarted.
    NoManager,
}

/// Lets the managers of these nodes check their configuration, and adds those that fail.
///
/// # Errors
/// If managers restart already. One that has begun might not read a newer configuration.
async fn check_managers(
    app: &App,
    control: &Control,
    nodes: &[&Node],
    user: &str,
    failures: &mut FailedItems,
) -> Result<Verdict, Problem> {
    if control.nodes().any(Node::has_open_manager_restart) {
        return Err(Problem::conflict("managers are restarting: wait with `muster cluster wait`, then try again"));
    }
    let verdicts = join_all(nodes.iter().map(|node| validate_manager(app, node, user))).await;
    let has_manager = nodes.iter().zip(&verdicts).any(|(node, verdict)| match verdict.as_ref().map_err(|it| it.code) {
        Ok(has_manager) => *has_manager,
        Err(ErrorCode::NoUpstream) => false,
        Err(ErrorCode::NodeUnreachable | ErrorCode::NodeElsewhere) => control.ruleset().host(node.id).is_some(),
        Err(_) => true,
    });
    if !has_manager {
        return Ok(Verdict::NoManager);
    }
    let mut result = Verdict::Valid;
    for (node, verdict) in nodes.iter().zip(verdicts) {
        let Err(error) = verdict else { continue };
        error.add_to(failures, &node.name);
        // A node that does not know the API of its manager restarts alone.
        if error.code != ErrorCode::NoUpstream {
            result = Verdict::Invalid;
        }
    }
    Ok(result)
}

/// Returns the response if a node that does not run prevents the restart of the others.
fn blocked_by(node: &Node, may_read: bool) -> Problem {
    let node = if may_read { format!("{} (id {})", node.name, node.id) } else { "another node".to_owned() };
    let cause = format!("cannot restart: {node} is down or unreachable, and the other nodes are needed for quorum");
    let advice = "start it, or remove it from the cluster, then try again; or restart the service of a node by hand";
    Problem::conflict(format!("{cause}; {advice}"))
}
