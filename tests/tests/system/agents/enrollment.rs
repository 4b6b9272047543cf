//! Many concurrent enrollments, and the limits of enrollment.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, AgentTimings, Count, Enroller, Fleet};
use muster_tests::{Cluster, QUICK, Settings, enroll, enroll_with, fleet_config, until};
use tokio::net::TcpSocket;
use tokio::time::timeout;

use crate::PROGRAM;

const AGENTS: usize = 1_000;

/// Timeout until all agents are connected to a node, and for each handshake.
const DEADLINE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_enrollments_reach_every_node() {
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

#[tokio::test(flavor = "multi_thread")]
async fn two_addresses_cannot_fill_the_enrollment_port() {
    let settings = Settings::new().single().with("enrollment.max_in_flight", 7_i64);
    let settings = settings.with("enrollment.max_per_peer", 4_i64).with("enrollment.request_within", "10m");
    let cluster = Cluster::start(PROGRAM, settings).await;
    let (port, mut idle) = (cluster.node(0).layout().enrollment, Vec::new());
    for host in [2, 3].repeat(4) {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, host], 0).into()).expect("a loopback address");
        idle.push(socket.connect(port).await.expect("the port is open"));
    }
    let until_closed = async |expected: usize| {
        until("the node closes an idle connection", DEADLINE, async || {
            let closed = idle.iter().filter(|stream| matches!(stream.try_read(&mut [0]), Ok(0))).count();
            if closed >= expected { Ok(()) } else { Err(format!("{closed} are closed")) }
        })
        .await;
    };
    until_closed(1).await;
    enroll(&cluster, "web", 1).await;
    until_closed(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn both_ports_share_the_limit_of_an_address() {
    let settings = Settings::new().single().with_https_agents().with("enrollment.enrollments_per_address", 2_i64);
    let cluster = Cluster::start(PROGRAM, settings.with("enrollment.enrollments_window", "1h")).await;
    cluster.at_newest_level().await;
    let v4 = Enroller::new(vec![cluster.node(0).layout().enrollment.to_string()]);
    let v5 = Enroller::over_https(fleet_config(&cluster, QUICK).https.clone().expect("the port is open"), None);
    enroll_with(&v4, "old", 1).await;
    enroll_with(&v5, "new", 1).await;
    for enroller in [v4, v5] {
        assert!(enroller.with_attempts(1, Duration::ZERO).enroll("third", 0).await.is_err());
    }
}
