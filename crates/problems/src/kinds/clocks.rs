//! Clocks of nodes that differ from the cluster clock.

use muster_control::{Node, NodeId, WrongClock};

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

/// Lead of the cluster clock from which it is critical, in seconds. A smaller one ends by itself within an hour.
const CRITICAL_LEAD: u64 = 360;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "cluster_clock_ahead",
        meaning: "The cluster clock is ahead of the system clock on most voting nodes. Maintenance windows and scheduled commands may start too early.",
        severity: "critical if the clock is at least six minutes ahead, otherwise warning",
        subject: Subject::Nodes,
        find: |facts| Vec::from_iter(cluster_ahead(facts)),
        advice: Advice {
            action: "Fix the clock",
            steps: &[
                step("First check the system time on each host, and correct it if it is wrong.", "timedatectl status"),
                step(
                    "If you cannot wait for the cluster clock to correct itself, save a snapshot. Then restore it with --reset-clock. This restarts all nodes and removes the API keys.",
                    "muster snapshot save before-reset.snapshot --unencrypted",
                ),
            ],
            page: None,
        },
        manual: "docs/operations/runbook.md#a-clock-is-wrong",
        titles: ["The cluster clock is ahead"; 2],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "wrong_clock",
        meaning: "A node's clock differs from the cluster clock.",
        severity: "warning",
        subject: Subject::Nodes,
        find: wrong_clocks,
        advice: Advice {
            action: "Fix the clock",
            steps: &[step(
                "On the node's host, enable time synchronization and check the result. No restart is needed.",
                "sudo timedatectl set-ntp true\ntimedatectl status",
            )],
            page: None,
        },
        manual: "docs/operations/runbook.md#a-clock-is-wrong",
        titles: ["Clock skew on {}", "Clock skew on {} nodes"],
        pace: Pace::Collected,
        released: None,
        alert: Some("MusterClockWrong"),
    },
];

/// Returns the clock of the median voter, if most voters are behind. Then the cluster clock is the problem, not theirs.
fn majority_behind(facts: &Facts<'_>) -> Option<WrongClock> {
    let clock_of =
        |node: NodeId| facts.control.node(node)?.lease_until.and(facts.control.notifications().node(node)?.wrong_clock);
    let mut clocks: Vec<_> = facts.voters().filter_map(|voter| clock_of(voter.node)).collect();
    clocks.sort_by_key(|clock| clock.ahead_seconds);
    clocks.get(facts.voters().count() / 2).copied().filter(|clock| clock.ahead_seconds < 0)
}

fn wrong_clocks(facts: &Facts<'_>) -> Vec<Problem> {
    let is_cluster_ahead = majority_behind(facts).is_some();
    let wrong = facts.running_nodes().filter_map(|(node, reported)| Some((node, reported.wrong_clock?)));
    let unexplained = wrong.filter(|(_, clock)| !is_cluster_ahead || clock.ahead_seconds >= 0);
    unexplained.map(|(node, clock)| wrong_clock(node, clock)).collect()
}

fn wrong_clock(node: &Node, clock: WrongClock) -> Problem {
    let detail = format!(
        "The clock on {} is {} {} the cluster clock. Check time synchronization on its host.",
        node.name,
        rounded(clock.ahead_seconds.unsigned_abs()),
        if clock.ahead_seconds > 0 { "ahead of" } else { "behind" },
    );
    Problem::of_node(node, Severity::Warning, Some(clock.since), detail)
}

fn cluster_ahead(facts: &Facts<'_>) -> Option<Problem> {
    let mut readable = facts.running_nodes().filter_map(|(_, reported)| reported.wrong_clock);
    let clock = majority_behind(facts).filter(|_| readable.any(|clock| clock.ahead_seconds < 0))?;
    let lead = clock.ahead_seconds.unsigned_abs();
    let (severity, repair) = if lead < CRITICAL_LEAD {
        (Severity::Warning, "")
    } else {
        (Severity::Critical, " To repair it now, save a snapshot and restore it with --reset-clock.")
    };
    let detail = format!(
        "The cluster clock is {} ahead of most voters. Check the system time on their hosts. If the system time is correct, maintenance windows and scheduled commands start too early. The cluster clock corrects itself in {}.{repair}",
        rounded(lead),
        rounded(lead.saturating_mul(10)),
    );
    Some(Problem::new(0, "", severity, Some(clock.since), detail))
}

/// Returns a duration in the largest unit of which it has at least two.
fn rounded(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds.saturating_add(length / 2) / length)
}
