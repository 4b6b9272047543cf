//! Audit records of changes that go to an upstream manager. The log does not contain such a change, and the manager
//! knows only the user of muster.

use muster_control::{AuditKind, AuditReport, AuditResult, AuditSubject, Node, SubjectKind};
use sha2::{Digest as _, Sha256};

use super::manager_request::ManagerError;
use super::node_request::NodeRequest;
use crate::extract::read_context::ReadContext;

/// Action of the records.
pub(crate) const ACTION: &str = "change_manager";

/// Returns the target of a record. The hash comes before the query, because a long text is cut.
pub(crate) fn target(request: &NodeRequest) -> String {
    let NodeRequest { method, path, query, body, .. } = request;
    let query = query.as_ref().map(|query| format!(", query {query}")).unwrap_or_default();
    format!("{method} {path}, body sha256:{}{query}", hex::encode(Sha256::digest(body)))
}

/// Returns the report of a request whose permissions a read has checked.
pub(crate) fn report(caller: &ReadContext, request: &NodeRequest) -> AuditReport {
    AuditReport { kind: AuditKind::Change, ..caller.report(ACTION, &target(request)) }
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
