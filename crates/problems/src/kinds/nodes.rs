//! Nodes that are lost, restored or short of disk space, and a cluster without fault tolerance.

use std::fmt::Write as _;

use muster_control::{
    Agent, ConditionKey, Duty, FaultCause, Millis, Node, NodeId, Notification, NotificationKind, NotificationText,
    ShortText, StatusCode, Timestamp,
};

use crate::advice::{Advice, Step, step};
use crate::facts::{Facts, Member};
use crate::found::{MAX_EXAMPLES, warning};
use crate::installation::Installation;
use crate::kind::{Kind, Occurrences, Pace, Subject};
use crate::problem::{Object, Problem, Severity, number_of};

/// Time for which the return of a node delays its next one: 24 h.
const RETURN_COUNTS_FOR: Millis = Millis::from_secs(86_400);

/// Starts a node, and shows why it has stopped.
pub(super) const START: &str = "{start}\n{log} | tail -n 50";

/// The replacement of a node whose data is lost or outdated, with one step for each installation.
const REPLACE: [Step; 4] = [
    step(
        "If the node's data is lost or outdated, remove the node, and create a join token on the first host. Then run the printed command on the new host.",
        "muster cluster remove --node {node} --discard-events\nsudo muster host token",
    ).only(&[Installation::Packages]),
    step(
        "If the node's data is lost or outdated, start a new node with an empty data directory and cluster.join = true. Then replace the old node.",
        "muster cluster replace --old {node} --new NEW_ID --peer-address HOST:PORT --discard-events",
    ).only(Installation::BY_HAND),
    step(
        "If the node's data is lost or outdated, check that the other nodes are healthy. Then follow \"Replace a node\" in docs/operations/compose.md.",
        "muster cluster status",
    ).only(Installation::COMPOSE),
    step(
        "If the node's data is lost or outdated, check that the other nodes are healthy. Then follow \"Replace a lost volume\" in deploy/helm/muster/README.md.",
        "muster cluster status",
    ).only(&[Installation::Kubernetes]),
];

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "restored_node",
        meaning: "A node's data directory was restored from an older copy, so the node no longer counts towards the quorum.",
        severity: "critical",
        subject: Subject::Nodes,
        find: restored,
        advice: Advice {
            action: "Replace the node",
            steps: &REPLACE,
            page: None,
        },
        manual: "docs/operations/lost-node.md#a-node-was-restored-from-an-older-copy",
        titles: ["{} was restored from an older copy", "{} nodes were restored from older copies"],
        pace: Pace::AtOnce,
        released: None,
        alert: Some("MusterNodeDown"),
    },
    Kind {
        name: "lost_node",
        meaning: "A node is down, or the other nodes cannot reach it. The problem is reported after the delay in notify.node_lost_after.",
        severity: "critical for a voter, warning for a learner",
        subject: Subject::Nodes,
        find: lost,
        advice: Advice {
            action: "Recover the node",
            steps: &[step("Start the node, and read its log.", START), REPLACE[0], REPLACE[1], REPLACE[2], REPLACE[3]],
            page: None,
        },
        manual: "docs/operations/lost-node.md#a-node-is-lost",
        titles: ["{} is unreachable", "{} nodes are unreachable"],
        pace: Pace::AtOnce,
        released: Some(Occurrences {
            detail: "It is down, or the other nodes cannot reach it.",
            current: lost_occurrence,
            amend: Some(amend_lost),
        }),
        alert: Some("MusterNodeDown"),
    },
    Kind {
        name: "quorum_at_risk",
        meaning: "Voting nodes are unreachable or unhealthy. If one more node fails, the cluster loses its quorum and cannot accept changes.",
        severity: "critical",
        subject: Subject::Nodes,
        find: |facts| Vec::from_iter(quorum_at_risk(facts).filter(|_| !facts.lacks_quorum)),
        advice: Advice {
            action: "Open the cluster",
            steps: &[step(
                "Do not stop any other node. Find the missing voters, and start or replace them.",
                "muster cluster status",
            )],
            page: Some("cluster"),
        },
        manual: "docs/operations/lost-node.md#a-node-is-lost",
        titles: ["Quorum at risk: no fault tolerance left"; 2],
        pace: Pace::AfterRestart,
        released: Some(Occurrences {
            detail: "If one more node fails, the cluster loses its quorum. These nodes are unreachable or lagging.",
            current: |facts, _| missing_voters(facts).map(|missing| number_of(missing.into_iter())),
            amend: Some(amend_quorum),
        }),
        alert: Some("MusterNodeDown"),
    },
    Kind {
        name: "too_few_voters",
        meaning: "The cluster has several nodes, but fewer than three are voters. If any voter fails, the cluster cannot accept changes.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| Vec::from_iter(too_few_voters(facts)),
        advice: Advice {
            action: "Add a voter",
            steps: &[
                step(
                    "Add hosts until the cluster has three. One host can be a witness, which votes but runs no manager. The leader promotes new nodes to voters, unless they have node.voter = false. Run this command on the first host to get a join command.",
                    "sudo muster host token",
                ).only(&[Installation::Packages]),
                step("Promote each learner that you have added by hand, until three nodes vote.", "muster cluster promote --node NODE"),
            ],
            page: Some("cluster"),
        },
        manual: "docs/operations/nodes.md#add-a-node",
        titles: ["Too few voters: no fault tolerance"; 2],
        pace: Pace::AfterRestart,
        released: None,
        alert: None,
    },
    Kind {
        name: "low_disk_space",
        meaning: "A node has less free space than notify.disk_space. If free space drops below raft.disk_reserve, the node rejects changes.",
        severity: "warning; critical below the reserve",
        subject: Subject::Nodes,
        find: low_disk_space,
        advice: Advice {
            action: "Free up space",
            steps: &[step(
                "Free up space on the file system that holds node.data_dir, or enlarge it. Never delete anything in the raft directory.",
                "df -h /var/lib/muster",
            )],
            page: None,
        },
        manual: "docs/operations/runbook.md#a-disk-is-full",
        titles: ["{} is low on disk space", "{} nodes are low on disk space"],
        pace: Pace::AtOnce,
        released: Some(Occurrences {
            detail: "If free space drops below raft.disk_reserve, the node rejects changes. Free up disk space.",
            current: low_disk_occurrence,
            amend: None,
        }),
        alert: Some("MusterDiskAlmostFull"),
    },
];

fn is_restored(facts: &Facts<'_>, node: &Node) -> bool {
    facts.member(node.id).is_some_and(|member| member.is_restored)
}

fn restored(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |node: &Node| {
        let detail = format!(
            "The data directory of {} was restored from an older copy, so the node no longer counts towards the quorum. Replace the node.",
            node.name
        );
        Problem::of_node(node, Severity::Critical, node.lease_changed_at, detail)
    };
    facts.nodes().filter(|node| is_restored(facts, node)).map(problem).collect()
}

fn lost(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |node: &Node| {
        let (severity, advice) = if facts.member(node.id).is_some_and(|member| !member.is_voter) {
            (Severity::Warning, "It is a learner, so the quorum is not affected. If it does not return, remove it.")
        } else {
            (Severity::Critical, "If its disk is lost, replace the node.")
        };
        let (name, health) = (&node.name, facts.member(node.id).map(|member| &member.health));
        let cause =
            health.and_then(|health| health.failure(Duty::Voting)).filter(|it| it.cause != FaultCause::NoReport);
        let cause = cause.map(|fault| format!(" It {}.", fault.detail)).unwrap_or_default();
        let detail = if facts.fault(node.id, &FaultCause::NoLeader).is_some() {
            format!(
                "{name} is running, but has no contact with the leader.{cause} Check the health of both nodes: muster cluster status."
            )
        } else {
            format!(
                "{name} is down, or the other nodes cannot reach it.{cause} Start it, or check its network. {advice}"
            )
        };
        let problem = Problem::of(vec![Object::node(node, None)], severity, node.lease_changed_at, detail).at(node);
        Problem { is_listed: !is_restored(facts, node), is_due: is_lost(facts, node), ..problem }
    };
    facts.nodes().filter(|node| node.lease_until.is_none()).map(problem).collect()
}

/// Only the removal of the node, or the notification that it is back, ends the condition.
fn lost_occurrence(facts: &Facts<'_>, node: u64) -> Option<u64> {
    facts.control.node(NodeId::new(node)).map(|_| 0)
}

fn amend_lost(facts: &Facts<'_>, nodes: &[u64], text: &mut NotificationText) {
    let has_voter = facts.voters().any(|voter| nodes.contains(&voter.node.get()));
    text.is_critical = has_voter && missing_voters(facts).is_some();
    let mut detail = text.detail.to_string();
    let homeless = facts.control.agents().iter().filter(|agent| is_from_lost_node(agent));
    let waiting = homeless.filter(|agent| agent.owner.is_some_and(|owner| nodes.contains(&owner.get()))).count();
    if waiting > 0 {
        let _ = write!(detail, " Agents that have not connected to another node yet: {waiting}.");
    }
    if text.is_critical {
        detail.push_str(" If one more node fails, the cluster loses its quorum.");
    } else if !has_voter {
        detail.push_str(" It is a learner, so the quorum is not affected.");
    }
    text.detail = ShortText::truncated(&detail);
}

/// Returns the nodes that were reported as lost and are back.
pub fn returned_nodes(facts: &Facts<'_>) -> Vec<ConditionKey> {
    let lost = facts.control.notifications().reported_of(NotificationKind::LostNode).map(|condition| condition.key);
    lost.filter(|key| facts.control.node(NodeId::new(key.object)).is_some_and(|node| is_back(facts, node))).collect()
}

/// Returns the notification about [`returned_nodes`].
pub fn returned_text(facts: &Facts<'_>, nodes: &[ConditionKey]) -> NotificationText {
    let nodes: Vec<_> = nodes.iter().map(|key| Object::new(key.object, &name(facts, key.object), None)).collect();
    let (titles, detail) = (["{} is back", "{} nodes are back"], "It is running and reachable again.");
    warning(NotificationKind::ReturnedNode, titles, detail, &Vec::from_iter(&nodes), facts)
}

fn quorum_at_risk(facts: &Facts<'_>) -> Option<Problem> {
    let missing = missing_voters(facts).filter(|_| facts.reader.reads_all(Subject::Nodes, facts.control))?;
    let names = missing.iter().map(|node| name(facts, *node)).collect::<Vec<_>>().join(", ");
    let detail = format!("If one more node fails, the cluster loses its quorum. Unreachable or unhealthy: {names}.");
    Some(Problem { count: Some(missing.len()), ..Problem::new(0, "", Severity::Critical, None, detail) })
}

/// A single node is a choice. With more, the operator expects that one of them may fail.
fn too_few_voters(facts: &Facts<'_>) -> Option<Problem> {
    let (nodes, voters) = (facts.members.len(), facts.voters().count());
    let detail = format!(
        "The cluster has {nodes} nodes, but only {voters} can vote. It needs three voters to survive a failure."
    );
    let is_found = nodes > 1 && voters < 3 && facts.reader.reads_all(Subject::Nodes, facts.control);
    is_found.then(|| Problem::new(0, "", Severity::Warning, None, detail))
}

fn amend_quorum(facts: &Facts<'_>, _: &[u64], text: &mut NotificationText) {
    let missing = missing_voters(facts).unwrap_or_default();
    text.is_critical = true;
    text.count = u32::try_from(missing.len()).unwrap_or(u32::MAX);
    text.examples = missing.iter().take(MAX_EXAMPLES).map(|node| ShortText::truncated(&name(facts, *node))).collect();
}

fn low_disk_space(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |node: &Node| {
        let low = facts.control.notifications().node(node.id).and_then(|reported| reported.low_disk);
        let free = low.map(|low| format!("{} MiB free", low.free_bytes >> 20));
        let (severity, state) = if facts.fault(node.id, &FaultCause::DiskFull).is_some() {
            (Severity::Critical, "has less free space than raft.disk_reserve, and is rejecting changes".to_owned())
        } else {
            (Severity::Warning, format!("is low on disk space ({} when first detected)", free.as_ref()?))
        };
        let detail = format!("{} {state}. Free up disk space.", node.name);
        Some(Problem::of(vec![Object::node(node, free)], severity, low.map(|low| low.since), detail).at(node))
    };
    facts.nodes().filter_map(problem).collect()
}

fn low_disk_occurrence(facts: &Facts<'_>, node: u64) -> Option<u64> {
    facts.control.notifications().node(NodeId::new(node))?.low_disk.map(|low| low.since.as_millis())
}

fn name(facts: &Facts<'_>, id: u64) -> String {
    facts.control.node_label(NodeId::new(id))
}

/// Returns the voters that cannot replace another node, if the cluster accepts no changes after one more failure.
fn missing_voters(facts: &Facts<'_>) -> Option<Vec<u64>> {
    let is_missing = |voter: &Member| {
        let is_unhealthy = |node| is_running(voter, node) && voter.health.failure(Duty::Voting).is_some();
        facts.control.node(voter.node).is_none_or(|node| is_unhealthy(node) || is_lost(facts, node))
    };
    let missing: Vec<u64> = facts.voters().filter(|voter| is_missing(voter)).map(|voter| voter.node.get()).collect();
    let majority = facts.voters().count() / 2 + 1;
    (!missing.is_empty() && facts.voters().count() - missing.len() <= majority).then_some(missing)
}

/// Returns whether a node has a lease or reports its health. Otherwise `lost_node` is its only problem.
pub(super) fn is_running(member: &Member, node: &Node) -> bool {
    node.lease_until.is_some() || member.health.is_known()
}

/// Returns whether a node is without a lease for longer than the limit, or was reported as lost and is not back.
fn is_lost(facts: &Facts<'_>, node: &Node) -> bool {
    let key = ConditionKey { kind: NotificationKind::LostNode, object: node.id.get() };
    if facts.control.notifications().occurrence(key).is_some() {
        return !is_back(facts, node);
    }
    // After an outage of the whole cluster, the other nodes have the same time to start.
    let since = served_since(facts).map(|open| open.max(lease_changed_at(node)));
    let is_over = |since: Timestamp| facts.now.since(since) >= Millis::from(facts.limits.node_lost_after);
    node.lease_until.is_none() && since.is_some_and(is_over)
}

/// Returns the time since which a node has a lease. `None`: no node has one.
pub(super) fn served_since(facts: &Facts<'_>) -> Option<Timestamp> {
    facts.control.nodes().filter(|node| node.lease_until.is_some()).map(lease_changed_at).min()
}

/// Returns whether a lost node runs again. After it was back once, it must run for twice the limit, and each further
/// return doubles this time. So a node that fails again and again does not send messages all night.
fn is_back(facts: &Facts<'_>, node: &Node) -> bool {
    if node.lease_until.is_none() {
        return false;
    }
    let is_return = |sent: &&Notification| {
        sent.text.kind == NotificationKind::ReturnedNode
            && facts.now.since(sent.at) < RETURN_COUNTS_FOR
            && sent.text.examples.iter().any(|name| name.as_str() == node.name.as_str())
    };
    let returns = facts.control.notifications().iter().filter(is_return).count();
    let factor = 2_u32.saturating_pow(u32::try_from(returns).unwrap_or(u32::MAX));
    let delay = facts.limits.node_lost_after.saturating_mul(factor);
    returns == 0 || facts.now.since(lease_changed_at(node)) >= Millis::from(delay)
}

/// Returns the time at which a node got its lease, or lost it.
pub(super) fn lease_changed_at(node: &Node) -> Timestamp {
    node.lease_changed_at.unwrap_or(node.started_at)
}

/// Returns whether an agent lost its session with its node, and has not connected since.
pub(super) fn is_from_lost_node(agent: &Agent) -> bool {
    agent.session.is_none() && agent.status_code == StatusCode::NodeLost && !agent.was_lost_before_its_node()
}
