//! Simulated agents of a test's cluster.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use muster_simulator::{AgentConfig, AgentStats, AgentTimings, Count, Enroller, EventLoad, HttpsNodes, Release};
use muster_wazuh::v4::ClientKeyLine;
use tokio::time::timeout;

use crate::cluster::Cluster;

/// Timeout of [`until_counted`].
const COUNTED: Duration = Duration::from_secs(60);

/// Agent timings for tests: reactions within 0.2 s instead of several seconds, and an immediate change to another node.
pub const QUICK: AgentTimings = AgentTimings {
    notify: Duration::from_secs(2),
    time_reconnect: Duration::from_secs(60),
    retry: Duration::from_millis(100),
    attempts: 2,
    handshake: Duration::from_secs(10),
    enroll_delay: Duration::from_millis(100),
    reaction: Duration::from_millis(5),
    gap: Duration::from_millis(200),
    settle: Duration::from_millis(200),
    reload: Duration::from_millis(400),
    upgrade_wait: Duration::ZERO,
};

/// Enrolls `count` agents concurrently, spread over the nodes. Returns their keys in the order of the agent ids.
///
/// # Panics
/// If an enrollment fails after all attempts.
pub async fn enroll(cluster: &Cluster, prefix: &str, count: usize) -> Vec<ClientKeyLine> {
    let servers = cluster.layouts().map(|layout| layout.enrollment.to_string()).collect();
    enroll_with(&Enroller::new(servers), prefix, count).await
}

/// Enrolls `count` agents concurrently with this client. Returns their keys in the order of the agent ids.
///
/// # Panics
/// If an enrollment fails after all attempts.
pub async fn enroll_with(enroller: &Enroller, prefix: &str, count: usize) -> Vec<ClientKeyLine> {
    let names = (1..=count).map(|number| format!("{prefix}-{number:04}"));
    let results: Vec<_> = enroller.enroll_all(names, count).collect().await;
    let enrolled =
        results.into_iter().map(|result| result.unwrap_or_else(|error| panic!("enrollment failed: {error:?}")));
    let mut identities: Vec<ClientKeyLine> = enrolled.collect();
    identities.sort_by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id)));
    identities
}

/// Waits until agents have counted this number of steps. They may do so after the cluster has recorded the effect.
///
/// # Panics
/// If this takes more than 60 s.
pub async fn until_counted(stats: &AgentStats, count: Count, steps: u64) {
    let is_counted = timeout(COUNTED, stats.until(|stats| stats.get(count) >= steps)).await.is_ok();
    assert!(is_counted, "{}: {} instead of {steps}", count.name(), stats.get(count));
}

/// Returns the configuration of agents that know all nodes of the cluster.
pub fn fleet_config(cluster: &Cluster, timings: AgentTimings) -> Arc<AgentConfig> {
    let servers = cluster.layouts().map(|layout| layout.channel.to_string()).collect();
    let https: Vec<String> =
        cluster.layouts().filter_map(|layout| layout.https_agents).map(|address| address.to_string()).collect();
    let https = (!https.is_empty()).then(|| HttpsNodes::new(https));
    Arc::new(AgentConfig { timings, https, ..AgentConfig::new(servers) })
}

/// Works like [`fleet_config`], for agents that send 50 numbered log lines a second over a line with 25 ms of latency in
/// each direction. [`Cluster::check_events`] checks that the lines arrive.
pub fn logging_config(cluster: &Cluster, timings: AgentTimings) -> Arc<AgentConfig> {
    let events = Some(EventLoad { every: Duration::from_millis(20), bytes: 0 });
    let round_trip = Duration::from_millis(50);
    Arc::new(AgentConfig { events, round_trip, ..(*fleet_config(cluster, timings)).clone() })
}

/// Works like [`logging_config`], with 10 lines a second. A test with many agents then needs less CPU time.
pub fn light_logging_config(cluster: &Cluster, timings: AgentTimings) -> Arc<AgentConfig> {
    let events = Some(EventLoad { every: Duration::from_millis(100), bytes: 0 });
    Arc::new(AgentConfig { events, ..(*logging_config(cluster, timings)).clone() })
}

/// Returns the configuration of agents of Wazuh 5.0 whose requests reach all nodes of the cluster in turn.
///
/// # Panics
/// If the nodes do not serve these agents.
pub fn https_fleet_config(cluster: &Cluster, timings: AgentTimings) -> Arc<AgentConfig> {
    let config = (*fleet_config(cluster, timings)).clone();
    assert!(config.https.is_some(), "the test needs Settings::with_https_agents");
    Arc::new(AgentConfig { release: Release::FIRST_HTTPS, ..config })
}
