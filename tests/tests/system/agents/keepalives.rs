//! Keepalives reach all nodes, but not the log.

use std::time::Duration;

use muster_simulator::{AgentTimings, Count, Fleet, Member};
use muster_tests::{Api, Cluster, MachineLock, QUICK, Settings, enroll, fleet_config, until, until_counted};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(30);

const TIMINGS: AgentTimings = AgentTimings { notify: Duration::from_millis(200), ..QUICK };

/// Returns `lastKeepAlive` of agent 001. These texts sort like their times.
async fn last_keepalive(api: &Api) -> Result<String, String> {
    let response = api.get("/agents?agents_list=001").await.map_err(|error| format!("{error:?}"))?;
    let time = response.body["data"]["affected_items"][0]["lastKeepAlive"].as_str();
    time.map(str::to_owned).ok_or_else(|| format!("{response:?}"))
}

/// Waits until a node shows a keepalive after `earlier`, and returns it.
async fn later_keepalive(api: &Api, earlier: &str) -> String {
    until("the node shows a later keepalive", DEADLINE, async || {
        let time = last_keepalive(api).await?;
        if time.as_str() > earlier { Ok(time) } else { Err(time) }
    })
    .await
}

/// Returns the number of liveness updates that a node has committed.
async fn committed(api: &Api) -> u64 {
    let response = api.probe("/metrics").await.expect("the node responds");
    let text = String::from_utf8_lossy(&response.bytes);
    let count = text.lines().find_map(|line| line.strip_prefix("muster_agent_statements_total{change=\"seen\"} "));
    count.map_or(0, |count| count.parse().expect("a counter is a number"))
}

#[tokio::test(flavor = "multi_thread")]
async fn keepalives_reach_all_nodes_without_the_log() {
    let _lock = MachineLock::shared().await;
    let mut cluster = Cluster::start(PROGRAM, Settings::new().with("agents.seen_interval", "100ms")).await;
    cluster.at_newest_level().await;
    let config = fleet_config(&cluster, TIMINGS);
    let identities = enroll(&cluster, "agent", 1).await;
    let fleet = Fleet::of(identities.into_iter().map(|identity| Member::new(config.clone(), identity, 0)));
    let stats = fleet.agents()[0].stats();
    until_counted(stats, Count::Keepalives, 2).await;
    let first = later_keepalive(cluster.api(1), "").await;
    let second = later_keepalive(cluster.api(1), &first).await;

    let before = committed(cluster.api(0)).await;
    until_counted(stats, Count::Keepalives, stats.get(Count::Keepalives) + 12).await;
    let third = later_keepalive(cluster.api(1), &second).await;
    let added = committed(cluster.api(0)).await - before;
    assert!(added <= 3, "{added} of 12 keepalives are in the log"); // a refresh, or news of the first keepalives

    cluster.node_mut(1).kill().await;
    cluster.node_mut(1).start();
    cluster.node_ready(1).await;
    let fourth = later_keepalive(cluster.api(1), &third).await;
    later_keepalive(cluster.api(1), &fourth).await;
    later_keepalive(cluster.api(2), &fourth).await;

    // Neither the log nor the owner has the last keepalive now, so a node that starts must get it from the third one.
    cluster.node(0).pause().await;
    drop(fleet);
    cluster.node_mut(0).kill().await;
    cluster.node_mut(0).start();
    cluster.node_ready(0).await;
    until("both nodes show the same keepalive", DEADLINE, async || {
        let (own, other) = (last_keepalive(cluster.api(0)).await?, last_keepalive(cluster.api(2)).await?);
        if own == other && own > fourth { Ok(()) } else { Err(format!("{own}, {other}")) }
    })
    .await;
    cluster.agree().await;
}
