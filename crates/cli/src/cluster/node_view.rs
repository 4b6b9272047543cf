//! The cluster as one node knows it, for the time without a majority.

use muster_api::client::names_lost_majority;
use muster_api::cluster::{Cluster, LocalStatus};
use muster_control::FaultCause;

use super::member;
use crate::client::names::label_in;
use crate::output::aligned;

/// Next step after the loss of the majority.
pub(super) const REMEDY: &str = "start the missing nodes, or, if their disks are lost, see \
                                 docs/operations/lost-node.md#two-of-three-nodes-are-lost";

/// Returns why the node cannot read the current state, and the next step. `None` if it is ready again.
pub(super) fn obstacle(view: &Cluster) -> Option<String> {
    let LocalStatus { node_id, not_ready, .. } = &view.local;
    let reasons = not_ready.join(", ");
    let remedy = if names_lost_majority(&reasons) { format!("; {}", remedy(view)) } else { String::new() };
    (!reasons.is_empty())
        .then(|| format!("{} cannot read the current state: {reasons}{remedy}", label_in(&view.members, *node_id)))
}

fn remedy(view: &Cluster) -> String {
    let voters = || view.members.iter().filter(|member| member.voter);
    let (all, running) = (voters().count(), voters().filter(|voter| member::has_reported(voter)).count());
    if running * 2 <= all {
        return REMEDY.to_owned();
    }
    format!("{running} of {all} voters are running: fix any faults listed above, and wait for the election")
}

/// Returns the table of the members, below a warning that it may be old.
pub(super) fn table(view: &Cluster) -> String {
    let head = ["ID", "NAME", "PEER ADDRESS", "ROLE", "AGENTS", "VERSION", "STATE"].map(str::to_owned);
    let rows = view.members.iter().map(|member| {
        let [id, name, address, role, _, agents, version, state] = member::row(member, view.leader);
        let (agents, state) = match member.last_contact_ms {
            _ if member.node_id == view.local.node_id => (agents, "running".to_owned()),
            None if member::has_reported(member) => ("-".to_owned(), "running".to_owned()),
            None => ("-".to_owned(), "unknown".to_owned()), // the agents of its last known state may be gone
            Some(_) => (agents, state),
        };
        [id, name, address, role, agents, version, state]
    });
    let rows: Vec<_> = std::iter::once(head).chain(rows).collect();
    format!(
        "last known state on {}, as of {}; it may be out of date\n{}{}",
        label_in(&view.members, view.local.node_id),
        view.clock,
        aligned(&rows),
        member::floating_addresses(&view.members)
            + &member::faults(
                &view.members,
                &[FaultCause::NoReport, FaultCause::NoLeader, FaultCause::ReadsFail, FaultCause::CatchingUp]
            )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_view_shows_other_nodes_as_unknown() {
        let text = r#"{"clock": "2026-01-01T00:00:00.000Z", "leader": null,
            "name": "wazuh", "index": 7, "feature_level": 3, "term": 2,
            "local": {"node_id": 2, "ready": false, "not_ready": ["no leader"], "generation": 1, "role": "candidate",
             "not_ready_reasons": ["no_leader"], "free_disk_bytes": 0, "forwards_events": true,
             "last_log_index": 7, "committed_index": 7, "applied_index": 7, "snapshot_index": 0, "purged_index": 0},
            "members": [
            {"node_id": 1, "peer_address": "192.0.2.1:1516", "voter": true, "leader": false, "lag": null,
             "last_contact_ms": null, "name": "node01", "connected_agents": 12, "version": "0.1.0",
             "address": "192.0.2.1", "generation": 1, "started_at": "2026-01-01T00:00:00Z"},
            {"node_id": 2, "peer_address": "192.0.2.2:1516", "voter": true, "leader": false, "lag": null,
             "last_contact_ms": null, "name": "node02", "connected_agents": 3, "version": "0.1.0",
             "address": "192.0.2.1", "generation": 1, "started_at": "2026-01-01T00:00:00Z"},
            {"node_id": 3, "peer_address": "192.0.2.3:1516", "voter": true, "leader": false, "lag": 7,
             "last_contact_ms": 9000, "name": "node03", "connected_agents": 5, "version": "0.1.0",
             "address": "192.0.2.1", "generation": 1, "started_at": "2026-01-01T00:00:00Z"}]}"#;
        let mut view: Cluster = serde_json::from_str(text).unwrap();
        let expected = "\
last known state on node02, as of 2026-01-01T00:00:00.000Z; it may be out of date
ID  NAME    PEER ADDRESS    ROLE   AGENTS  VERSION  STATE
1   node01  192.0.2.1:1516  voter  -       0.1.0    unknown
2   node02  192.0.2.2:1516  voter  3       0.1.0    running
3   node03  192.0.2.3:1516  voter  5       0.1.0    unreachable
";
        assert_eq!(table(&view), expected);
        let reason = obstacle(&view).unwrap();
        assert!(reason.starts_with("node02 cannot read the current state: no leader; start the missing nodes"));
        view.local.not_ready = vec!["disk nearly full".to_owned()];
        assert_eq!(obstacle(&view).as_deref(), Some("node02 cannot read the current state: disk nearly full"));
    }
}
