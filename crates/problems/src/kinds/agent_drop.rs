//! Many agents that disconnected at about the same time, and what they have in common.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::ops::Range;

use muster_control::{Agent, Epoch, Millis, Resource, Status, StatusCode, Timestamp};

use super::nodes::{is_from_lost_node, lease_changed_at};
use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

/// A drop has at least [`MIN_AGENTS`], and a tenth of the connected agents, within this time.
const WINDOW: Millis = Millis::from_secs(300);
const MIN_AGENTS: usize = 10;

/// Time for which an agent must stay disconnected. A restart takes less.
const COUNTS_AFTER: Millis = Millis::from_secs(120);

/// Time after which only `silent_agents` reports an agent.
const COUNTS_FOR: Millis = Millis::from_secs(86_400);

/// Largest number of agents whose properties are compared.
const SAMPLE: usize = 1_000;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "agent_drop",
    meaning: "At least 10 agents, and a tenth of all connected agents, disconnected within 5 minutes without a shutdown, and have not returned for 2 minutes. The description names what they have in common. The problem ends when they return, or after a day.",
    severity: "critical if half of the agents disconnected, otherwise warning",
    subject: Subject::Agents,
    find,
    advice: Advice {
        action: "Troubleshoot",
        steps: &[
            step(
                "Check what changed at that time for the node, group or network that the agents share, such as a firewall rule for port 1514.",
                "muster agents show {agent}\nmuster agents list --status disconnected",
            ),
            step(
                "If a group's machines are switched off together, exclude the group: add this line under [notify.group_silent_after] in muster.toml on each node.",
                "GROUP = \"0s\"",
            ),
        ],
        page: None,
    },
    manual: "docs/operations/monitoring.md#many-agents-disconnect-at-once",
    titles: ["{} disconnected at once", "Many agents disconnected at once, {} times"],
    pace: Pace::Collected,
    released: None,
    alert: None,
}];

fn find(facts: &Facts<'_>) -> Vec<Problem> {
    // An imported agent has had no session.
    let has_left = |agent: &Agent| agent.status == Status::Disconnected && agent.epoch != Epoch::default();
    let gone = facts.agents(facts.candidates.quiet.as_deref(), has_left).into_iter();
    let mut gone: Vec<(Timestamp, &Agent)> = gone.filter_map(|agent| Some((agent.disconnected_at()?, agent))).collect();
    gone.retain(|(at, _)| facts.now.since(*at) < COUNTS_FOR);
    if gone.len() < MIN_AGENTS {
        return Vec::new();
    }
    gone.sort_by_key(|(at, _)| *at);
    let connected = if facts.reader.agents.has_all_agents() {
        let counters = facts.control.agents().counters();
        counters.status(Status::Active) as usize + counters.status(Status::Pending) as usize
    } else {
        facts.agents(None, is_present).len()
    };
    let connected_before = |start: Timestamp| connected + gone.len() - gone.partition_point(|(at, _)| *at < start);
    let mut missing = gone.clone();
    missing.retain(|(at, agent)| facts.now.since(*at) >= COUNTS_AFTER && is_missed(facts, agent));

    let mut drops: Vec<Range<usize>> = Vec::new();
    for (first, (start, _)) in missing.iter().enumerate() {
        let end = missing.partition_point(|(at, _)| *at < start.plus(WINDOW));
        if end - first < MIN_AGENTS || (end - first) * 10 < connected_before(*start) {
            continue;
        }
        if let Some(last) = drops.last_mut().filter(|last| last.end > first) {
            last.end = end;
        } else {
            drops.push(first..end);
        }
    }
    if drops.is_empty() {
        return Vec::new();
    }
    let others = shares(facts, &facts.agents(None, is_present));
    let problem = |range: Range<usize>| {
        let start = missing[range.start].0;
        let agents: Vec<&Agent> = missing[range].iter().map(|(_, agent)| *agent).collect();
        describe(facts, &agents, start, connected_before(start), &others)
    };
    drops.into_iter().map(problem).collect()
}

fn is_present(agent: &Agent) -> bool {
    matches!(agent.status, Status::Active | Status::Pending)
}

/// Returns whether a disconnected agent should be connected. While its node is down or has just returned, the
/// notification about the node includes the agent.
fn is_missed(facts: &Facts<'_>, agent: &Agent) -> bool {
    let lost_node = agent.owner.filter(|_| is_from_lost_node(agent)).and_then(|owner| facts.control.node(owner));
    lost_node.is_none_or(|node| node.lease_until.is_some() && facts.now.since(lease_changed_at(node)) >= WINDOW)
        && agent.status_code != StatusCode::Shutdown // the machines of an office are switched off together
        && facts.limits.silent_after(agent).is_some()
        && !facts.control.is_installing(agent.id)
}

fn describe(facts: &Facts<'_>, agents: &[&Agent], start: Timestamp, before: usize, others: &Shares) -> Problem {
    // A property that most other agents have too explains nothing.
    let is_typical = |(property, percent): &(Property, usize)| {
        *percent >= 90 && others.get(property).is_none_or(|percent| *percent < 50)
    };
    let mut common: Vec<Property> = shares(facts, agents).into_iter().filter(is_typical).map(|(it, _)| it).collect();
    if common.iter().any(|(aspect, _)| *aspect == Aspect::Subnet) {
        common.retain(|(aspect, _)| *aspect != Aspect::Network);
    }
    let common: Vec<String> = common.into_iter().map(|(_, words)| words).collect();
    let cause = if common.is_empty() {
        "No node, group, network or version sets them apart from the other agents.".to_owned()
    } else {
        format!("All or nearly all of them have this in common: {}.", common.join(", "))
    };
    let name = format!("{} of {before} agents", agents.len());
    let detail = format!("{name} disconnected at about the same time. {cause}");
    let severity = if agents.len() * 2 >= before { Severity::Critical } else { Severity::Warning };
    // Two drops start at least one window apart, so each gets its own notification.
    let problem = Problem::new(start.as_millis() / WINDOW.get(), &name, severity, Some(start), detail);
    Problem { count: Some(agents.len()), agent: agents.get(agents.len() / 2).map(|agent| agent.id), ..problem }
}

/// A kind of property, in the order of the description.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Aspect {
    Node,
    Group,
    Subnet,
    Network,
    Version,
}

/// Something that agents can have in common, with its words.
type Property = (Aspect, String);

/// Percentage of some agents that has each property.
type Shares = BTreeMap<Property, usize>;

fn shares(facts: &Facts<'_>, agents: &[&Agent]) -> Shares {
    let sample: Vec<&Agent> = agents.iter().copied().step_by(agents.len() / SAMPLE + 1).collect();
    let mut counts = Shares::new();
    for property in sample.iter().flat_map(|agent| properties(facts, agent)) {
        *counts.entry(property).or_default() += 1;
    }
    counts.into_iter().map(|(property, count)| (property, count * 100 / sample.len())).collect()
}

/// Returns the properties of an agent that the reader may know.
fn properties(facts: &Facts<'_>, agent: &Agent) -> Vec<Property> {
    let mut found = Vec::new();
    if let Some(node) = facts.nodes().find(|node| Some(node.id) == agent.owner) {
        found.push((Aspect::Node, format!("node {}", node.name)));
    }
    for group in agent.groups.iter().filter(|group| facts.reader.groups.allows(Resource::Group(group))) {
        found.push((Aspect::Group, format!("group {group}")));
    }
    // The address of a connection is unknown after its end, so only the reported address can be compared.
    match agent.info.address.as_ref().and_then(|address| address.as_str().parse::<IpAddr>().ok()) {
        Some(IpAddr::V4(address)) => {
            let [first, second, third, _] = address.octets();
            found.push((Aspect::Subnet, format!("network {first}.{second}.{third}.0/24")));
            found.push((Aspect::Network, format!("network {first}.{second}.0.0/16")));
        }
        Some(IpAddr::V6(address)) => {
            let prefix = |bits: u32| Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << (128 - bits)));
            found.push((Aspect::Subnet, format!("network {}/64", prefix(64))));
            found.push((Aspect::Network, format!("network {}/48", prefix(48))));
        }
        None => {}
    }
    if let Some(version) = &agent.info.version {
        found.push((Aspect::Version, format!("version {version}")));
    }
    found
}
