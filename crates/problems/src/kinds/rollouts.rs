//! Rollouts that failures have stopped, agents that a restart has stopped, and agents that no rollout can reach.

use std::collections::BTreeMap;

use muster_control::{
    AgentId, Command, CommandId, Millis, Reason, Resource, RolloutState, Stage, StopCause, Timestamp,
};

use super::groups::rejected_part;
use super::retried::is_retried;
use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Occurrences, Pace, Subject};
use crate::problem::{Object, Problem, Severity};
use crate::time_format::iso;

/// Longest time for which a staged change waits for absent members before it is a problem: 24 h.
const LONGEST_WAIT: Millis = Millis::from_secs(86_400);

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "rolled_back_change",
        meaning: "A staged change was rolled back automatically. The problem clears when the group gets a new version, or after a day.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| recently_stopped(facts, rolled_back),
        advice: Advice {
            action: "See the cause",
            steps: &[step(
                "Check why the agents failed. Then fix the files and stage them again.",
                "muster commands show {command}",
            )],
            page: Some("commands/{command}"),
        },
        manual: "docs/guide/configuration.md#when-agents-reject-a-change",
        titles: ["The change to {} was rolled back", "{} changes were rolled back"],
        pace: Pace::AtOnce,
        released: Some(Occurrences {
            detail: "Agents did not confirm the change. All agents in the group revert to the previous version.",
            current: |facts, id| rollback_cause(facts.control.command(CommandId::new(id))?).map(|_| 0),
            amend: None,
        }),
        alert: Some("MusterRolloutStopped"),
    },
    Kind {
        name: "waiting_change",
        meaning: "A staged change is still waiting for offline agents after a day, or halfway to its deadline. If these agents do not confirm the change by the deadline, it is rolled back.",
        severity: "warning",
        subject: Subject::Groups,
        find: |facts| facts.control.commands().filter_map(|command| waiting(facts, command)).collect(),
        advice: Advice {
            action: "Open the rollout",
            steps: &[step(
                "Find the offline agents. Start them, or remove the agents that have been decommissioned.",
                "muster commands show {command}",
            )],
            page: Some("commands/{command}"),
        },
        manual: "docs/reference/groups.md#absent-and-new-members",
        titles: ["The rollout to group {} is waiting for agents", "{} rollouts are waiting for agents"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "stopped_command",
        meaning: "A command was stopped because agents failed. The problem clears when a retry has succeeded on every failed agent, or after a day.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| recently_stopped(facts, stopped),
        advice: Advice {
            action: "Open the command",
            steps: &[
                step("Check why the agents failed.", "muster commands show {command}"),
                step("Fix the cause, then retry the command.", "muster commands retry {command}"),
            ],
            page: Some("commands/{command}"),
        },
        manual: "docs/reference/deliveries.md#stages-and-reasons",
        titles: ["Command {} was stopped", "{} commands were stopped"],
        pace: Pace::AtOnce,
        released: Some(Occurrences {
            detail: "Too many agents failed. The command was not sent to the remaining agents.",
            current: |facts, id| stop_cause(facts.control.command(CommandId::new(id))?).map(|_| 0),
            amend: None,
        }),
        alert: Some("MusterRolloutStopped"),
    },
    Kind {
        name: "stopped_by_restart",
        meaning: "Agents stopped for a restart command and did not return, so their machines are not monitored. The problem clears when they connect again.",
        severity: "critical",
        subject: Subject::Agents,
        find: stopped_by_restarts,
        advice: Advice {
            action: "Open the command",
            steps: &[step(
                "List the agents with the reason not_returned. On each host, read ossec.log, fix the cause, and start the agent.",
                "muster commands show {command}",
            )],
            page: Some("commands/{command}"),
        },
        manual: "docs/reference/deliveries.md#stages-and-reasons",
        titles: ["Agent {} did not return from a restart", "{} agents did not return from a restart"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
    Kind {
        name: "windows_conflict",
        meaning: "Rollouts skip agents whose groups have maintenance windows that never overlap.",
        severity: "warning",
        subject: Subject::Agents,
        find: |facts| Vec::from_iter(windows_conflict(facts)),
        advice: Advice {
            action: "Open the agent",
            steps: &[step(
                "Compare the maintenance windows of the agent's groups. Make them overlap, or remove the agent from a group.",
                "muster agents show {agent}\nmuster groups windows list",
            )],
            page: Some("agents/{agent}"),
        },
        manual: "docs/guide/groups.md#limit-rollouts-to-maintenance-windows",
        titles: ["The maintenance windows of agent {} conflict", "The maintenance windows of {} agents conflict"],
        pace: Pace::Spaced,
        released: None,
        alert: None,
    },
];

/// Returns the problems of the commands that were stopped since yesterday, the newest first.
fn recently_stopped(facts: &Facts<'_>, problem: fn(&Facts<'_>, &Command) -> Option<Problem>) -> Vec<Problem> {
    let stopped = facts.control.commands().rev().filter(|command| command.was_stopped_recently(facts.now));
    stopped.filter_map(|command| problem(facts, command)).collect()
}

fn cause(command: &Command) -> Option<&'static str> {
    let RolloutState::Stopped(cause) = command.head.state else { return None };
    match cause {
        StopCause::Canary => Some("a canary agent failed"),
        StopCause::Failures => Some("too many agents failed"),
        StopCause::Deadline => Some("it did not reach all agents before its deadline"),
        StopCause::Unproven => Some("no agent confirmed it"),
        StopCause::TooFewConfirmed => Some("too few agents confirmed it before its deadline"),
        StopCause::Cancelled | StopCause::Superseded => None,
    }
}

fn rollback_cause(command: &Command) -> Option<&'static str> {
    cause(command).filter(|_| command.head.configuration().is_some())
}

fn stop_cause(command: &Command) -> Option<&'static str> {
    let has_failed = matches!(command.head.state, RolloutState::Stopped(StopCause::Canary | StopCause::Failures));
    cause(command).filter(|_| has_failed && command.head.configuration().is_none())
}

fn rolled_back(facts: &Facts<'_>, command: &Command) -> Option<Problem> {
    let (id, staged, cause) = (command.head.id, command.head.configuration()?, rollback_cause(command)?);
    let (group, version) = (&staged.group, staged.version);
    if !facts.reader.groups.allows(Resource::Group(group)) {
        return None;
    }
    let newest = facts.control.group_versions(group).into_iter().next().filter(|newest| newest.command() == Some(id));
    let failure = failed_agent(facts, command);
    let example = failure.as_ref().map(|failure| format!(" Agent {failure}.")).unwrap_or_default();
    let detail = format!(
        "Version {version} of group {group} was rolled back, because {cause}. The group keeps its previous version.{example}"
    );
    let object = Object::new(id.get(), &format!("version {version} of group {group} (command {id})"), failure);
    let since = newest.as_ref().and_then(|newest| newest.rollout.as_ref()?.ended_at);
    let problem = Problem::of(vec![object], Severity::Warning, since, detail);
    Some(Problem { group: Some(group.clone()), command: Some(id), is_listed: newest.is_some(), ..problem })
}

/// Returns the first readable agent for which a staged change failed, with the reason.
fn failed_agent(facts: &Facts<'_>, command: &Command) -> Option<String> {
    let mut failed = command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_failure());
    let (id, delivery) = failed.find(|(id, _)| is_readable(facts, **id))?;
    let name = facts.control.agents().get(*id).map_or_else(|| id.to_string(), |agent| agent.name.to_string());
    Some(match &delivery.reason {
        Some(Reason::FilesRejected(part)) => format!("{name} rejected {}", rejected_part(part.as_str())),
        Some(Reason::DaemonsSilent(daemons)) => format!("{name} got no response from {daemons} after the change"),
        Some(Reason::Disappeared) => format!("{name} did not stay connected"),
        _ => format!("{name} did not confirm the new files"),
    })
}

/// Returns whether an agent is readable. It may have been removed since the command.
fn is_readable(facts: &Facts<'_>, id: AgentId) -> bool {
    let removed = Resource::Agent(id, &[]);
    facts.reader.agents.allows(facts.control.agents().get(id).map_or(removed, |agent| agent.as_resource()))
}

fn waiting(facts: &Facts<'_>, command: &Command) -> Option<Problem> {
    let head = &command.head;
    let group = &head.configuration()?.group;
    let half = Millis::new(head.send_before.since(head.issued_at).get() / 2);
    if facts.now.since(head.issued_at) < half.min(LONGEST_WAIT) || !facts.reader.groups.allows(Resource::Group(group)) {
        return None;
    }
    if head.state != RolloutState::Running || command.count(Stage::Held) == 0 {
        return None;
    }
    // While a returned member has its turn, the problem is hidden but has not ended. So it is reported once.
    let waits = facts.control.waits_only_for_absent(command);
    let detail = format!(
        "The rollout to group {group} is waiting for offline agents. It will be rolled back at {} unless enough of these agents confirm the change.",
        iso(head.send_before)
    );
    let problem = Problem::new(head.id.get(), group.as_str(), Severity::Warning, Some(head.issued_at), detail);
    Some(Problem { group: Some(group.clone()), command: Some(head.id), is_listed: waits, is_due: waits, ..problem })
}

fn stopped(facts: &Facts<'_>, command: &Command) -> Option<Problem> {
    let cause =
        stop_cause(command).filter(|_| command.deliveries.iter().any(|(agent, _)| is_readable(facts, *agent)))?;
    let id = command.head.id;
    let name = format!("{id} ({})", command.head.kind().as_str().replace('_', " "));
    let detail = format!("Command {name} stopped, because {cause}.");
    let problem = Problem::of(vec![Object::new(id.get(), &name, None)], Severity::Warning, stopped_at(command), detail);
    Some(Problem { command: Some(id), is_listed: !is_retried(command, facts.control), ..problem })
}

/// Returns when a command stopped. Its unsent deliveries were cancelled then. Without any, its last failure counts.
fn stopped_at(command: &Command) -> Option<Timestamp> {
    let deliveries = || command.deliveries.values();
    let cancelled = deliveries().find(|delivery| delivery.stage == Stage::Cancelled).map(|delivery| delivery.since);
    cancelled
        .or_else(|| deliveries().filter(|delivery| delivery.stage.is_failure()).map(|delivery| delivery.since).max())
}

/// Returns one problem for each command. Commands that shared a send report an agent once.
fn stopped_by_restarts(facts: &Facts<'_>) -> Vec<Problem> {
    let mut by_command: BTreeMap<CommandId, Vec<AgentId>> = BTreeMap::new();
    for (agent, command) in facts.control.stopped_by_restarts().collect::<BTreeMap<_, _>>() {
        by_command.entry(command).or_default().push(agent);
    }
    let problem = |(command, ids): (CommandId, Vec<AgentId>)| {
        let agents = facts.agents(Some(&ids), |_| true);
        let (first, others) = agents.split_first()?;
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        let detail =
            format!("Agent {}{others} stopped for the restart of command {command}, and did not return.", first.name);
        let problem = Problem::of_agents(&agents, |_, _| None, None, detail);
        Some(Problem { severity: Severity::Critical, command: Some(command), ..problem })
    };
    by_command.into_iter().filter_map(problem).collect()
}

fn windows_conflict(facts: &Facts<'_>) -> Option<Problem> {
    let cohorts = facts.control.window_conflicts(facts.now);
    let ids: Vec<_> = cohorts.iter().flat_map(|cohort| cohort.agents.iter().copied()).collect();
    let agents = facts.agents(Some(&ids), |_| true);
    let (agent, count) = (agents.first()?, agents.len());
    let cohort = cohorts.iter().find(|cohort| cohort.agents.contains(&agent.id))?;
    let groups = cohort.groups.iter().map(|group| group.as_str()).collect::<Vec<_>>().join(", ");
    let others = if count > 1 { format!(" {count} agents have such a conflict.") } else { String::new() };
    let detail = format!(
        "Rollouts skip agent {}, because the maintenance windows of its groups ({groups}) never overlap. The agent gets a staged change only after it becomes the group's current version.{others} Change the maintenance windows or the group membership.",
        agent.name
    );
    Some(Problem::of_agents(&agents, |_, _| None, None, detail))
}
