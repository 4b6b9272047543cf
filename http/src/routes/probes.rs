//! Health probes and metrics. They need no token.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Raw;
use muster_api::probes::ProbeResult;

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

/// Returns the metrics of this process.
pub(super) async fn metrics(State(app): State<Arc<App>>) -> Result<ApiResponse<Raw>, Problem> {
    let text = render(&app.registry).map_err(|error| Problem::internal(&error))?;
    Ok(ApiResponse::text(None, "application/openmetrics-text; version=1.0.0; charset=utf-8", text).described_as())
}
