//! The agents of a rollout that wait for their maintenance windows.

use muster_api::commands::{WaitingAgents, WindowWait};

use crate::output::{agents, cell};

/// Returns lines that say which agents of a rollout wait for their windows, and until when.
pub(crate) fn wait_lines(wait: &WindowWait) -> Vec<String> {
    let head = format!("waiting for maintenance windows: {}; the deadline is {}", agents(wait.agents), wait.deadline);
    let listed: usize = wait.sets.iter().map(|set| set.agents).sum();
    let rest = (wait.agents > listed).then(|| format!("  and {} more", wait.agents - listed));
    std::iter::once(head).chain(wait.sets.iter().map(wait_line)).chain(rest).collect()
}

fn wait_line(set: &WaitingAgents) -> String {
    let groups = if set.groups.is_empty() { "other groups".to_owned() } else { cell(&set.groups.join(" and ")) };
    let until = match set.opens_at {
        Some(at) => format!("until {at}"),
        None => "no window opens before the deadline; change the windows, or override them".to_owned(),
    };
    let more = if set.agents > set.first_agents.len() { " ..." } else { "" };
    format!("  {} in {groups} ({}{more}): {until}", agents(set.agents), cell(&set.first_agents.join(" ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lines_say_who_waits_and_until_when() {
        let wait = json!({ "agents": 9, "deadline": "2027-03-28T03:00:00Z", "sets": [
            { "groups": ["db", "web"], "agents": 1, "first_agents": ["007"], "opens_at": null },
            { "groups": [], "agents": 3, "first_agents": ["001", "002"], "opens_at": "2027-03-28T02:00:00Z" },
        ]});
        let expected = [
            "waiting for maintenance windows: 9 agents; the deadline is 2027-03-28T03:00:00Z",
            "  1 agent in db and web (007): no window opens before the deadline; change the windows, or override them",
            "  3 agents in other groups (001 002 ...): until 2027-03-28T02:00:00Z",
            "  and 5 more",
        ];
        assert_eq!(wait_lines(&serde_json::from_value(wait).unwrap()), expected);
    }
}
