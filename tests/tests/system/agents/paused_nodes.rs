//! Nodes that are paused while their agents move, and then resumed.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{Agent, AgentConfig, AgentTimings, Transport};
use muster_tests::{Api, Cluster, QUICK, Settings, enroll, until};
use serde_json::Value;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Returns the newest entry of an agent's history.
async fn newest(api: &Api, agent: &Agent) -> Result<Value, String> {
    let path = format!("/v1/agents/{}/history", agent.identity().id);
    let response = api.get(&path).await.map_err(|error| format!("{error:?}"))?;
    response.body["history"]
        .as_array()
        .and_then(|history| history.last().cloned())
        .ok_or_else(|| format!("{response:?}"))
}

/// Waits until the agent is active on this node, and returns the epoch of its session.
async fn active_on(cluster: &Cluster, via: usize, owner: usize, agent: &Agent) -> u64 {
    let name = cluster.node(owner).layout().name();
    until("the agent is active on the node", DEADLINE, async || {
        let last = newest(cluster.api(via), agent).await?;
        let epoch = last["epoch"].as_u64().filter(|_| last["status"] == "active" && last["node"] == name.as_str());
        epoch.ok_or_else(|| last.to_string())
    })
    .await
}

/// Returns the sum of all samples of the metrics whose lines start like this.
async fn metric(api: &Api, starts: &[&str]) -> Result<u64, String> {
    let response = api.probe("/metrics").await.map_err(|error| format!("{error:?}"))?;
    let text = String::from_utf8_lossy(&response.bytes).into_owned();
    let is_selected = |line: &&str| starts.iter().any(|start| line.starts_with(start));
    Ok(text.lines().filter(is_selected).filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
}

/// The socket of the paused node keeps what the agent sent before it left, startups included.
#[tokio::test(flavor = "multi_thread")]
async fn resumed_node_does_not_reclaim_an_agent_that_moved() {
    const STARTUPS: [&str; 2] =
        ["muster_agent_messages_total{kind=\"startup\"}", "muster_agent_datagrams_dropped_total{cause=\"repeated\"}"];
    let cluster = Cluster::start(PROGRAM, Settings::new().with("node.session_lease", "60s")).await;
    let identity = enroll(&cluster, "mover", 1).await.remove(0);
    let (leader, _) = cluster.leader().await;
    let (previous, next) = ((leader + 1) % 3, (leader + 2) % 3);
    let servers = [previous, next].map(|node| cluster.node(node).layout().channel.to_string()).to_vec();
    // The agent leaves the paused node before the lease of the node expires, and it leaves no node that is only busy.
    let timings = AgentTimings {
        notify: Duration::from_millis(300),
        time_reconnect: Duration::from_secs(3),
        handshake: Duration::from_secs(5),
        ..QUICK
    };
    let config = AgentConfig { timings, transport: Transport::Udp, ..AgentConfig::new(servers) };
    let agent = Agent::start(Arc::new(config), identity, 0, None);
    active_on(&cluster, previous, previous, &agent).await;
    let before = metric(cluster.api(previous), &STARTUPS).await.expect("the node responds");

    cluster.node(previous).pause().await;
    let epoch = active_on(&cluster, next, next, &agent).await;
    cluster.node(previous).resume().await;
    until("the paused node has read the old startups and has no agent", DEADLINE, async || {
        let startups = metric(cluster.api(previous), &STARTUPS).await?;
        let sessions = metric(cluster.api(previous), &["muster_agent_udp_sessions "]).await?;
        let is_over = startups > before && sessions == 0;
        is_over.then_some(()).ok_or_else(|| format!("{startups} startups, {sessions} sessions"))
    })
    .await;
    assert_eq!(active_on(&cluster, next, next, &agent).await, epoch, "the paused node took the agent over");
    cluster.agree().await;
}
