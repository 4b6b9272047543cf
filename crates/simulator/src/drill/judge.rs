//! Decides whether a cluster has passed. It does no IO: values go in, and findings come out.
//!
//! The system tests and the benchmark use the public checks with their own workloads.

mod events;
mod restarts;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use muster_api::commands::Stage;
use serde::Serialize;

pub(super) use events::{ENOUGH_EVENTS, EventStep, Tally};
pub use restarts::{AgentRecord, Flaw, Restart, check_ends, check_restarts};

use super::outage::{Outage, Service};
use super::real_agents::RealAgents;

/// Result of a check or of the whole drill, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Verdict {
    Pass,
    Inconclusive,
    Fail,
}

/// One claim with its evidence.
#[derive(Debug, Serialize)]
pub(super) struct Check {
    pub(super) name: &'static str,
    pub(super) verdict: Verdict,
    pub(super) summary: String,
    pub(super) findings: Vec<String>,
}

/// Everything that a drill has seen.
#[derive(Debug, Default)]
pub(super) struct Observed {
    pub(super) timeline: Vec<Event>,
    /// Addresses that agents cannot use, and nodes that did not come back.
    pub(super) obstacles: Vec<String>,
    /// Why the drill ended early.
    pub(super) stopped: Option<String>,
    /// Why the cleanup is incomplete.
    pub(super) left_behind: Option<String>,
    pub(super) real_agents: RealAgents,
    pub(super) responses: Responses,
    /// Groups whose creation was acknowledged.
    pub(super) written: Vec<String>,
    /// Ids of the agents whose enrollment was acknowledged.
    pub(super) enrolled: Vec<String>,
    /// Acknowledged changes that a later read did not show.
    pub(super) missing: Vec<String>,
    pub(super) requests: Vec<RestartRequest>,
    /// For muster: the record and the deliveries of each agent.
    pub(super) deliveries: Option<BTreeMap<String, (AgentRecord, Vec<Restart>)>>,
    /// For Wazuh: the number of restarts that each agent has received.
    pub(super) received: Option<BTreeMap<String, u64>>,
    pub(super) moves: u64,
    /// Changes of an owner between two lists of the agents.
    pub(super) owner_changes: usize,
    pub(super) handovers: usize,
    /// New sessions that the cluster ended after a handover.
    pub(super) ended_sessions: Vec<String>,
    pub(super) misreported: Vec<String>,
    /// Whether some agents cannot know their node.
    pub(super) has_unknown_owners: bool,
    /// Nodes without a known address. Their ports for agents were not probed one by one.
    pub(super) unprobed_nodes: Vec<String>,
    /// Floating addresses and load balancers, with those that the run has recognized.
    pub(super) shared_addresses: Vec<String>,
    /// Shared addresses whose agents were on a node when it failed.
    pub(super) tested_addresses: Vec<String>,
    /// Faults that took effect.
    pub(super) faults: Vec<Fault>,
    pub(super) event_steps: Vec<EventStep>,
    /// Whether the events were counted on their arrival at the nodes, because no node has a manager.
    pub(super) lacks_manager: bool,
}

/// An entry of the timeline.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Event {
    pub(super) seconds: f64,
    pub(super) text: String,
}

/// The responses to all requests.
#[derive(Clone, Debug, Default)]
pub(super) struct Responses {
    pub(super) statuses: BTreeMap<u16, usize>,
    pub(super) unanswered: usize,
    /// Requests with the status 500, and their reasons.
    pub(super) server_errors: Vec<String>,
}

/// A request to restart agents.
#[derive(Debug, Default)]
pub(super) struct RestartRequest {
    pub(super) agents: Vec<String>,
    /// Agents for which the cluster accepted the restart. `None`: the outcome is unknown.
    pub(super) accepted: Option<Vec<String>>,
    pub(super) command: Option<u64>,
    pub(super) sent: Duration,
    pub(super) answered: Duration,
}

/// A fault that took effect.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Fault {
    pub(super) node: String,
    pub(super) kind: String,
    pub(super) outages: Vec<Outage>,
    /// Agents that received a restart which was issued while the node was down.
    pub(super) restarted_agents: usize,
}

/// An agent as the API lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Its connection status.
    pub status: String,
    /// Name of its owner.
    pub node: String,
}

/// Describes each connected agent that a node lists with a wrong status or owner. `truth` has the node of each agent id, or
/// `None` if any node is right.
pub fn misreported(truth: &BTreeMap<String, Option<String>>, listed: &BTreeMap<String, Listed>) -> Vec<String> {
    let check = |(id, node): (&String, &Option<String>)| {
        let Some(Listed { status, node: owner }) = listed.get(id) else {
            return Some(format!("agent {id} is missing"));
        };
        let place = node.as_ref().map(|node| format!(" to {node}")).unwrap_or_default();
        let is_right = status == "active" && node.as_ref().is_none_or(|node| node == owner);
        (!is_right).then(|| format!("agent {id} is connected{place}, but listed as {status} on {owner}"))
    };
    truth.iter().filter_map(check).collect()
}

impl Check {
    /// Creates a check that fails with any finding. Without findings, it passes only if there is enough evidence.
    fn new(name: &'static str, is_decided: bool, summary: String, findings: Vec<String>) -> Self {
        let undecided = if is_decided { Verdict::Pass } else { Verdict::Inconclusive };
        Self { name, verdict: if findings.is_empty() { undecided } else { Verdict::Fail }, summary, findings }
    }
}

/// Returns the checks of a drill. After an early end, it returns only the reason and the checks that have failed.
pub(super) fn checks(observed: &Observed) -> Vec<Check> {
    let (writes, enrollments) = (observed.written.len(), observed.enrolled.len());
    let changes = format!("{writes} writes and {enrollments} enrollments were acknowledged");
    let mut checks = vec![
        requests(&observed.responses),
        Check::new("changes", enrollments > 0, changes, observed.missing.clone()),
        restarts(observed),
        owners(observed),
        events::check(&observed.event_steps, observed.lacks_manager),
        failover(&observed.faults),
    ];
    if let Some(reason) = &observed.stopped {
        checks.retain(|check| check.verdict == Verdict::Fail);
        checks.push(Check::new("run", false, reason.clone(), observed.obstacles.clone()));
    }
    if let Some(reason) = &observed.left_behind {
        checks.push(Check::new("cleanup", false, format!("{reason}; the next drill removes what is left"), Vec::new()));
    }
    checks
}

fn requests(Responses { statuses, unanswered, server_errors }: &Responses) -> Check {
    let total = statuses.values().sum::<usize>() + unanswered;
    let mut summary = format!("{total} requests, {} with HTTP 500", server_errors.len());
    for (status, count) in statuses.iter().filter(|(status, _)| **status >= 300 && **status != 500) {
        summary += &format!(", {count} with {status}");
    }
    if *unanswered > 0 {
        summary += &format!(", {unanswered} without a response");
    }
    Check::new("requests", total > 0, summary, server_errors.clone())
}

fn owners(observed: &Observed) -> Check {
    let Observed { moves, handovers, owner_changes, .. } = observed;
    let has_moved = *moves > 0 && *owner_changes > 0;
    let summary = if has_moved || *handovers > 0 {
        format!("{moves} moves, and {handovers} with a late shutdown message")
    } else {
        "no agent moved to another node".to_owned()
    };
    let late = |session| format!("a late update of the previous owner ended a new session: {session}");
    let findings = observed.ended_sessions.iter().map(late).chain(observed.misreported.iter().cloned());
    Check::new("owners", has_moved, summary, findings.collect())
}

fn restarts(observed: &Observed) -> Check {
    // Accepted restarts, and those with an unknown outcome, by agent.
    let (mut counts, mut refused) = (BTreeMap::<&String, (u64, u64)>::new(), 0);
    for request in &observed.requests {
        for id in &request.agents {
            match request.accepted.as_ref().map(|accepted| accepted.contains(id)) {
                Some(true) => counts.entry(id).or_default().0 += 1,
                Some(false) => refused += 1,
                None => counts.entry(id).or_default().1 += 1,
            }
        }
    }
    let (mut flaws, mut findings) = (BTreeMap::<Flaw, u64>::new(), Vec::new());
    let mut add = |id: &String, flaw, count, text: String| {
        *flaws.entry(flaw).or_default() += count;
        findings.extend((flaw != Flaw::Open).then(|| format!("agent {id} {text}")));
    };
    for (id, received) in observed.received.iter().flatten() {
        let (accepted, unknown) = counts.get(id).copied().unwrap_or_default();
        if *received < accepted {
            add(id, Flaw::Lost, accepted - received, format!("received {received} of {accepted} accepted restarts"));
        } else if *received > accepted + unknown {
            let text = format!("received {received} restarts for {} requests", accepted + unknown);
            add(id, Flaw::Doubled, received - accepted - unknown, text);
        }
    }
    let mut sent_again = 0;
    for (id, (record, restarts)) in observed.deliveries.iter().flatten() {
        // An open restart may have been sent since its delivery was read.
        let is_certain = |(flaw, _): &(Flaw, _)| *flaw != Flaw::Unrequested || restarts.iter().all(Restart::has_ended);
        check_restarts(record, restarts).into_iter().filter(is_certain).for_each(|(flaw, text)| add(id, flaw, 1, text));
        for request in observed.requests.iter().filter(|request| request.accepted.iter().flatten().any(|it| it == id)) {
            if !restarts.iter().any(|restart| Some(restart.command) == request.command) {
                add(id, Flaw::Lost, 1, "has no delivery for an accepted restart".to_owned());
            }
        }
        sent_again +=
            restarts.iter().filter(|it| it.was_sent() && it.attempts > 1 && it.stage == Stage::Confirmed).count();
    }
    let count = |kinds: &[Flaw]| kinds.iter().filter_map(|flaw| flaws.get(flaw)).sum::<u64>();
    let (accepted, open) = (counts.values().map(|(accepted, _)| accepted).sum::<u64>(), count(&[Flaw::Open]));
    let (lost, doubled) = (count(&[Flaw::Lost, Flaw::NotExecuted]), count(&[Flaw::Doubled, Flaw::Unrequested]));
    if refused > accepted {
        findings.push(format!("the cluster refused or skipped {refused} restarts, and accepted only {accepted}"));
    }
    let mut summary = format!("{accepted} accepted, {lost} lost, {doubled} ran twice");
    if observed.deliveries.is_some() {
        summary += &format!(", {} falsely confirmed", count(&[Flaw::FalselyConfirmed]));
    }
    let others =
        [(refused, "refused or skipped"), (sent_again as u64, "sent again"), (open, "open at --restart-timeout")];
    summary.extend(others.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("; {count} {what}")));
    let is_collected = observed.deliveries.is_some() || observed.received.is_some();
    Check::new("restarts", is_collected && accepted > 0 && open == 0, summary, findings)
}

fn failover(faults: &[Fault]) -> Check {
    let mut findings = Vec::new();
    for Fault { node, outages, restarted_agents, .. } in faults {
        if *restarted_agents == 0 && outages.iter().all(|outage| outage.resumed) {
            findings.push(format!("without {node}, no agent received a restart"));
        }
        for outage @ Outage { seconds, limit_seconds: limit, .. } in outages {
            findings.push(match (&outage.address, outage.subject()) {
                (Some(address), _) if !outage.resumed && outage.service == Service::Agents => {
                    format!(
                        "{address} did not move away from {node} within {limit} s: its agents reached no other node"
                    )
                }
                (_, subject) if !outage.resumed => format!("without {node}, {subject} did not resume within {limit} s"),
                (_, subject) if seconds > limit => {
                    format!("without {node}, {subject} stopped for {seconds} s, and the limit is {limit} s")
                }
                _ => continue,
            });
        }
    }
    let names: Vec<String> = faults.iter().map(|fault| format!("{}: {}", fault.node, fault.kind)).collect();
    let summary = if faults.is_empty() { "no fault took effect".to_owned() } else { names.join("; ") };
    Check::new("failover", !faults.is_empty(), summary, findings)
}
