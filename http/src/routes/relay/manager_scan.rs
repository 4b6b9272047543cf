//! Starts a scan of a manager's own host, which is agent 000.
//!
//! Wazuh 4.14.7 sends this request to remoted, which does not know agent 000, so its API reports a scan that never starts.
//! The node therefore asks the manager's syscheckd itself.

use muster_api::Items;
use muster_control::{AgentId, Control};

use super::manager_request::{ManagerError, ask_manager};
use super::node_request::NodeRequest;
use super::stand_in;
use crate::app::App;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Path of the request to a node. Clients have no such route.
pub(crate) const PATH: &str = "/start-scan";

const MESSAGES: ResultMessages =
    ResultMessages { all: "The scan was requested", some: "", none: "No scan was requested" };

/// Starts the scan on the host whose results this node returns for agent 000.
///
/// # Errors
/// If that host has no manager, or if its syscheckd does not run.
pub(crate) async fn start(app: &App, control: &Control, user: &str) -> Result<(), ManagerError> {
    let here = app.replica().node_id();
    let node = stand_in(control, here).or(control.node(here)).ok_or(ErrorCode::NotReady)?;
    ask_manager(app, node, NodeRequest::new("PUT", PATH, user)).await.map(drop)
}

/// Handles the request of [`start`].
///
/// # Errors
/// If the response cannot be written.
pub(crate) async fn start_here(app: &App) -> Result<ApiResponse<Items<String>>, Problem> {
    let mut failures = FailedItems::default();
    match &app.config().scans {
        None => failures.add(ErrorCode::Manager, AgentId::MANAGER),
        Some(scans) => {
            if let Err(error) = scans.start_scan().await {
                let reason = format!("cannot reach wazuh-syscheckd on {}: {error}", app.config().node_name);
                failures.add_because(ErrorCode::ComponentUnreachable, &reason, AgentId::MANAGER);
            }
        }
    }
    ApiResponse::items(app.replica().view().index, Vec::new(), &failures, MESSAGES)
}
