//! Audit records of changes that go to an upstream manager. The log does not contain such a change, and the manager
//! knows only the user of muster. Reads of the enrollment password get a record too.

use muster_control::{
    Action, AuditKind, AuditReport, AuditResult, AuditSubject, AuditValue, Node, Resource, SubjectKind,
};
use sha2::{Digest as _, Sha256};

use super::manager_request::ManagerError;
use super::node_request::NodeRequest;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::response::problem::Problem;

const ACTION: &str = "change_manager";

/// Returns the report of a request. `of_caller` gets its action and target. The hash comes before the query, because a
/// long target is cut.
pub(crate) fn report(request: &NodeRequest, of_caller: impl FnOnce(&str, &str) -> AuditReport) -> AuditReport {
    let NodeRequest { method, path, query, body, .. } = request;
    let query = query.as_ref().map(|query| format!(", query {query}")).unwrap_or_default();
    let target = format!("{method} {path}, body sha256:{}{query}", hex::encode(Sha256::digest(body)));
    AuditReport { kind: AuditKind::Change, ..of_caller(ACTION, &target) }
        .with_parameter("method", AuditValue::text(method))
        .with_parameter("path", AuditValue::text(path))
}

/// Records a read of a node's settings, if the response shows the enrollment password to this caller.
///
/// # Errors
/// If the record may be missing.
pub(crate) async fn record_password_read(
    app: &App,
    caller: &ReadContext,
    node: &Node,
    path: &str,
) -> Result<(), Problem> {
    let shows_password = path.to_ascii_lowercase().starts_with("/manager/configuration/auth/")
        && caller.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name)).is_ok();
    if shows_password {
        app.record_secret_read(caller.report("read_enrollment_password", node.name.as_str())).await?;
    }
    Ok(())
}

/// Adds the node whose manager got the request, and the error, if there was one.
pub(crate) fn with_outcome(report: AuditReport, node: &Node, error: Option<&ManagerError>) -> AuditReport {
    let report = report.with_object(AuditSubject::with_id(SubjectKind::Node, node.id, Some(node.name.as_str())));
    match error {
        None => report,
        Some(error) if error.is_outcome_unknown() => report.with_result(AuditResult::Unknown, error.text()),
        Some(error) => report.with_result(AuditResult::Refused, error.text()),
    }
}
