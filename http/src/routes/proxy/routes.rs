//! Routes of the operations that only one node or one upstream manager can handle. All of them require a token.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use muster_api::Operation;
use muster_api::wazuh::{cluster, manager};

use super::request;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::response::forwardable::Forwardable;
use crate::response::problem::Problem;
use crate::routes::openapi::registry::Routes;

/// Part of Wazuh that the operations of the analysis belong to.
pub(super) const ENGINE: &str = "the analysis engine";

/// First path segments of the analysis.
const ANALYSIS: [&str; 11] = [
    "ciscat",
    "decoders",
    "events",
    "lists",
    "logtest",
    "mitre",
    "rootcheck",
    "rules",
    "sca",
    "syscheck",
    "syscollector",
];

/// Components of which agents start a scan on request. muster handles these requests itself.
const SCANNING: [&str; 2] = ["rootcheck", "syscheck"];

/// Returns the routes.
pub(crate) fn router() -> Routes {
    let mut router = Routes::default()
        .add_forwarded(manager::ReloadManager)
        .add_forwarded(cluster::GetNodeConfiguration)
        .add_forwarded(cluster::SetNodeConfiguration)
        .add_forwarded(cluster::GetNodeSection)
        .add_forwarded(cluster::GetNodeDaemonStatistics)
        .add_forwarded(cluster::GetNodeStatistics)
        .add_forwarded(cluster::GetNodeHourlyStatistics)
        .add_forwarded(cluster::GetNodeWeeklyStatistics)
        .add_forwarded(cluster::GetNodeAnalysisStatistics)
        .add_forwarded(cluster::GetNodeReceiverStatistics)
        .add_forwarded(manager::GetManagerConfiguration)
        .add_forwarded(manager::SetManagerConfiguration)
        .add_forwarded(manager::GetManagerSection)
        .add_forwarded(manager::GetManagerDaemonStatistics)
        .add_forwarded(manager::GetManagerStatistics)
        .add_forwarded(manager::GetManagerHourlyStatistics)
        .add_forwarded(manager::GetManagerWeeklyStatistics)
        .add_forwarded(manager::GetManagerAnalysisStatistics)
        .add_forwarded(manager::GetManagerReceiverStatistics);
    for part in ANALYSIS {
        for method in ["GET", "POST", "DELETE", "PUT"] {
            if method != "PUT" || !SCANNING.contains(&part) {
                router = router.add_absent(method, &format!("/{part}"), ENGINE, handle_undeclared);
            }
            router = router.add_absent(method, &format!("/{part}/{{*rest}}"), ENGINE, handle_undeclared);
        }
    }
    router
}

impl Routes {
    /// Adds an operation that the node in its path handles, or the upstream manager of this node.
    fn add_forwarded<O: Operation<Response: 'static>>(self, operation: O) -> Self {
        self.add_upstream(operation, handle::<O::Response>)
    }
}

async fn handle<T>(
    State(app): State<Arc<App>>,
    caller: ReadContext,
    request: Request,
) -> Result<Forwardable<T>, Problem> {
    forward(&app, &caller, request).await
}

/// Handles an operation of the analysis engine that has a route of its own, but no result in the cluster.
///
/// # Errors
/// If the caller lacks a permission, or if no node can respond.
pub(in crate::routes) async fn forward<T>(
    app: &Arc<App>,
    caller: &ReadContext,
    request: Request,
) -> Result<Forwardable<T>, Problem> {
    request::handle(app, caller, request).await.map(Forwardable::forwarded)
}

async fn handle_undeclared(
    State(app): State<Arc<App>>,
    caller: ReadContext,
    request: Request,
) -> Result<Response, Problem> {
    request::handle(&app, &caller, request).await
}
