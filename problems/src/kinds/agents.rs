//! Agents that collect nothing, are silent or share a key, and policies that wait to remove agents.

use muster_control::{Agent, Timestamp};

use super::nodes::{is_from_lost_node, lease_changed_at, served_since};
use crate::advice::Advice;
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Released, Subject};
use crate::problem::{Object, Problem, Severity, id_of};
use crate::reader::is_policy_visible;
use crate::time_format::iso;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "paused_retention",
        meaning: "A retention policy waits for a confirmation: it would remove too many agents, or the cluster was down for a day.",
        severity: "warning",
        subject: Subject::Agents,
        find: paused_policies,
        advice: Advice {
            action: "Review the policy",
            steps: &[
                (
                    "Check which agents it would remove. For the policy of all agents, GROUP is all.",
                    "muster agents retention show GROUP",
                ),
                ("If that is right, confirm it. Otherwise change the policy.", "muster agents retention confirm GROUP"),
            ],
            page: Some("settings/retention"),
        },
        titles: ["The retention policy for {} is paused", "{} retention policies are paused"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "stopped_collector",
        meaning: "Agents are connected, but their wazuh-logcollector does not answer. They collect no logs.",
        severity: "critical",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(stopped_collectors(facts)),
        advice: Advice {
            action: "Repair it",
            steps: &[
                ("On the agent's host, read why the daemon has ended.", "sudo tail -n 50 /var/ossec/logs/ossec.log"),
                (
                    "If agent.conf of a group is the cause, restore an earlier version.",
                    "muster groups restore GROUP VERSION",
                ),
                ("Restart the agent.", "muster agents restart {agent}"),
            ],
            page: None,
        },
        titles: ["Agent {} collects no logs", "{} agents collect no logs"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "silent_agents",
        meaning: "Agents have sent nothing for notify.agent_silent_after, or for the limit of their group. The time in which their node is lost does not count.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(silent(facts)),
        advice: Advice {
            action: "Find the cause",
            steps: &[
                (
                    "Check that the agent runs and reaches port 1514. Remove it if its machine is gone.",
                    "muster agents show {agent}\nmuster agents list --status disconnected",
                ),
                (
                    "If the agents of a group are often switched off, set this under [notify.group_silent_after] on each node.",
                    "GROUP = \"0s\"",
                ),
            ],
            page: None,
        },
        titles: ["Agent {} is silent", "{} agents are silent"],
        pace: Pace::Spaced,
        released: Some(Released {
            detail: "Nothing was received for longer than the limit of the group.",
            occurrence: silence_occurrence,
            amend: None,
        }),
        alert: Some("MusterAgentsDisconnected"),
    },
    Kind {
        name: "key_conflict",
        meaning: "Two machines, such as clones, use the key of one agent. One of them is refused.",
        severity: "critical",
        subject: Subject::Agents,
        find: key_conflicts,
        advice: Advice {
            action: "Open the agent",
            steps: &[(
                "Find the two machines, and enroll one of them again under its own name.",
                "muster agents show {agent}",
            )],
            page: Some("agents/{agent}"),
        },
        titles: ["Two machines use the key of agent {}", "{} agents have keys that two machines use"],
        pace: Pace::Spaced,
        released: Some(Released {
            detail: "One of the machines is refused. Enroll it again.",
            occurrence: |facts, id| Some(facts.agent(id)?.key_conflict.as_deref()?.since.as_millis()),
            amend: None,
        }),
        alert: Some("MusterKeyConflict"),
    },
];

fn paused_policies(facts: &Facts<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let paused = facts.control.retention().states().filter(|state| state.paused_since.is_some());
    for state in paused.filter(|state| is_policy_visible(&state.policy, &facts.reader.agents)) {
        let name = state.policy.group.as_ref().map_or("all agents", |group| group.as_str());
        let detail = format!(
            "The retention policy for {name} is paused: it would remove too many agents, or the cluster was down for a day. Confirm or change it."
        );
        let problem =
            Problem::of(vec![Object::new(id_of(name), name, None)], Severity::Warning, state.paused_since, detail);
        problems.push(Problem { group: state.policy.group.clone(), ..problem });
    }
    problems
}

fn stopped_collectors(facts: &Facts<'_>) -> Option<Problem> {
    let ids: Vec<_> = facts.control.agents().with_stopped_collector().collect();
    let agents = facts.agents(Some(&ids), |_| true);
    let name = &agents.first()?.name;
    let subject = match agents.len() {
        1 => format!("Agent {name} is connected, but collects no logs"),
        count => format!("{count} agents are connected, but collect no logs, for example {name}"),
    };
    let detail = format!("{subject}: wazuh-logcollector does not answer. Read ossec.log on the host.");
    Some(Problem { severity: Severity::Critical, ..Problem::of_agents(&agents, |_, _| None, None, detail) })
}

fn silent(facts: &Facts<'_>) -> Option<Problem> {
    facts.limits.shortest_silence()?;
    let agents = facts.agents(facts.candidates.quiet.as_deref(), |agent| is_silent(facts, agent));
    let first = agents.first()?;
    let detail = match agents.len() {
        1 => format!(
            "Agent {} has sent nothing for over {}.",
            first.name,
            facts.limits.silent_after(first)?.to_short_text()
        ),
        count => format!("{count} agents have sent nothing for longer than their limit, for example {}.", first.name),
    };
    let since = agents.iter().filter_map(|agent| facts.control.alive_until(agent, facts.now)).min();
    Some(Problem::of_agents(&agents, last_message, since, detail))
}

fn last_message(facts: &Facts<'_>, agent: &Agent) -> Option<String> {
    facts.control.latest_keepalive(agent).map(|last| format!("last message at {}", iso(last)))
}

/// Only the time in the log is the same for every leader.
fn silence_occurrence(facts: &Facts<'_>, agent: u64) -> Option<u64> {
    facts.agent(agent)?.last_keepalive.map(Timestamp::as_millis)
}

/// Returns whether an agent sent nothing for longer than its limit, although it could connect. An agent that installs
/// a package could not.
fn is_silent(facts: &Facts<'_>, agent: &Agent) -> bool {
    let last = facts.control.alive_until(agent, facts.now);
    let (Some(last), Some(limit)) = (last, facts.limits.silent_after(agent)) else { return false };
    // Most agents sent a message recently, which is cheap to check.
    facts.now.since(last) >= limit
        && !facts.control.is_installing(agent.id)
        && could_connect_since(facts, agent).is_some_and(|since| facts.now.since(since) >= limit)
}

/// Returns the time since which an agent without a session could have connected. `None`: its node is lost, and the
/// notification about the node includes the agent.
fn could_connect_since(facts: &Facts<'_>, agent: &Agent) -> Option<Timestamp> {
    let open = served_since(facts)?;
    if !is_from_lost_node(agent) {
        return Some(open);
    }
    let lost_at = agent.lost_node_at().unwrap_or_default();
    match agent.owner.and_then(|owner| facts.control.node(owner)) {
        Some(owner) if owner.lease_until.is_none() => None,
        Some(owner) => Some(open.max(lost_at).max(lease_changed_at(owner))),
        None => Some(open.max(lost_at)), // the node was removed
    }
}

fn key_conflicts(facts: &Facts<'_>) -> Vec<Problem> {
    let problem = |agent: &Agent| {
        let conflict = agent.key_conflict.as_deref().filter(|conflict| conflict.is_current(facts.now))?;
        let (peer, name) = (&conflict.peer, agent.name.as_str());
        let detail = format!("The machine at {peer} uses the key of agent {name} too. Enroll it again.");
        let object = Object::new(agent.id.get().into(), name, Some(format!("{peer} is refused")));
        let problem = Problem::of(vec![object], Severity::Critical, Some(conflict.since), detail);
        Some(Problem { agent: Some(agent.id), ..problem })
    };
    facts.troubled_agents().filter_map(problem).collect()
}
