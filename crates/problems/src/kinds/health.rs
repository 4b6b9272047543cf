//! The faults in the health verdicts of the nodes. A cause without a kind of its own is an `unhealthy_node`.

use muster_control::{AgentAccess, Duty, FaultCause, NodeFault, NodeHealth};

use super::nodes::is_running;
use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::installation::Installation;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "alerts_disk_full",
        meaning: "A manager has no disk space for alerts. Its node queues the events, and moves its agents to hosts that can raise alerts.",
        severity: "critical",
        subject: Subject::Nodes,
        find: |facts| problems(facts, |health| health.fault(&FaultCause::AlertsDiskFull)),
        advice: Advice {
            action: "Free up space",
            steps: &[step(
                "Free up space on the file system that holds the manager's alerts. Do not restart the node first, because it cannot start on a full disk.",
                "sudo df -h /var/ossec/logs/alerts",
            )],
            page: None,
        },
        manual: "docs/operations/runbook.md#a-managers-disk-is-full",
        titles: ["{} has no disk space for alerts", "{} nodes have no disk space for alerts"],
        pace: Pace::AtOnce,
        released: None,
        alert: Some("MusterManagerInterfaceDown"),
    },
    Kind {
        name: "unhealthy_node",
        meaning: "A running node is failing a health check, for example because its Raft log is stalled, its peer certificate has expired or other nodes cannot connect to it. The problem description gives the cause.",
        severity: "critical if the node cannot vote, otherwise warning",
        subject: Subject::Nodes,
        find: |facts| problems(facts, other_fault),
        advice: Advice {
            action: "Open the cluster",
            steps: &[step(
                "Check each node's health. Fix any faults before you stop another node.",
                "muster cluster status",
            )],
            page: Some("cluster"),
        },
        manual: "docs/operations/monitoring.md#node-health",
        titles: ["{} is unhealthy", "{} nodes are unhealthy"],
        pace: Pace::AfterRestart,
        released: None,
        alert: None,
    },
    Kind {
        name: "slow_disk",
        meaning: "A node takes 0.5 s or more to sync its Raft log to disk. If most voting nodes have slow disks, all changes, enrollments and leader elections slow down.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| problems(facts, |health| health.fault(&FaultCause::SlowDisk)),
        advice: Advice {
            action: "Check the disk",
            steps: &[step(
                "On the node's host, check how busy the disk is. Stop other processes that write to the disk, or move node.data_dir to a faster disk.",
                "vmstat 5 3",
            )],
            page: None,
        },
        manual: "docs/operations/runbook.md#a-disk-is-slow-or-a-host-is-overloaded",
        titles: ["{} has a slow disk", "{} nodes have slow disks"],
        pace: Pace::AfterRestart,
        released: None,
        alert: Some("MusterDiskSlow"),
    },
    Kind {
        name: "unstable_leader",
        meaning: "The cluster has had five or more leader elections in the last five minutes. Changes are delayed during each election.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| problems(facts, |health| health.fault(&FaultCause::UnstableLeader)),
        advice: Advice {
            action: "Open the cluster",
            steps: &[step(
                "Look for nodes that are overloaded or keep restarting. If there are none, check the network between the nodes.",
                "muster cluster status",
            )],
            page: Some("cluster"),
        },
        manual: "docs/operations/runbook.md#a-disk-is-slow-or-a-host-is-overloaded",
        titles: ["The leader keeps changing"; 2],
        pace: Pace::AtOnce,
        released: None,
        alert: Some("MusterLeaderUnstable"),
    },
    Kind {
        name: "floating_address",
        meaning: "A floating address (virtual IP) is not assigned to any host, is assigned to several hosts, cannot be taken over by a host, or shares its VRRP router id with another device.",
        severity: "critical",
        subject: Subject::Nodes,
        find: |facts| access_problems(facts, Severity::Critical, |access| access.fault.clone()),
        advice: Advice {
            action: "Check keepalived",
            steps: &[
                step(
                    "If keepalived is not running on the node's host, install it and start it.",
                    "sudo systemctl start muster-keepalived",
                ),
                step(
                    "Otherwise follow the problem description, and read the keepalived log. The firewall must allow VRRP (IP protocol 112).",
                    "sudo journalctl -u muster-keepalived",
                ),
            ],
            page: Some("cluster"),
        },
        manual: "docs/operations/floating-address.md#troubleshoot",
        titles: ["A floating address does not work on {}", "A floating address does not work on {} nodes"],
        pace: Pace::AfterRestart,
        released: None,
        alert: None,
    },
    Kind {
        name: "agents_without_failover",
        meaning: "The cluster has several managers, but some agents are configured with only one host's address, so they cannot fail over. Each node asks all its agents after they connect.",
        severity: "warning",
        subject: Subject::Nodes,
        find: |facts| {
            let detail = |agent| {
                format!("has agents with no failover address, such as {agent}. They will go offline if this host fails")
            };
            access_problems(facts, Severity::Warning, |access| access.dependent_agent.map(detail))
        },
        advice: Advice {
            action: "Add a floating address",
            steps: &[step(
                "Add a floating address on every host, and point the agents to it. You can reuse the address that the agents already connect to.",
                "sudo muster host floating-address ADDRESS",
            ).only(Installation::HOSTS),
                step(
                    "Give the agents the address of each node, or of a load balancer. Run the printed command on each agent.",
                    "muster agents add-command",
                ).only(Installation::CONTAINERS)],
            page: None,
        },
        manual: "docs/operations/floating-address.md#set-up-a-floating-address",
        titles: ["Some agents depend on {}", "Some agents depend on one of {} nodes"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
];

/// Returns a problem for each running node for which `describe` returns the words that follow its name.
fn access_problems(
    facts: &Facts<'_>,
    severity: Severity,
    describe: impl Fn(&AgentAccess) -> Option<String>,
) -> Vec<Problem> {
    let problems = facts.nodes().filter_map(|node| {
        let detail = describe(&facts.member(node.id).filter(|member| is_running(member, node))?.health.access)?;
        Some(Problem::of_node(node, severity, None, format!("{} {detail}.", node.name)))
    });
    problems.collect()
}

/// Returns the most serious fault that no other kind reports. `manager_interface` reports those of the manager. A node that
/// stays unable to serve clients also fails to vote, or becomes a `lost_node`.
fn other_fault(health: &NodeHealth) -> Option<&NodeFault> {
    let elsewhere = [FaultCause::DiskFull, FaultCause::SlowDisk, FaultCause::UnstableLeader];
    let others = health.faults.iter().filter(|fault| fault.duty == Duty::Voting && !elsewhere.contains(&fault.cause));
    others.min_by_key(|fault| !fault.is_failure)
}

/// Returns a problem for each running node whose verdict has the selected fault.
fn problems(facts: &Facts<'_>, select: fn(&NodeHealth) -> Option<&NodeFault>) -> Vec<Problem> {
    let problems = facts.nodes().filter_map(|node| {
        let fault = select(&facts.member(node.id).filter(|member| is_running(member, node))?.health)?;
        let severity = if fault.is_failure { Severity::Critical } else { Severity::Warning };
        let since = fault.since(facts.now);
        Some(Problem::of_node(node, severity, Some(since), format!("{} {}.", node.name, fault.detail)))
    });
    problems.collect()
}
