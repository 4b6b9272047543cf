//! Problems with the number of connected agents.

use std::time::Duration;

use muster_control::{
    AddressClaim, AgentId, AgentInfo, Change, CloseCause, CloseSession, CloseSessions, ConnectionUse,
};
use muster_problems::list;

use crate::cluster::{TestCluster, label};

/// Returns the severity and description of each problem of a kind.
fn listed(cluster: &TestCluster, name: &str) -> Vec<String> {
    let found = list(&cluster.facts()).into_iter().filter(|(kind, _)| kind.name == name);
    found.map(|(_, problem)| format!("{}: {}", problem.severity.as_str(), problem.detail)).collect()
}

fn with_connections(open: [u64; 3]) -> TestCluster {
    let mut cluster = TestCluster::new();
    for (voter, open) in cluster.voters.iter_mut().zip(open) {
        voter.health.access.connections = Some(ConnectionUse { open, limit: 192 });
    }
    cluster
}

#[test]
fn limit_is_listed_before_a_failover_reaches_it() {
    assert!(listed(&with_connections([128; 3]), "connection_limit").is_empty());
    let found = listed(&with_connections([180; 3]), "connection_limit");
    assert_eq!(found.len(), 3);
    assert!(found[0].starts_with("warning: If another node fails, node-1 needs 348 agent"), "{found:?}");
    let found = listed(&with_connections([0, 192, 0]), "connection_limit");
    assert!(found.len() == 1 && found[0].starts_with("critical: node-2 has reached its limit of 192"), "{found:?}");
}

#[test]
fn agents_of_a_floating_address_need_room_on_one_node() {
    let mut cluster = with_connections([150, 50, 0]);
    assert!(listed(&cluster, "connection_limit").is_empty());
    for (voter, is_held) in cluster.voters.iter_mut().zip([true, false, false]) {
        voter.health.access.claims = vec![AddressClaim { address: [192, 0, 2, 1].into(), offer: 100, is_held }];
    }
    let found = listed(&cluster, "connection_limit");
    assert!(found.len() == 1 && found[0].contains("node-2 needs 200 agent connections"), "{found:?}");
}

/// Returns a cluster with 40 agents in one group, and the 12 of them that are in a branch office and use node 2.
fn with_branch() -> (TestCluster, Vec<AgentId>) {
    let (mut cluster, mut branch) = (TestCluster::new(), Vec::new());
    for number in 0..28 {
        cluster.agent(&format!("central-{number}"), &["linux"], 1);
    }
    for number in 0..12 {
        let agent = cluster.agent(&format!("branch-{number}"), &["linux", "branch"], 2);
        cluster.report(agent, AgentInfo { address: Some(label(&format!("10.7.3.{number}"))), ..AgentInfo::default() });
        branch.push(agent);
    }
    (cluster, branch)
}

fn disconnect(cluster: &mut TestCluster, agents: &[AgentId], pause_secs: u64) {
    for &agent in agents {
        let epoch = cluster.control.agents().get(agent).unwrap().epoch;
        let closes = vec![CloseSession { agent, epoch, cause: CloseCause::ConnectionLost, keepalive_at: None }];
        cluster.apply(Change::CloseSessions(CloseSessions { closes }));
        cluster.pass(pause_secs);
    }
}

#[test]
fn sudden_drop_names_what_the_agents_share() {
    let (mut cluster, branch) = with_branch();
    disconnect(&mut cluster, &branch, 5);
    assert!(listed(&cluster, "agent_drop").is_empty(), "it may be a restart");
    cluster.pass(120);
    let expected = "warning: 12 of 40 agents disconnected at about the same time. All or nearly all of them have this \
                    in common: node node-2, group branch, network 10.7.3.0/24.";
    assert_eq!(listed(&cluster, "agent_drop"), [expected]);
    for &agent in &branch {
        cluster.connect(agent, 1);
    }
    assert!(listed(&cluster, "agent_drop").is_empty());
}

#[test]
fn gradual_or_expected_disconnects_are_no_drop() {
    let (mut cluster, branch) = with_branch();
    disconnect(&mut cluster, &branch, 120);
    assert!(listed(&cluster, "agent_drop").is_empty());

    let (mut cluster, branch) = with_branch();
    cluster.limits.group_silent_after.insert("branch".parse().unwrap(), Duration::ZERO);
    disconnect(&mut cluster, &branch, 0);
    cluster.pass(120);
    assert!(listed(&cluster, "agent_drop").is_empty());
}
