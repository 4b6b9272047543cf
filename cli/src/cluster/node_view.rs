//! The cluster as one node knows it, for the time without a majority.

use std::fmt;

use serde::Deserialize;

use super::members::Member;
use crate::client::names_lost_majority;
use crate::output::aligned;

/// Next step after the loss of the majority.
pub(super) const REMEDY: &str = "start the missing nodes, or, if their disks are lost, see \
                                 \"Two of three nodes are lost\" in docs/operations/runbook.md";

/// Response of `/v1/cluster`.
#[derive(Debug, Deserialize)]
pub(super) struct NodeView {
    /// Timestamp of the newest change that the node has applied.
    clock: String,
    leader: Option<u64>,
    local: Local,
    members: Vec<Member>,
}

/// The node that responded.
#[derive(Debug, Deserialize)]
struct Local {
    node_id: u64,
    /// Reasons why clients should not use the node.
    not_ready: Vec<String>,
}

impl NodeView {
    /// Returns why the node cannot read the current state, and the next step. `None` if it is ready again.
    pub(super) fn obstacle(&self) -> Option<String> {
        let Local { node_id, not_ready } = &self.local;
        let reasons = not_ready.join(", ");
        let remedy = if names_lost_majority(&reasons) { format!("; {REMEDY}") } else { String::new() };
        (!reasons.is_empty()).then(|| format!("node {node_id} cannot read the current state: {reasons}{remedy}"))
    }
}

impl fmt::Display for NodeView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "state of node {} alone, from {}; it may be old", self.local.node_id, self.clock)?;
        let head = ["id", "name", "peer address", "role", "agents", "version", "state"].map(str::to_owned);
        let rows = self.members.iter().map(|member| {
            let [id, name, address, role, _, agents, version, state] = member.row(self.leader);
            let (agents, state) = match member.last_contact_ms {
                _ if member.node_id == self.local.node_id => (agents, "running".to_owned()),
                None => ("-".to_owned(), "unknown".to_owned()), // the agents of its last known state may be gone
                Some(_) => (agents, state),
            };
            [id, name, address, role, agents, version, state]
        });
        let rows: Vec<_> = std::iter::once(head).chain(rows).collect();
        f.write_str(&aligned(&rows))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_majority_does_not_know_the_state_of_the_others() {
        let text = r#"{"clock": "2026-01-01T00:00:00.000Z", "leader": null,
            "local": {"node_id": 2, "ready": false, "not_ready": ["no leader"]}, "members": [
            {"node_id": 1, "peer_address": "192.0.2.1:1516", "voter": true, "leader": false, "lag": null,
             "last_contact_ms": null, "name": "node01", "active_agents": 12, "version": "0.1.0"},
            {"node_id": 2, "peer_address": "192.0.2.2:1516", "voter": true, "leader": false, "lag": null,
             "last_contact_ms": null, "name": "node02", "active_agents": 3, "version": "0.1.0"},
            {"node_id": 3, "peer_address": "192.0.2.3:1516", "voter": true, "leader": false, "lag": 7,
             "last_contact_ms": 9000, "name": "node03", "active_agents": 5, "version": "0.1.0"}]}"#;
        let view: NodeView = serde_json::from_str(text).unwrap();
        let expected = "\
state of node 2 alone, from 2026-01-01T00:00:00.000Z; it may be old
id  name    peer address    role   agents  version  state
1   node01  192.0.2.1:1516  voter  -       0.1.0    unknown
2   node02  192.0.2.2:1516  voter  3       0.1.0    running
3   node03  192.0.2.3:1516  voter  5       0.1.0    silent
";
        assert_eq!(view.to_string(), expected);
        let obstacle = view.obstacle().unwrap();
        assert!(obstacle.starts_with("node 2 cannot read the current state: no leader; start the missing nodes"));
        let local = Local { node_id: 2, not_ready: vec!["disk nearly full".to_owned()] };
        let obstacle = NodeView { local, ..view }.obstacle();
        assert_eq!(obstacle.as_deref(), Some("node 2 cannot read the current state: disk nearly full"));
    }
}
