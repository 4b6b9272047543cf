//! Forwards a change to upstream managers, and records it in the audit log.

use std::sync::Arc;

use axum::response::Response;
use muster_control::{AuditReport, LogIndex, Node};

use super::local::handle_at;
use super::reply_memory::buffered;
use crate::app::App;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::audit;
use crate::routes::relay::manager_request::{ManagerError, ManagerReply};
use crate::routes::relay::node_request::NodeRequest;
use crate::upstream::{Unmodified, UpstreamRequestError};

/// Sends the request to the managers of all these nodes, one after the other. Returns the response of the first one that
/// fails, or that of the last one.
///
/// # Errors
/// If a node or its manager does not respond.
///
/// # Cancel safety
/// The requests and their records are completed also if the client disconnects.
pub(super) async fn forward(
    app: &Arc<App>,
    nodes: Vec<Node>,
    request: NodeRequest,
    report: AuditReport,
    index: LogIndex,
) -> Result<Response, Problem> {
    let app = Arc::clone(app);
    let task = tokio::spawn(async move {
        let (mut result, mut has_failed) = (Err(Problem::no_route()), false);
        let mut may_have_effect = false;
        for node in &nodes {
            let (response, error) = send(&app, node, request.clone(), index).await;
            // A node without a manager refuses the change itself.
            let is_own = |response: &Response| {
                response.status().is_success() && response.extensions().get::<Unmodified>().is_none()
            };
            if !response.as_ref().is_ok_and(is_own) {
                app.audit.record(audit::with_outcome(report.clone(), node, error.as_ref())).await;
            }
            may_have_effect |= response.as_ref().is_ok_and(|response| response.status().is_success())
                || error.as_ref().is_some_and(ManagerError::is_outcome_unknown);
            if !has_failed {
                (result, has_failed) = (response, error.is_some());
            }
        }
        // The error of one host says that nothing was changed. Another node has already rendered it as a response.
        let is_outage =
            result.as_ref().ok().is_none_or(|response| matches!(response.status().as_u16(), 401 | 429 | 500..));
        if is_outage && may_have_effect && nodes.len() > 1 {
            return Err(Problem::incomplete("the request failed on one manager, and may have been applied on others"));
        }
        result
    });
    task.await.unwrap_or_else(|error| Err(Problem::internal(&error).after_effect()))
}

/// Returns the response, and the reason if the change was not made.
async fn send(
    app: &Arc<App>,
    node: &Node,
    request: NodeRequest,
    index: LogIndex,
) -> (Result<Response, Problem>, Option<ManagerError>) {
    let read = match handle_at(app, node, request, index).await {
        Ok(response) => buffered(response).await.map_err(|_| UpstreamRequestError::OutcomeUnknown.into()),
        Err(problem) => Err(problem),
    };
    match read {
        Ok((parts, body)) => {
            let error = ManagerReply::parse(parts.status.as_u16(), true, &body).err();
            (Ok(Response::from_parts(parts, body.into())), error)
        }
        Err(problem) => {
            let code = if problem.is_outcome_unknown() { ErrorCode::TimedOut } else { ErrorCode::ManagerFailed };
            let error = ManagerError::new(code, problem.detail());
            (Err(problem), Some(error))
        }
    }
}
