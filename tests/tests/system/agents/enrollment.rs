//! Many concurrent enrollments.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, AgentTimings, Count, Fleet};
use muster_tests::{Cluster, MachineLock, QUICK, Settings, enroll};
use tokio::time::timeout;

use crate::PROGRAM;

const AGENTS: usize = 1_000;

/// Timeout until all agents are connected to a node, and for each handshake.
const DEADLINE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_enrollments_reach_every_node() {
    let _lock = MachineLock::exclusive().await;
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let identities = enroll(&cluster, "burst", AGENTS).await;

    let ids: BTreeSet<&str> = identities.iter().map(|identity| &*identity.id).collect();
    assert_eq!(ids.len(), AGENTS, "duplicate agent ids");
    // Each agent connects to each node at once, without a retry.
    for layout in cluster.layouts() {
        let timings = AgentTimings { handshake: DEADLINE, ..QUICK };
        let config = AgentConfig { timings, ..AgentConfig::new(vec![layout.channel.to_string()]) };
        let fleet = Fleet::launch(Arc::new(config), identities.clone());
        let all = timeout(DEADLINE, fleet.all_online()).await;
        let counts = [Count::Accepted, Count::HandshakeFailures, Count::ConnectFailures, Count::Undecryptable]
            .map(|count| (count.name(), fleet.stats().get(count)));
        assert!(all.is_ok(), "{}: not all agents are connected: {counts:?}", layout.name());
        assert!(counts[1..].iter().all(|(_, count)| *count == 0), "{}: {counts:?}", layout.name());
    }
    for number in 0..cluster.size() {
        let listed = cluster.api(number).texts("/agents?select=id&sort=id", "id").await;
        let listed: BTreeSet<&str> = listed.iter().map(|id| &**id).filter(|id| *id != "000").collect();
        assert_eq!(listed, ids, "node {number} does not list the enrolled agents");
    }
    cluster.agree().await;
}
