//! The agents that a plan or a rollback affects.

use muster_api::commands::AffectedAgents;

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
}
