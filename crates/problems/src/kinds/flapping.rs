//! Agents that connect again and again without a known reason.

use muster_control::{Agent, Command, CommandKind, Control, History, Node, StatusCode, Timestamp, Transition};

use crate::advice::{Advice, step};
use crate::candidates::FLAPPING_WITHIN;
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::Problem;

/// Largest number of flapping agents that the list names.
const NAMED_AGENTS: usize = 5;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "flapping_agent",
    meaning: "Agents have reconnected repeatedly within 5 minutes, and the cause is not a command or a node event, such as a restart or failure.",
    severity: "warning",
    subject: Subject::Agents,
    find: |facts| Vec::from_iter(flapping_agents(facts)),
    advice: Advice {
        action: "Open the agent",
        steps: &[
            step("Check why the agent disconnected.", "muster agents show {agent}"),
            step("On the agent's host, read the log.", "sudo tail -n 50 /var/ossec/logs/ossec.log"),
        ],
        page: Some("agents/{agent}"),
    },
    manual: "docs/guide/agent-not-connecting.md",
    titles: ["Agent {} is flapping", "{} agents are flapping"],
    pace: Pace::Spaced,
    released: None,
    alert: None,
}];

fn flapping_agents(facts: &Facts<'_>) -> Option<Problem> {
    let agents = flapping(facts.control, facts.troubled_agents());
    let first = agents.first()?;
    let detail = if agents.len() == 1 {
        format!("Agent {} keeps reconnecting. Check its ossec.log for the cause.", first.name)
    } else {
        let names: Vec<&str> = agents.iter().take(NAMED_AGENTS).map(|agent| agent.name.as_str()).collect();
        let more = if agents.len() > NAMED_AGENTS { " and others" } else { "" };
        let (count, names) = (agents.len(), names.join(", "));
        format!("{count} agents keep reconnecting: {names}{more}. Check their ossec.log for the cause.")
    };
    let since = agents.iter().filter_map(|agent| agent.history.newest_first().last()).map(|change| change.at).min();
    Some(Problem::of_agents(&agents, |_, _| None, since, detail))
}

/// Returns those of the agents that are flapping.
///
/// Agents also connect again after a command, and if their node stops, fails or moves them. Such a change has a known
/// reason. While the history of an agent contains one, the agent is not flapping.
fn flapping<'a>(control: &Control, agents: impl Iterator<Item = &'a Agent>) -> Vec<&'a Agent> {
    let candidates = agents.filter_map(|agent| Some((agent, recent_changes(agent, control.clock())?)));
    let candidates: Vec<(&Agent, Vec<Transition>)> = candidates.collect();
    let Some(first) = candidates.iter().map(|(_, changes)| changes[0].index).min() else { return Vec::new() };
    let commands = control.commands().map(|command| &**command);
    // A delivery that ended since then has changed its command.
    let commands = commands.filter(|command| !command.is_finished() || command.head.revision >= first);
    let commands: Vec<&Command> = commands.filter(|command| closes_connections(command)).collect();
    let is_flapping = |agent: &Agent, changes: &[Transition]| {
        !follows_command(agent, changes[0].at, &commands) && !follows_node(control, changes)
    };
    candidates.into_iter().filter(|(agent, changes)| is_flapping(agent, changes)).map(|(agent, _)| agent).collect()
}

/// Returns the history of the agent if it is full and recent.
fn recent_changes(agent: &Agent, now: Timestamp) -> Option<Vec<Transition>> {
    let is_recent = |change: &Transition| now.since(change.at) < FLAPPING_WITHIN;
    // Most agents have an old last change, which is cheap to read.
    if agent.history.last().is_none_or(|last| !is_recent(&last)) {
        return None;
    }
    let changes: Vec<Transition> = agent.history.iter().collect();
    (changes.len() == History::LIMIT && is_recent(&changes[0])).then_some(changes)
}

/// Returns whether agents connect again after this command.
fn closes_connections(command: &Command) -> bool {
    match command.head.kind() {
        // Windows agents, and agents before 4.14, restart to load new files.
        CommandKind::Restart | CommandKind::Reconnect | CommandKind::Upgrade | CommandKind::Configuration => true,
        CommandKind::ActiveResponse => {
            command.head.active_response().is_some_and(|response| response.may_restart_agent())
        }
    }
}

/// Returns whether one of the commands was sent to the agent, and ended at `since` or later, or has not ended.
fn follows_command(agent: &Agent, since: Timestamp, commands: &[&Command]) -> bool {
    let mut deliveries = commands.iter().filter_map(|command| command.deliveries.get(&agent.id));
    deliveries.any(|delivery| delivery.sent_at.is_some() && (!delivery.stage.is_final() || delivery.since >= since))
}

/// Returns whether the agent lost its node, or changed its node while a node started, stopped or moved agents.
fn follows_node(control: &Control, changes: &[Transition]) -> bool {
    let since = changes[0].at;
    let moves_agents = |node: &Node| {
        let events = [Some(node.started_at), node.lease_changed_at, node.draining_since];
        node.keeps.is_some() || events.into_iter().flatten().any(|at| at >= since)
    };
    let has_moved = changes.windows(2).any(|pair| pair[0].owner != pair[1].owner);
    changes.iter().any(|change| change.reason == Some(StatusCode::NodeLost))
        || (has_moved && control.nodes().any(moves_agents))
}
