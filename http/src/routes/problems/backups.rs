//! Nodes whose scheduled backup has failed, is old or is missing.

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{BackupStatus, Control, Millis, Node, Resource, Timestamp};

use crate::routes::read_scopes::ReadScopes;

/// Time for which a backup may be late: 10 minutes. `MusterBackupOld` in `deploy/monitoring/alerts.yml` has the same.
const GRACE: Millis = Millis::from_secs(600);

/// Returns one problem for each node whose backups need attention. They are critical if no node has a current backup.
pub(super) fn backups(control: &Control, scopes: &ReadScopes) -> Vec<ClusterProblem> {
    let now = control.clock();
    let scheduled = || control.nodes().filter_map(|node| Some((node, control.notifications().backups(node.id)?)));
    let has_current = scheduled().any(|(_, status)| status.newest.is_some() && !is_late(status, now));
    let severity = if has_current { Severity::Warning } else { Severity::Critical };
    // A lost node is a problem already. Its backups matter only if no other node has a current one.
    let listed = scheduled().filter(|(node, _)| node.lease_until.is_some() || !has_current);
    listed
        .filter(|(node, _)| scopes.nodes.allows(Resource::Node(&node.name)))
        .filter_map(|(node, status)| {
            let (kind, since, detail) = describe(node, status, now)?;
            let problem = ClusterProblem::new(kind, severity.clone(), Some(since), detail);
            Some(ClusterProblem { node: Some(node.name.to_string()), ..problem })
        })
        .collect()
}

fn is_late(status: &BackupStatus, now: Timestamp) -> bool {
    now.since(status.due_at()) > GRACE
}

/// Returns the kind, start and description of a node's problem, if it has one.
fn describe(node: &Node, status: &BackupStatus, now: Timestamp) -> Option<(ProblemKind, Timestamp, String)> {
    let name = &node.name;
    if let Some(failure) = &status.failure {
        let detail = format!("The backup of node {name} failed: {}. The node tries again by itself.", failure.error);
        return Some((ProblemKind::FailedBackup, failure.since, detail));
    }
    if !is_late(status, now) {
        return None;
    }
    let advice = match node.lease_until {
        Some(_) => "Check that its backup.directory responds, and read its log.",
        None => "The node is lost. Until it is back, run: muster snapshot save",
    };
    let interval = status.interval.to_short_text();
    Some(match status.newest {
        Some(_) => (
            ProblemKind::OldBackup,
            status.due_at(),
            format!("The newest backup of node {name} is older than backup.interval = {interval}. {advice}"),
        ),
        None => (ProblemKind::MissingBackup, status.since, format!("Node {name} has no backup. {advice}")),
    })
}
