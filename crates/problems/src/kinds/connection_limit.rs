//! Nodes that have no room for further agents, now or after a failover.

use muster_control::{ConnectionUse, Node};

use crate::advice::{Advice, step};
use crate::facts::{Facts, Member};
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "connection_limit",
    meaning: "A node has reached its limit of agent connections, or would reach it if another node failed. The limit is channel.max_connections, or less if the process may not open that many files.",
    severity: "critical if the limit is reached, otherwise warning",
    subject: Subject::Nodes,
    find: |facts| facts.nodes().filter_map(|node| problem(facts, node)).collect(),
    advice: Advice {
        action: "Raise the limit",
        steps: &[step(
            "Raise the node's hard limit of open files, and restart the node. Use ulimits.nofile for a container, or this line in a systemd unit. If channel.max_connections is the lower limit, raise it or add a node.",
            "LimitNOFILE=262144",
        )],
        page: None,
    },
    manual: "docs/reference/performance.md#sizing",
    titles: ["{} has too little room for agents", "{} nodes have too little room for agents"],
    pace: Pace::AfterRestart,
    released: None,
    alert: None,
}];

fn problem(facts: &Facts<'_>, node: &Node) -> Option<Problem> {
    let member = facts.member(node.id).filter(|_| node.draining_since.is_none())?;
    let (ConnectionUse { open, limit }, name) = (connections(member)?, &node.name);
    let (severity, state) = if open >= limit {
        (
            Severity::Critical,
            format!("{name} has reached its limit of {limit} agent connections, and refuses further agents."),
        )
    } else {
        let others = facts.members.iter().filter(|other| other.node != node.id);
        let needed = open.saturating_add(others.map(|failed| arriving(facts, failed, member)).max()?);
        if needed <= limit {
            return None;
        }
        (
            Severity::Warning,
            format!("If another node fails, {name} needs {needed} agent connections, but its limit is {limit}."),
        )
    };
    let detail = format!("{state} Raise its limit of open files, or channel.max_connections.");
    Some(Problem::of_node(node, severity, None, detail))
}

/// Returns how many agents of a failed node depend on `target`. A refused agent tries its next server, so the other nodes
/// take as many as they can. But the agents of a floating address all move to one node.
fn arriving(facts: &Facts<'_>, failed: &Member, target: &Member) -> u64 {
    let moving = connections(failed).map_or(0, |used| used.open);
    let mut held = failed.health.access.claims.iter().filter(|claim| claim.is_held);
    if held.any(|claim| target.health.access.claim(claim.address).is_some()) {
        return moving;
    }
    let accepts_agents =
        |member: &&Member| facts.control.node(member.node).is_some_and(|node| node.draining_since.is_none());
    let others = facts.members.iter().filter(|other| other.node != failed.node && other.node != target.node);
    let room = others.filter(accepts_agents).filter_map(connections).map(|used| used.limit.saturating_sub(used.open));
    room.fold(moving, u64::saturating_sub)
}

fn connections(member: &Member) -> Option<ConnectionUse> {
    member.health.access.connections.filter(|_| member.health.is_known())
}
