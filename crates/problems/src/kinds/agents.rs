//! Agents that collect nothing, are silent, share a key or have too many labels, and policies that wait to remove agents.

use std::collections::BTreeMap;

use muster_control::{Agent, CommandId, Daemon, GroupName, Resource, Timestamp};

use super::nodes::{is_from_lost_node, lease_changed_at, served_since};
use crate::advice::{Advice, step};
use crate::candidates::lacks_labels;
use crate::facts::Facts;
use crate::kind::{Kind, Occurrences, Pace, Subject};
use crate::problem::{Object, Problem, Severity, id_of};
use crate::reader::is_policy_visible;
use crate::time_format::iso;

/// A restart would only load the same files again.
const CANCEL_ROLLOUT: Advice = Advice {
    action: "Open the rollout",
    steps: &[
        step(
            "Check which agents have the staged files, and when their verdict is due.",
            "muster commands show {command}",
        ),
        step("To roll the change back now, cancel the rollout.", "muster commands cancel {command}"),
    ],
    page: Some("commands/{command}"),
};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "paused_retention",
        meaning: "A retention policy is paused until you confirm it. Either the policy would remove too many agents, or the cluster was down for a day.",
        severity: "warning",
        subject: Subject::Agents,
        find: paused_policies,
        advice: Advice {
            action: "Review the policy",
            steps: &[
                step(
                    "Check which agents the policy would remove. For the policy that applies to all agents, replace GROUP with the word all.",
                    "muster agents retention show GROUP",
                ),
                step(
                    "If the list is right, confirm the removal. Otherwise change the policy.",
                    "muster agents retention confirm GROUP",
                ),
            ],
            page: Some("settings/retention"),
        },
        manual: "docs/guide/agents.md#remove-agents-that-are-gone",
        titles: ["The retention policy for {} is paused", "{} retention policies are paused"],
        pace: Pace::Collected,
        released: None,
        alert: None,
    },
    Kind {
        name: "stopped_collector",
        meaning: "Agents are connected, but are not collecting logs, because wazuh-logcollector is not responding.",
        severity: "critical",
        subject: Subject::Agents,
        find: stopped_collectors,
        advice: Advice {
            action: "Troubleshoot",
            steps: &[
                step(
                    "On the agent's host, find out why the daemon stopped.",
                    "sudo tail -n 50 /var/ossec/logs/ossec.log",
                ),
                step(
                    "If a group's agent.conf is the cause, restore an earlier version.",
                    "muster groups restore GROUP VERSION",
                ),
                step("Restart the agent.", "muster agents restart {agent}"),
            ],
            page: None,
        },
        manual: "docs/reference/groups.md#daemon-checks",
        titles: ["Agent {} is not collecting logs", "{} agents are not collecting logs"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "silent_agents",
        meaning: "Agents have sent nothing for longer than notify.agent_silent_after, or their group's own threshold. Time when their node was unreachable does not count.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(silent(facts)),
        advice: Advice {
            action: "Troubleshoot",
            steps: &[
                step(
                    "Check that the agent is running and can reach port 1514. If the machine has been decommissioned, remove the agent.",
                    "muster agents show {agent}\nmuster agents list --status disconnected",
                ),
                step(
                    "If a group's machines are often switched off, turn off this warning for the group: add this line under [notify.group_silent_after] in muster.toml on each node.",
                    "GROUP = \"0s\"",
                ),
            ],
            page: None,
        },
        manual: "docs/guide/agent-not-connecting.md",
        titles: ["Agent {} is silent", "{} agents are silent"],
        pace: Pace::Spaced,
        released: Some(Occurrences {
            detail: "No message has arrived within the group's silence threshold.",
            current: silence_occurrence,
            amend: None,
        }),
        alert: Some("MusterAgentsDisconnected"),
    },
    Kind {
        name: "key_conflict",
        meaning: "Two machines, usually clones, share one agent key. Connections from one of them are refused.",
        severity: "critical",
        subject: Subject::Agents,
        find: key_conflicts,
        advice: Advice {
            action: "Open the agent",
            steps: &[step(
                "Find the two machines, and re-enroll one of them under its own name.",
                "muster agents show {agent}",
            )],
            page: Some("agents/{agent}"),
        },
        manual: "docs/guide/agent-not-connecting.md#4-enroll-the-agent-again",
        titles: ["Agent {} has a duplicate key", "{} agents have duplicate keys"],
        pace: Pace::Spaced,
        released: Some(Occurrences {
            detail: "Two machines share the key, and one of them is refused. Re-enroll the clone.",
            current: |facts, id| Some(facts.agent(id)?.key_conflict.as_deref()?.since.as_millis()),
            amend: None,
        }),
        alert: Some("MusterKeyConflict"),
    },
    Kind {
        name: "too_many_labels",
        meaning: "Agents report more than 2 KiB of labels, so their alerts lack some labels. Wazuh itself stores even less.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(too_many_labels(facts)),
        advice: Advice {
            action: "Open the agent",
            steps: &[step(
                "Check which labels are stored. Then remove or shorten labels in the agent's ossec.conf, or in the agent.conf of its groups.",
                "muster agents show {agent}",
            )],
            page: Some("agents/{agent}"),
        },
        manual: "docs/reference/agent-conf.md",
        titles: ["Agent {} has too many labels", "{} agents have too many labels"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
];

fn too_many_labels(facts: &Facts<'_>) -> Option<Problem> {
    let agents: Vec<_> = facts.troubled_agents().filter(|agent| lacks_labels(agent)).collect();
    let name = &agents.first()?.name;
    let detail = match agents.len() {
        1 => format!("Agent {name} reports more labels than the cluster stores, so its alerts lack some labels."),
        count => format!(
            "{count} agents report more labels than the cluster stores, so their alerts lack some labels, for example {name}."
        ),
    };
    Some(Problem::of_agents(&agents, |_, _| None, None, detail))
}

fn paused_policies(facts: &Facts<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let paused = facts.control.retention().states().filter(|state| state.paused_since.is_some());
    for state in paused.filter(|state| is_policy_visible(&state.policy, &facts.reader.agents)) {
        let name = state.policy.group.as_ref().map_or("all agents", |group| group.as_str());
        let detail = format!(
            "The retention policy for {name} is paused: it would remove too many agents, or the cluster was down for a day. Confirm or change the policy."
        );
        let problem =
            Problem::of(vec![Object::new(id_of(name), name, None)], Severity::Warning, state.paused_since, detail);
        problems.push(Problem { group: state.policy.group.clone(), ..problem });
    }
    problems
}

/// Returns one problem for each running rollout that has stopped collectors, and one for all other agents.
fn stopped_collectors(facts: &Facts<'_>) -> Vec<Problem> {
    let ids: Vec<_> = facts.control.agents().with_stopped_collector().collect();
    let mut by_rollout: BTreeMap<_, Vec<&Agent>> = BTreeMap::new();
    for agent in facts.agents(Some(&ids), |_| true) {
        by_rollout.entry(suspected_rollout(facts, agent)).or_default().push(agent);
    }
    let problem = |(rollout, agents): (Option<(CommandId, &GroupName)>, Vec<&Agent>)| {
        let name = &agents[0].name;
        let subject = match agents.len() {
            1 => format!("Agent {name} is connected, but is not collecting logs"),
            count => format!("{count} agents are connected, but are not collecting logs, for example {name}"),
        };
        let cause = match rollout {
            Some((id, group)) => format!(
                "stopped responding during the rollout to group {group} (command {id}). Cancel the rollout to roll the change back now"
            ),
            None => "is not responding. Check ossec.log on the host".to_owned(),
        };
        Problem {
            severity: Severity::Critical,
            command: rollout.map(|(id, _)| id),
            group: rollout.map(|(_, group)| group.clone()),
            advice: rollout.map(|_| &CANCEL_ROLLOUT),
            ..Problem::of_agents(&agents, |_, _| None, None, format!("{subject}: wazuh-logcollector {cause}."))
        }
    };
    by_rollout.into_iter().map(problem).collect()
}

/// Returns the readable rollout whose files the agent has got since its collector last answered.
fn suspected_rollout<'a>(facts: &Facts<'a>, agent: &Agent) -> Option<(CommandId, &'a GroupName)> {
    let test = facts.control.staged_test(agent.id).filter(|test| test.silent.contains(Daemon::Logcollector))?;
    let group = &facts.control.command(test.command)?.head.configuration()?.group;
    facts.reader.groups.allows(Resource::Group(group)).then_some((test.command, group))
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
        count => {
            format!("{count} agents have been silent for longer than their threshold, for example {}.", first.name)
        }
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
        let detail =
            format!("A second machine at {peer} is using the key of agent {name}. Re-enroll whichever is the clone.");
        let object = Object::new(agent.id.get().into(), name, Some(format!("{peer} is refused")));
        let problem = Problem::of(vec![object], Severity::Critical, Some(conflict.since), detail);
        Some(Problem { agent: Some(agent.id), ..problem })
    };
    facts.troubled_agents().filter_map(problem).collect()
}
