//! The agents that a plan or a rollback affects.

use muster_api::commands::{AffectedAgents, PlannedCanaries};

use crate::input::suggestion::some_of;
use crate::output::{agents, cell};

/// Returns a line with the number of agents and the first names. It is empty if there are none.
pub(crate) fn affected_line(label: &str, list: &AffectedAgents) -> String {
    if list.total == 0 {
        return String::new();
    }
    let names = some_of(list.agents.iter().map(|agent| cell(&agent.name)), list.total);
    format!("{label}: {}, {} connected ({names})\n", agents(list.total), list.connected)
}

/// Returns one line for each kind of agent: who tests the change for it, or that nobody can.
pub(crate) fn canary_lines(kinds: &[PlannedCanaries]) -> String {
    let line = |PlannedCanaries { kind, agents: members, canaries }: &PlannedCanaries| {
        let (kind, names) =
            (cell(kind), some_of(canaries.agents.iter().map(|agent| cell(&agent.name)), canaries.total));
        match (canaries.total, members) {
            (0, 0) => format!("not tested: the group has no {kind}\n"),
            (0, _) => format!("no canary yet for {kind} ({members}): none of them can get the change now\n"),
            (1, _) => format!("canary for {kind} ({members}): {names}\n"),
            _ => format!("canaries for {kind} ({members}): {names}\n"),
        }
    };
    kinds.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_the_counts_and_the_first_names() {
        let list = serde_json::json!({ "total": 20, "connected": 1, "agents": [{ "id": "001", "name": "web-01" }] });
        let line = affected_line("joining web", &serde_json::from_value(list).unwrap());
        assert_eq!(line, "joining web: 20 agents, 1 connected (web-01 and 19 more)\n");
        assert_eq!(affected_line("leaving web", &AffectedAgents::default()), "");
    }

    #[test]
    fn plan_names_the_canaries_and_what_nobody_can_test() {
        let none = AffectedAgents::default();
        let one = serde_json::json!({ "total": 1, "connected": 1, "agents": [{ "id": "001", "name": "web-01" }] });
        let kinds = serde_json::json!([
            { "kind": "Linux agents", "agents": 12, "canaries": one },
            { "kind": "Windows agents", "agents": 3, "canaries": none },
            { "kind": "agents that match os=\"AIX\"", "agents": 0, "canaries": none },
        ]);
        assert_eq!(
            canary_lines(&serde_json::from_value::<Vec<_>>(kinds).unwrap()),
            "canary for Linux agents (12): web-01\n\
             no canary yet for Windows agents (3): none of them can get the change now\n\
             not tested: the group has no agents that match os=\"AIX\"\n"
        );
    }
}
