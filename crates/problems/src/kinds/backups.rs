//! Nodes whose scheduled backup has failed, is old, is missing or is not protected.

use std::net::IpAddr;

use muster_control::{BackupStatus, Millis, Node, Timestamp};

use super::nodes::served_since;
use crate::advice::{Advice, Step, step};
use crate::facts::Facts;
use crate::installation::Installation;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

/// Time for which a backup may be late: 10 minutes. `MusterBackupOld` in `deploy/monitoring/alerts.yml` has the same.
const GRACE: Millis = Millis::from_secs(600);

const REPAIR: Advice = Advice {
    action: "Troubleshoot",
    steps: &[
        step(
            "On the node's host, read the log, and check that backup.directory has free space and the right owner. The node retries within a minute.",
            "{log} | grep backup | tail -n 20",
        ),
        step(
            "Until backups work again, save a snapshot manually.",
            "muster snapshot save backup.age --recipient PUBLIC_KEY",
        ),
    ],
    page: None,
};

const CREATE_KEY: Step = step("Create a key on your own machine, and keep the file safe.", "age-keygen -o backup.key");

const ADD_RECIPIENT: Step = step(
    "Add its public key under [backup] in muster.toml on each node, and restart the nodes.",
    "recipients = [\"PUBLIC_KEY\"]",
);

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "failed_backup",
        meaning: "A node's last scheduled backup failed. The problem is reported once the backup is 10 minutes overdue.",
        severity: "critical if no node has a current backup, otherwise warning",
        subject: Subject::Nodes,
        find: |facts| backups(facts, Fault::Failed),
        advice: REPAIR,
        manual: "docs/operations/backups.md#backup-settings",
        titles: ["Backup failed on {}", "Backups failed on {} nodes"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterBackupOld"),
    },
    Kind {
        name: "old_backup",
        meaning: "A node's scheduled backup is more than 10 minutes overdue.",
        severity: "critical if no node has a current backup, otherwise warning",
        subject: Subject::Nodes,
        find: |facts| backups(facts, Fault::Old),
        advice: REPAIR,
        manual: "docs/operations/backups.md#backup-settings",
        titles: ["Backup overdue on {}", "Backups overdue on {} nodes"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterBackupOld"),
    },
    Kind {
        name: "missing_backup",
        meaning: "Backups have been enabled on a node for 10 minutes, but the node has not written a backup yet.",
        severity: "critical if no node has a current backup, otherwise warning",
        subject: Subject::Nodes,
        find: |facts| backups(facts, Fault::Missing),
        advice: REPAIR,
        manual: "docs/operations/backups.md#backup-settings",
        titles: ["{} has no backup", "{} nodes have no backup"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterBackupOld"),
    },
    Kind {
        name: "no_backups",
        meaning: "No node writes scheduled backups, although the cluster has been running for longer than notify.no_backup_after. Development clusters on loopback addresses are exempt.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| Vec::from_iter(no_backups(facts)),
        advice: Advice {
            action: "Set up backups",
            steps: &[
                step(
                    "Set this key under [backup] in muster.toml on each node, and restart the nodes.",
                    "enabled = true",
                ),
                step(
                    "If you save snapshots with your own job, turn this warning off under [notify] in muster.toml.",
                    "no_backup_after = \"0s\"",
                ),
            ],
            page: None,
        },
        manual: "docs/operations/backups.md#backup-settings",
        titles: ["The cluster has no scheduled backups"; 2],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "plain_backups",
        meaning: "A node continues the unencrypted backups of an earlier version. Anyone who can read a backup has all agent keys.",
        severity: "warning",
        subject: Subject::Nodes,
        find: plain_backups,
        advice: Advice {
            action: "Encrypt the backups",
            steps: &[
                CREATE_KEY,
                ADD_RECIPIENT,
                step("If your storage encrypts the backups, add this line instead.", "unencrypted = true"),
            ],
            page: None,
        },
        manual: "docs/operations/backups.md#backup-settings",
        titles: ["The backups of {} are not encrypted", "The backups of {} nodes are not encrypted"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "exposed_backup_key",
        meaning: "A node has generated the key of its backups, and that key is still in its data directory. If the disk is lost, no copy of these backups can be opened. The problem ends within a minute after you have moved the key, or when the node has backup.recipients.",
        severity: "warning",
        subject: Subject::Nodes,
        find: exposed_keys,
        advice: Advice {
            action: "Secure the backup key",
            steps: &[
                step(
                    "Copy backup.key from the node's data directory to a safe place, and then delete it on the host. Each node has its own key.",
                    "scp root@HOST:/var/lib/muster/backup.key backup-{node}.key && ssh root@HOST rm /var/lib/muster/backup.key",
                ).only(Installation::HOSTS),
                CREATE_KEY.only(Installation::CONTAINERS),
                ADD_RECIPIENT.only(Installation::COMPOSE),
                step(
                    "Add its public key to your Helm values, and upgrade the release. The image has no tool for copying the node's own key.",
                    "backup:\n  recipients: [PUBLIC_KEY]",
                ).only(&[Installation::Kubernetes]),
            ],
            page: None,
        },
        manual: "docs/operations/backups.md#backup-settings",
        titles: ["The backup key of {} is still on the node", "The backup keys of {} nodes are still on the nodes"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
];

fn plain_backups(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |node: &Node| {
        let detail = format!("The backups of {} are not encrypted, and contain all agent keys.", node.name);
        Problem::of_node(node, Severity::Warning, None, detail)
    };
    facts.nodes().filter(|node| reports(facts, node, |status| status.lacks_key)).map(problem).collect()
}

fn exposed_keys(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |node: &Node| {
        let detail =
            format!("Only backup.key opens the backups of {}, and it is still on that node's disk.", node.name);
        Problem::of_node(node, Severity::Warning, None, detail)
    };
    facts.nodes().filter(|node| reports(facts, node, |status| status.exposes_key)).map(problem).collect()
}

/// Returns whether a node has set this flag in the report about its backups.
fn reports(facts: &Facts<'_>, node: &Node, flag: fn(&BackupStatus) -> Option<bool>) -> bool {
    facts.control.notifications().backups(node.id).and_then(flag) == Some(true)
}

fn no_backups(facts: &Facts<'_>) -> Option<Problem> {
    let is_local = |node: &Node| {
        node.address.as_str().parse().map_or(node.address.as_str() == "localhost", |ip: IpAddr| ip.is_loopback())
    };
    let has_backups = facts.control.nodes().any(|node| facts.control.notifications().backups(node.id).is_some());
    let limit = facts.limits.no_backup_after;
    // A rolling restart must not end the problem.
    let kind = KINDS.iter().find(|kind| kind.name == "no_backups")?.stored();
    let is_reported = facts.control.notifications().reported_of(kind).next().is_some();
    let is_due = !limit.is_zero() && (is_reported || facts.now.since(served_since(facts)?) >= Millis::from(limit));
    let detail = "No node writes scheduled backups. If the cluster's data is lost, every agent has to enroll again.";
    (is_due && !has_backups && !facts.nodes().all(is_local))
        .then(|| Problem::new(0, "cluster", Severity::Warning, None, detail.to_owned()))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Failed,
    Old,
    Missing,
}

fn backups(facts: &Facts<'_>, wanted: Fault) -> Vec<Problem> {
    let status_of = |node: &Node| facts.control.notifications().backups(node.id);
    let is_current = |status: &BackupStatus| status.newest.is_some() && !is_late(status, facts.now);
    let has_current = facts.control.nodes().filter_map(status_of).any(is_current);
    let severity = if has_current { Severity::Warning } else { Severity::Critical };
    let problem = |node: &Node| {
        let status = status_of(node)?;
        let (_, since, detail) = describe(node, status, facts.now).filter(|(fault, ..)| *fault == wanted)?;
        let is_due = is_late(status, facts.now) || facts.now.since(since) > GRACE;
        Some(Problem { is_due, ..Problem::of_node(node, severity, Some(since), detail) })
    };
    // A lost node is a problem already. Its backups matter only if no other node has a current one.
    facts.nodes().filter(|node| node.lease_until.is_some() || !has_current).filter_map(problem).collect()
}

fn is_late(status: &BackupStatus, now: Timestamp) -> bool {
    now.since(status.due_at()) > GRACE
}

/// Returns the kind, start and description of a node's problem, if it has one.
fn describe(node: &Node, status: &BackupStatus, now: Timestamp) -> Option<(Fault, Timestamp, String)> {
    let name = &node.name;
    if let Some(failure) = &status.failure {
        let detail = format!("The backup on {name} failed: {}. The node retries automatically.", failure.error);
        return Some((Fault::Failed, failure.since, detail));
    }
    if !is_late(status, now) {
        return None;
    }
    let advice = match node.lease_until {
        Some(_) => "Check that backup.directory is accessible, and read the node's log.",
        None => "The node is unreachable. Until it is back, run: muster snapshot save",
    };
    let interval = status.interval.to_short_text();
    Some(match status.newest {
        Some(_) => (
            Fault::Old,
            status.due_at(),
            format!("The newest backup on {name} is older than backup.interval = {interval}. {advice}"),
        ),
        None => (Fault::Missing, status.since, format!("{name} has no backup. {advice}")),
    })
}
