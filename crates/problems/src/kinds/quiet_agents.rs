//! Connected agents that have stopped sending events.

use muster_control::{Agent, Millis, Status, Timestamp};

use super::nodes::served_since;
use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::Problem;
use crate::time_format::iso;

/// Time offline after which an agent gets its whole threshold again. A restart or a move to another node takes less.
const OFFLINE_BREAK: Millis = Millis::from_secs(300);

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "quiet_agents",
    meaning: "Agents are connected, but have sent no log or file events for longer than their group's threshold in notify.group_quiet_after. On Windows, this is the symptom of a failed log collector.",
    severity: "warning",
    subject: Subject::Agents,
    find: |facts| Vec::from_iter(find(facts)),
    advice: Advice {
        action: "Troubleshoot",
        steps: &[
            step(
                "Check the agent's groups and its last event, and read ossec.log on its machine.",
                "muster agents show {agent}",
            ),
            step(
                "List the connected agents whose last event is over an hour old.",
                "muster agents list --status active -q 'lastEvent>1h'",
            ),
            step("If the agent's configuration is correct, restart the agent.", "muster agents restart {agent}"),
        ],
        page: None,
    },
    manual: "docs/operations/monitoring.md#agents-that-send-no-events",
    titles: ["Agent {} has stopped sending events", "{} agents have stopped sending events"],
    pace: Pace::Spaced,
    released: None,
    alert: None,
}];

fn find(facts: &Facts<'_>) -> Option<Problem> {
    let served_since = served_since(facts)?;
    let limits = &facts.limits.group_quiet_after;
    let mut members = Vec::from_iter(limits.keys().flat_map(|group| facts.control.agents().in_group(group)));
    members.sort_unstable();
    members.dedup();
    let limit_of = |agent: &Agent| {
        agent
            .groups
            .iter()
            .rev()
            .find_map(|group| limits.get(group))
            .copied()
            .filter(|it| !it.is_zero())
            .map(Millis::from)
    };
    let agents = facts.agents(Some(&members), |agent| {
        let is_overdue = |since| limit_of(agent).is_some_and(|limit| facts.now.since(since) >= limit);
        let first_seen = || agent.history.newest_first().last().map_or(facts.now, |oldest| oldest.at.max(served_since));
        agent.session.is_some()
            && is_overdue(facts.control.last_event(agent).unwrap_or_else(first_seen))
            && returned_at(agent).is_none_or(is_overdue)
    });
    let first = agents.first()?;
    let detail = match agents.len() {
        1 => format!(
            "Agent {} is connected, but has sent no events for over {}.",
            first.name,
            limit_of(first)?.to_short_text()
        ),
        count => format!(
            "{count} connected agents have sent no events for longer than their threshold, for example {}.",
            first.name
        ),
    };
    let since = agents.iter().filter_map(|agent| facts.control.last_event(agent)).min();
    Some(Problem::of_agents(&agents, last_event, since, detail))
}

/// Returns when the agent last came back from a longer time offline.
fn returned_at(agent: &Agent) -> Option<Timestamp> {
    let mut changes = agent.history.newest_first().zip(agent.history.newest_first().skip(1));
    let is_offline = |status| matches!(status, Status::Disconnected | Status::NeverConnected);
    changes.find(|(new, old)| is_offline(old.status) && new.at.since(old.at) >= OFFLINE_BREAK).map(|(new, _)| new.at)
}

fn last_event(facts: &Facts<'_>, agent: &Agent) -> Option<String> {
    facts.control.last_event(agent).map(|last| format!("last event at {}", iso(last)))
}
