//! Problems with the number of connected agents.

use muster_control::{AddressClaim, ConnectionUse};
use muster_problems::list;

use crate::cluster::TestCluster;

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
