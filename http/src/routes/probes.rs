//! Health probes and metrics. They need no token.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use muster_api::Raw;
use muster_api::probes::ProbeResult;
use muster_control::{Fitness, Node, NodeHealth};
use muster_raft::NotReady;

use crate::app::App;
use crate::metrics::render;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Checks whether this process has a fatal error of its storage or its Raft group. Without one, it should keep running.
pub(super) async fn healthz(State(app): State<Arc<App>>) -> Result<ApiResponse<ProbeResult>, Problem> {
    match app.replica().status().fatal {
        None => ApiResponse::stateless(&ProbeResult { status: "ok".to_owned() }),
        Some(cause) => Err(Problem::unavailable(format!("this node has a fatal error: {cause}"))),
    }
}

/// Checks whether this node is ready for requests.
pub(super) async fn readyz(State(app): State<Arc<App>>) -> Result<ApiResponse<ProbeResult>, Problem> {
    let status = app.replica().status();
    if status.is_ready() {
        return ApiResponse::new(status.applied, &ProbeResult { status: "ready".to_owned() });
    }
    let reasons: Vec<String> = status.not_ready.iter().map(ToString::to_string).collect();
    let problem = Problem::unavailable(format!("not ready: {}", reasons.join(", ")));
    Err(problem.because(status.not_ready.iter().map(|reason| reason.as_str())))
}

/// Applies the rule of the floating addresses, for a load balancer.
pub(super) async fn agents(State(app): State<Arc<App>>) -> Result<ApiResponse<ProbeResult>, Problem> {
    let (replica, control) = (app.replica(), app.replica().view().control);
    let is_open = |node: &&Node| node.draining_since.is_none() && !control.is_witness(node.id);
    let is_draining = control.node(replica.node_id()).is_some_and(|node| !is_open(&node));
    if is_draining || replica.status().not_ready.contains(&NotReady::Stopped) {
        return Err(Problem::not_found_without_code("this node is draining or stopping"));
    }
    let own = replica.health(replica.node_id()).fitness(Fitness::GRACE);
    let mut others = control.nodes().filter(is_open).filter(|node| node.lease_until.is_some());
    // A node or a manager that has just started may fail again.
    let is_better = |other: NodeHealth| other.alerting_for >= Fitness::GRACE && other.fitness(Duration::ZERO) > own;
    if others.any(|node| is_better(replica.health(node.id))) {
        return Err(Problem::unavailable("another node can serve agents better"));
    }
    ApiResponse::stateless(&ProbeResult { status: "ready".to_owned() })
}

/// Returns the metrics of this process.
pub(super) async fn metrics(State(app): State<Arc<App>>) -> Result<ApiResponse<Raw>, Problem> {
    let text = render(&app.registry).map_err(|error| Problem::internal(&error))?;
    Ok(ApiResponse::text(None, "application/openmetrics-text; version=1.0.0; charset=utf-8", text).described_as())
}
