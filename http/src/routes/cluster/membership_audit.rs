//! Audit records of membership changes. The state machine does not see their author, so the node reports them.

use std::sync::Arc;

use muster_control::{AuditReport, AuditResult, AuditSubject, AuditValue, Control, LogIndex, NodeId, SubjectKind};
use muster_raft::{Group, Member, MembersChange, View};
use tokio::time::Instant;

use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::response::problem::Problem;

/// Returns the report of a change, as if it succeeds.
pub(super) fn report(
    writer: &WriteContext,
    control: &Control,
    members: &[Member],
    change: &MembersChange,
) -> AuditReport {
    let (action, target, nodes) = match change {
        MembersChange::Add { node, address } => {
            let has_moved = members.iter().any(|member| member.node_id == *node && member.address != *address);
            (if has_moved { "move_node" } else { "add_node" }, format!("node {node} at {address}"), vec![*node])
        }
        MembersChange::Promote(node) => ("promote_node", format!("node {node}"), vec![*node]),
        MembersChange::AddVoters(nodes) => ("promote_node", "learners".to_owned(), nodes.clone()),
        MembersChange::Remove(node) => ("remove_node", format!("node {node}"), vec![*node]),
        MembersChange::Replace { old, new } => ("replace_node", format!("node {old} by node {new}"), vec![*old, *new]),
        MembersChange::TransferLeadership { from, to } => {
            let [old, new] = [from, to].map(|node| node.map_or("any node".to_owned(), |node| format!("node {node}")));
            ("transfer_leadership", format!("from {old} to {new}"), from.iter().chain(to).copied().collect())
        }
    };
    let object =
        |id: NodeId| AuditSubject::with_id(SubjectKind::Node, id, control.node(id).map(|node| node.name.as_str()));
    let report = nodes.into_iter().map(object).fold(writer.report(action, &target), AuditReport::with_object);
    let (from, to) = match change {
        MembersChange::Add { address, .. } => return report.with_parameter("peer_address", AuditValue::text(address)),
        MembersChange::Replace { old, new } => (Some(*old), Some(*new)),
        MembersChange::TransferLeadership { from, to } => (*from, *to),
        MembersChange::Promote(_) | MembersChange::AddVoters(_) | MembersChange::Remove(_) => return report,
    };
    let number = |node: NodeId| AuditValue::Number(node.get());
    report.with_parameter("from_node", from.map(number)).with_parameter("to_node", to.map(number))
}

/// Changes the members and records the result. `before` is a linearizable view.
///
/// # Errors
/// If the change is refused, or its outcome is unknown.
pub(super) async fn change(
    app: Arc<App>,
    before: View,
    report: AuditReport,
    change: MembersChange,
    set_at: Option<LogIndex>,
) -> Result<Group, Problem> {
    let status = app.replica().status();
    if matches!(change, MembersChange::Remove(old) | MembersChange::Replace { old, .. } if old == status.node_id) {
        // After its own removal, this node cannot propose a record.
        app.audit.record(report.clone().with_result(AuditResult::Unknown, "the node removes itself")).await;
    }
    let deadline = Instant::now() + app.settings().request_timeout;
    let result = app.replica().change_members(change.clone(), set_at, deadline).await;
    let was_in_effect = result.as_ref().is_ok_and(|group| match change {
        MembersChange::TransferLeadership { .. } => status.leader == Some(group.leader),
        MembersChange::Remove(node) => before.control.is_removed_node(node),
        _ => group.set_at <= before.index,
    });
    app.audited(if was_in_effect { report.unchanged() } else { report }, result.map_err(Problem::from)).await
}
