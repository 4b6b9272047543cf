//! Routes of the operations that only one node or one upstream manager can handle. All of them require a token.

use std::pin::Pin;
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

/// Part of Wazuh that an operation belongs to.
#[derive(Clone, Copy)]
struct Part {
    name: &'static str,
    /// Whether a manager without agents can handle the operation.
    is_of_manager: bool,
}

const SCANS: Part = Part {
    name: "a manager with connected agents; agents start their scans by their own configuration",
    is_of_manager: false,
};
const ENGINE: Part = Part { name: "the analysis engine", is_of_manager: true };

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

/// Components of which agents start a scan on request.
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
            let whole = if method == "PUT" && SCANNING.contains(&part) { SCANS } else { ENGINE };
            router = router.add_absent(method, &format!("/{part}"), ENGINE.name, handler(whole));
            router = router.add_absent(method, &format!("/{part}/{{*rest}}"), ENGINE.name, handler(ENGINE));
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
    request::handle(app, caller, request, ENGINE.is_of_manager, ENGINE.name).await.map(Forwardable::forwarded)
}

type ResponseFuture = Pin<Box<dyn Future<Output = Result<Response, Problem>> + Send>>;

/// Returns a handler for the operations of a part.
fn handler(
    part: Part,
) -> impl Fn(State<Arc<App>>, ReadContext, Request) -> ResponseFuture + Clone + Send + Sync + 'static {
    move |State(app), caller, request| {
        Box::pin(async move { request::handle(&app, &caller, request, part.is_of_manager, part.name).await })
    }
}
