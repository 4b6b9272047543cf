//! Hosts that differ from the others, and edits on a host that the cluster has undone or ignores.

use std::collections::BTreeSet;

use muster_control::{HostFacts, Millis, Node, SettingsDigest};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::installation::Installation;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

/// Time without a further change before a difference is notified. Operators change one host after the other.
const CHANGE_TAKES: Millis = Millis::from_secs(600);

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "host_drift",
        meaning: "A setting that must match on all hosts is different on one host. Agents that move to that host may trigger different alerts, or miss active responses. The problem is reported after ten minutes.",
        severity: "critical for ossec.conf, its scripts and local_internal_options.conf, otherwise warning",
        subject: Subject::Nodes,
        find: drift,
        advice: Advice {
            action: "Sync the hosts",
            steps: &[
                step(
                    "Fix the host that differs, or copy another node's settings to that host. The command shows the differences first. It does not copy local_internal_options.conf: edit that file yourself, and restart the manager.",
                    "sudo muster host sync --from NODE",
                ).only(Installation::HOSTS),
                step(
                    "Compare the nodes. Then correct the files that are mounted into the container that differs, and restart that container.",
                    "muster cluster compare",
                ).only(Installation::CONTAINERS),
                step(
                    "If the difference is intended, list the section under [node] in this node's muster.toml, and restart the node.",
                    "own_settings = [\"<integration>\"]",
                ),
            ],
            page: None,
        },
        manual: "docs/operations/configuration-drift.md#what-is-compared",
        titles: ["{} differs from the other hosts", "{} nodes differ from the other hosts"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "local_edit",
        meaning: "Someone has changed agents, groups, rules or settings directly on a manager host, where the change has no effect. A change that the node has reverted stays listed for an hour.",
        severity: "warning",
        subject: Subject::Nodes,
        find: edits,
        advice: Advice {
            action: "Reapply the change",
            steps: &[step(
                "On the node's host, run the command from the problem's description. Then check that the problem has cleared.",
                "muster problems",
            )],
            page: None,
        },
        manual: "docs/operations/configuration-drift.md#edits-on-a-host",
        titles: ["A local edit on {} has no effect", "{} local edits have no effect"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
];

/// Returns one problem for each host that differs from the majority. In a tie, the oldest node is right.
fn drift(facts: &Facts<'_>) -> Vec<Problem> {
    let hosts: Vec<_> = facts.running_hosts().collect();
    let since = hosts.iter().map(|(_, host)| host.changed_at).max();
    let mut problems = Vec::new();
    for (node, host) in &hosts {
        let (mut parts, mut others) = (Vec::new(), BTreeSet::new());
        for SettingsDigest { part, digest, .. } in host.settings.iter().filter(|one| !one.is_own) {
            let usual = usual_digest(&hosts, part.as_str());
            if usual != Some(*digest) {
                parts.push(part.as_str());
                let agreeing = hosts.iter().filter(|(_, other)| shared_digest(other, part.as_str()) == usual);
                others.extend(agreeing.map(|(other, _)| other.name.as_str()));
            }
        }
        if parts.is_empty() {
            continue;
        }
        let (severity, effect) = if parts.iter().copied().any(SettingsDigest::decides_detection) {
            (Severity::Critical, " The same event may trigger a different alert or active response on this node.")
        } else {
            (Severity::Warning, "")
        };
        let others = Vec::from_iter(others).join(", ");
        let detail = format!("{} differs from {others} in {}.{effect}", node.name, describe(&parts));
        let is_due = since.is_some_and(|since| facts.now.since(since) >= CHANGE_TAKES);
        problems.push(Problem { is_due, ..Problem::of_node(node, severity, since, detail) });
    }
    problems
}

fn shared_digest(host: &HostFacts, part: &str) -> Option<u64> {
    host.part(part).filter(|one| !one.is_own).map(|one| one.digest)
}

fn usual_digest(hosts: &[(&Node, &HostFacts)], part: &str) -> Option<u64> {
    let digests: Vec<u64> = hosts.iter().filter_map(|(_, host)| shared_digest(host, part)).collect();
    // Of equal maxima, `max_by_key` returns the last.
    digests.iter().rev().copied().max_by_key(|digest| digests.iter().filter(|other| *other == digest).count())
}

/// Names parts of the settings, with their files.
pub(crate) fn describe(parts: &[&str]) -> String {
    let file = |part: &str| match part.chars().next() {
        Some('<') => " of ossec.conf",
        Some('[') => " of muster.toml",
        _ => "",
    };
    let groups = parts.chunk_by(|one, next| file(one) == file(next));
    groups.map(|group| group.join(", ") + file(group[0])).collect::<Vec<_>>().join(", and in ")
}

fn edits(facts: &Facts<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (node, host) in facts.running_hosts() {
        for edit in &host.edits {
            let detail = format!("{}: {}", node.name, edit.detail);
            problems.push(Problem::of_part(node, edit.subject.as_str(), Severity::Warning, Some(edit.since), detail));
        }
    }
    problems
}
