//! The leader restarts the upstream managers, one after the other. The events of their agents wait meanwhile.
//!
//! A manager confirms a restart before it begins, and says nothing if the restart fails. So the proof is another start
//! time of its analysis daemon. The log has the previous one, and a new leader can continue to wait.

use std::time::Duration;

use muster_control::{
    Change, Control, MaintainNodes, MaintenanceStep, ManagerRestartState, Millis, Node, Outcome, ShortText,
};
use tokio::time::sleep;

use crate::app::App;
use crate::response::error_code::ErrorCode;
use crate::routes::cluster::validation::validate_manager;
use crate::routes::relay::manager_request::{ManagerError, ask_manager};
use crate::routes::relay::node_request::NodeRequest;

/// Time in which a manager must return.
const RESTART_TIMEOUT: Millis = Millis::from_secs(300);

/// Time in which a manager must give a verdict when its turn has come, and in which it must stop after the request.
const RESPONSE_TIMEOUT: Millis = Millis::from_secs(60);

/// Interval at which a manager that restarts is asked. By default, its API accepts 300 requests per minute.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// User of the requests, for the shares of users. No user has this name.
const USER: &str = "";

/// Returns the node whose manager restarts now or is the next one. No manager begins while a node restarts.
pub(super) fn next(control: &Control) -> Option<&Node> {
    let begun = control.nodes().find(|node| matches!(node.manager_state(), Some(ManagerRestartState::Begun(_))));
    let is_node_restarting = control.nodes().any(|node| node.restart.is_some_and(|order| order.began_at.is_some()));
    begun.or_else(|| control.nodes().find(|node| node.has_open_manager_restart()).filter(|_| !is_node_restarting))
}

/// Takes the next step for the manager of this node.
pub(super) async fn advance(app: &App, node: &Node) {
    let Some(restart) = &node.manager_restart else { return };
    let ManagerRestartState::Begun(before) = &restart.state else { return begin(app, node).await };
    let (timeout, why) = match analysis_start(app, node).await {
        Ok(started) if started != *before => {
            record(app, node, Some(ManagerRestartState::Restarted)).await;
            return;
        }
        // A leader may have ended before it sent the request.
        Ok(_) => (RESPONSE_TIMEOUT, "it keeps running, so the request was lost or had no effect: try again".to_owned()),
        Err(error) => {
            (RESTART_TIMEOUT, format!("after 5 minutes, {}; see logs/ossec.log of the manager", error.text()))
        }
    };
    if app.replica().now().since(restart.since) > timeout {
        record(app, node, Some(ManagerRestartState::Failed(ShortText::truncated(&why)))).await;
    } else {
        sleep(POLL_INTERVAL).await;
    }
}

/// Checks the configuration, which may have changed since the order, and requests the restart once.
async fn begin(app: &App, node: &Node) {
    let checked = match validate_manager(app, node, USER).await {
        Ok(true) => analysis_start(app, node).await.map(Some),
        Ok(false) => Ok(None),
        Err(error) if error.code == ErrorCode::NoUpstream => Ok(None),
        Err(error) => Err(error),
    };
    let state = match checked {
        Ok(started) => started.map(ManagerRestartState::Begun),
        Err(error) if error.code != ErrorCode::InvalidConfiguration && !has_waited(app) => {
            return sleep(POLL_INTERVAL).await;
        }
        Err(error) => Some(ManagerRestartState::Refused(ShortText::truncated(error.text()))),
    };
    let begins = matches!(state, Some(ManagerRestartState::Begun(_)));
    if record(app, node, state).await
        && begins
        && let Err(error) = ask_manager(app, node, NodeRequest::new("PUT", "/manager/restart", USER)).await
        && !error.is_outcome_unknown()
    {
        record(app, node, Some(ManagerRestartState::Failed(ShortText::truncated(error.text())))).await;
    }
}

/// Returns whether the present turn has lasted for [`RESPONSE_TIMEOUT`]. It began with the last step of any manager.
fn has_waited(app: &App) -> bool {
    let control = app.replica().view().control;
    let steps = control.nodes().filter_map(|node| node.manager_restart.as_ref());
    steps.map(|step| app.replica().now().since(step.since)).all(|age| age > RESPONSE_TIMEOUT)
}

/// Returns the start time of the analysis daemon. The API of a manager refuses this request until its restart has ended.
async fn analysis_start(app: &App, node: &Node) -> Result<ShortText, ManagerError> {
    let request = NodeRequest::new("GET", "/manager/daemons/stats?daemons_list=wazuh-analysisd", USER);
    let reply = ask_manager(app, node, request).await?;
    let started = reply.items.first().and_then(|daemon| daemon["uptime"].as_str()).map(ShortText::truncated);
    started.ok_or_else(|| ManagerError::new(ErrorCode::ManagerFailed, "wazuh-analysisd does not report its start time"))
}

/// Proposes a new state. Returns whether this proposal has set it.
async fn record(app: &App, node: &Node, state: Option<ManagerRestartState>) -> bool {
    let step =
        MaintainNodes { nodes: vec![node.id], step: MaintenanceStep::RecordManagerRestart, manager: state.clone() };
    let proposed = app.replica().propose(Change::MaintainNodes(step)).await;
    let is_set = proposed.is_ok_and(|proposed| proposed.outcome == Outcome::Done);
    match state.filter(|_| is_set) {
        Some(ManagerRestartState::Begun(_)) => tracing::info!(peer = %node.name, "restarting manager"),
        Some(ManagerRestartState::Restarted) => tracing::info!(peer = %node.name, "manager restarted"),
        Some(ManagerRestartState::Refused(why) | ManagerRestartState::Failed(why)) => {
            tracing::error!(peer = %node.name, %why, "manager restart failed, remaining restarts cancelled");
        }
        _ => {}
    }
    is_set
}
