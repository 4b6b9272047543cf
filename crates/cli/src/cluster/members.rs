//! State of all members of a cluster, and their table.

use muster_api::cluster::{ClusterMember, ManagerRestartStage, Members};
use muster_control::FaultCause;

use super::member;
use crate::client::names::label;
use crate::output::{aligned, cell};

/// Returns the member with this id.
pub(super) fn find(members: &Members, node: u64) -> Option<&ClusterMember> {
    members.members.iter().find(|member| member.node_id == node)
}

/// Returns the number of connected agents on all nodes.
pub(super) fn connected_agents(members: &Members) -> usize {
    members.members.iter().map(member::agents).sum()
}

/// Returns what is missing until all nodes run with their agents, except `stopped` ones. `None` if nothing is.
pub(super) fn missing(members: &Members, stopped: &[u64]) -> Option<String> {
    if let Some(manager) = managers_at(members, &[ManagerRestartStage::Restarting]).next() {
        return Some(manager);
    }
    let mut expected = members.members.iter().filter(|member| !stopped.contains(&member.node_id));
    let missing = expected.find_map(|member| Some(format!("{}: {}", label(member), member::missing(member)?)));
    let returning = members.returning_agents.unwrap_or_default();
    missing.or_else(|| (returning > 0).then(|| format!("{returning} agents have not reconnected yet")))
}

/// Describes the managers whose latest restart has one of these states.
pub(super) fn managers_at(members: &Members, stages: &[ManagerRestartStage]) -> impl Iterator<Item = String> {
    let is_selected =
        |member: &&ClusterMember| member::manager_restart(member).is_some_and(|it| stages.contains(&it.state));
    members.members.iter().filter(is_selected).filter_map(describe_manager)
}

/// Describes the managers whose restart has another state than in `before`.
pub(super) fn changed_managers(members: &Members, before: &Members) -> impl Iterator<Item = String> {
    let has_changed = |member: &&ClusterMember| {
        find(before, member.node_id).and_then(member::manager_restart) != member::manager_restart(member)
    };
    members.members.iter().filter(has_changed).filter_map(describe_manager)
}

fn describe_manager(member: &ClusterMember) -> Option<String> {
    let restart = member::manager_restart(member)?;
    let reason = restart.reason.as_ref().map(|reason| format!(": {}", cell(reason))).unwrap_or_default();
    let state = match &restart.state {
        ManagerRestartStage::Ordered => "is waiting to restart",
        ManagerRestartStage::Restarting => "is restarting",
        ManagerRestartStage::Restarted => "has restarted",
        ManagerRestartStage::Refused => "was not restarted",
        ManagerRestartStage::Failed => "did not confirm its restart",
        ManagerRestartStage::Cancelled => "was not restarted, because another restart failed",
        ManagerRestartStage::Other(state) => state,
    };
    Some(format!("the manager of {} {state}{reason}", label(member)))
}

/// Returns the nodes that do not run.
pub(super) fn stopped(members: &Members) -> Vec<u64> {
    members.members.iter().filter(|member| !member::is_running(member)).map(|member| member.node_id).collect()
}

/// Returns the learners that are switched off.
pub(super) fn switched_off_learners(members: &Members) -> Vec<u64> {
    members.members.iter().filter(|member| member.switched_off && !member.voter).map(|member| member.node_id).collect()
}

/// Returns the nodes that ran in `before`, and still have the same process.
pub(super) fn with_same_process(members: &Members, before: &Members) -> Vec<u64> {
    let generation = |member: &ClusterMember| member.registered.as_ref().map(|node| node.generation);
    let ran = before.members.iter().filter(|earlier| member::is_running(earlier));
    let same = ran.filter(|earlier| find(members, earlier.node_id).and_then(generation) == generation(earlier));
    same.map(|member| member.node_id).collect()
}

/// Returns the number of agents above the share of their nodes.
pub(super) fn surplus_agents(members: &Members) -> usize {
    members.members.iter().filter_map(|member| member.surplus_agents).sum()
}

/// Describes the nodes that have too many agents.
pub(super) fn surplus(members: &Members) -> impl Iterator<Item = String> {
    members.members.iter().filter_map(|member| {
        let surplus = member.surplus_agents.filter(|surplus| *surplus > 0)?;
        let (node, agents) = (label(member), member::agents(member));
        Some(format!("{node}: {surplus} of {agents} agents are above its share"))
    })
}

/// Returns the table of the members, and notes about the whole cluster.
pub(super) fn table(members: &Members) -> String {
    let head = member::HEADERS.map(str::to_owned);
    let rows = members.members.iter().map(|member| member::row(member, Some(members.leader)));
    let mut text = aligned(&std::iter::once(head).chain(rows).collect::<Vec<_>>());
    text += &member::floating_addresses(&members.members);
    text += &member::faults(&members.members, &[FaultCause::NoReport]);
    if members.members.iter().any(|member| member.outdated) {
        let level = members.feature_level;
        text += &format!("the feature level stays {level} until all nodes are reachable and upgraded\n");
    }
    let failures = managers_at(members, &[ManagerRestartStage::Refused, ManagerRestartStage::Failed]);
    text.extend(failures.map(|failure| format!("at the last restart of the managers, {failure}\n")));
    if members.changing {
        text += "a membership change is in progress\n";
    } else {
        text += &member::fault_tolerance(&members.members);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_printed_as_a_table() {
        let text = r#"{"set_at": 7, "leader": 1, "feature_level": 3, "changing": false, "members": [
            {"node_id": 1, "peer_address": "192.0.2.1:1516", "voter": true, "leader": true, "lag": 0,
             "last_contact_ms": 0, "name": "node01", "connected_agents": 12, "version": "0.1.0",
             "address": "192.0.2.1", "generation": 1, "started_at": "2026-01-01T00:00:00Z"},
            {"node_id": 14, "peer_address": "192.0.2.14:1516", "voter": false, "leader": false, "lag": 2500,
             "last_contact_ms": 40, "outdated": true},
            {"node_id": 2, "peer_address": "192.0.2.2:1516", "voter": true, "leader": false, "lag": null,
             "last_contact_ms": null, "outdated": true, "name": "node02", "connected_agents": 0, "version": "0.1.0",
             "address": "192.0.2.1", "generation": 1, "started_at": "2026-01-01T00:00:00Z"}]}"#;
        let members: Members = serde_json::from_str(text).unwrap();
        let expected = "\
ID  NAME    PEER ADDRESS     ROLE      LAG   AGENTS  VERSION  STATE
1   node01  192.0.2.1:1516   leader    0     12      0.1.0    starting
14  -       192.0.2.14:1516  learner   2500  -       -        needs upgrade
2   node02  192.0.2.2:1516   follower  -     0       0.1.0    unreachable
the feature level stays 3 until all nodes are reachable and upgraded
voters: 1 of 2 reachable, no quorum
";
        assert_eq!(table(&members), expected);
        assert_eq!(missing(&members, &[]).as_deref(), Some("node01: starting"));
        assert_eq!(missing(&members, &stopped(&members)), None);
        let (leader, learner) = (find(&members, 1).unwrap(), find(&members, 14).unwrap());
        assert!(member::has_caught_up(leader) && !member::has_caught_up(learner));
        assert_eq!(member::progress(learner), "2500 log entries behind");
    }

    fn members(returning: u32, third: &str) -> Members {
        let common = r#""peer_address": "192.0.2.1:1516", "voter": true, "leader": false, "lag": 0,
            "last_contact_ms": 40, "address": "192.0.2.1", "version": "0.3.0",
            "started_at": "2026-01-01T00:00:00Z", "lease_until": "2026-01-01T00:00:00Z""#;
        let text = format!(
            r#"{{"set_at": 7, "leader": 1, "feature_level": 3, "changing": false, "returning_agents": {returning},
            "members": [
            {{"node_id": 1, "name": "node-1", {common}, "generation": 4, "active_agents": 58, "connected_agents": 60, "surplus_agents": 40}},
            {{"node_id": 2, "name": "node-2", {common}, "generation": 2, "active_agents": 0, "connected_agents": 0, "surplus_agents": 0}},
            {{"node_id": 3, "name": "node-3", {common}, {third}}}]}}"#
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn wait_reports_missing_nodes_and_agents() {
        let missing = |returning, third| missing(&members(returning, third), &[]);
        assert_eq!(missing(0, r#""generation": 1"#), None);
        assert_eq!(missing(3, r#""generation": 1"#).as_deref(), Some("3 agents have not reconnected yet"));
        assert_eq!(missing(3, r#""generation": 1, "restarting": true"#).as_deref(), Some("node-3: restart pending"));
        let (before, after) = (members(0, r#""generation": 1"#), members(0, r#""generation": 2"#));
        assert_eq!(with_same_process(&after, &before), [1, 2]);
    }

    #[test]
    fn only_a_switched_off_learner_is_not_awaited() {
        let mut members = members(0, r#""generation": 1, "switched_off": true"#);
        assert!(table(&members).ends_with("voters: 3 of 3 reachable, tolerates 1 failure\n"));
        members.members[2].impairment = Some("cannot sync its log".to_owned());
        assert!(table(&members).ends_with("3 of 3 reachable, node-3 cannot sync its log, no fault tolerance\n"));
        members.members[2].last_contact_ms = None;
        assert!(switched_off_learners(&members).is_empty() && table(&members).contains("2 of 3 reachable, no fault"));
        members.members[2].voter = false;
        assert_eq!(missing(&members, &switched_off_learners(&members)), None);
        assert!(table(&members).ends_with("voters: 2 of 2 reachable, no fault tolerance\n"));
    }

    #[test]
    fn pending_agents_are_connected_agents() {
        let members = members(0, r#""generation": 1, "active_agents": 1, "connected_agents": 2"#);
        assert_eq!((member::agents(find(&members, 1).unwrap()), connected_agents(&members)), (60, 62));
        assert_eq!(surplus(&members).collect::<Vec<_>>(), ["node-1: 40 of 60 agents are above its share"]);
    }
}
