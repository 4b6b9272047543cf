//! Nodes with a wrong system date.

use std::time::Duration;

use muster_simulator::Fleet;
use muster_tests::{Cluster, MachineLock, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: usize = 6;

/// Nodes with a wrong date, and its offset in seconds.
const OFF: [(usize, i64); 2] = [(0, 7_200), (1, -7_200)];

/// Waits until all agents are active, and returns their history.
async fn histories(cluster: &Cluster) -> Vec<Value> {
    until("all agents are active", DEADLINE, async || {
        let mut histories = Vec::new();
        for agent in 1..=AGENTS {
            let response = cluster.any().get(&format!("/v1/agents/{agent:03}/history")).await;
            let response = response.map_err(|error| format!("{error:?}"))?.success();
            let history = response["history"].as_array().expect("the response contains a list").clone();
            if history.last().is_none_or(|last| last["status"] != "active" || last["shown_status"] == "pending") {
                return Err(response.to_string());
            }
            histories.extend(history);
        }
        Ok(histories)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_skew_between_leaders_does_not_affect_clients() {
    let _lock = MachineLock::shared().await;
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    for (node, seconds) in OFF {
        cluster.node_mut(node).stop().await;
        cluster.node_mut(node).set_date_off(seconds);
        cluster.node_mut(node).start();
        cluster.node_ready(node).await;
    }
    until("both nodes report a wrong date", DEADLINE, async || {
        let is_silent =
            |(node, _): &(usize, i64)| !cluster.node(*node).log().contains("differs from the cluster clock");
        OFF.iter().find(|node| is_silent(node)).map_or(Ok(()), |node| Err(format!("{node:?} does not report it")))
    })
    .await;

    for (node, seconds) in OFF {
        let metrics = cluster.api(node).probe("/metrics").await.expect("the node responds");
        let text = String::from_utf8_lossy(&metrics.bytes).into_owned();
        let ahead = text.lines().find_map(|line| line.strip_prefix("muster_clock_ahead_seconds ")?.parse::<f64>().ok());
        assert!(ahead.is_some_and(|ahead| (ahead - seconds as f64).abs() < 60.0), "{ahead:?} instead of {seconds}");
    }

    let identities = enroll(&cluster, "timeless", AGENTS).await;
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    let before = histories(&cluster).await;
    for leader in [0, 1, 2] {
        cluster.transfer_leadership(leader).await;
        // Every node accepts the token that one of them issued before.
        for node in 0..3 {
            let group = format!("made-by-{node}-under-{leader}");
            let response = cluster.api(node).post("/groups", json!({ "group_id": group })).await;
            response.expect("the node responds").success();
        }
    }
    assert_eq!(histories(&cluster).await, before, "a session ended");
    let response = cluster.any().put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = cluster.any().deliveries(command).await;
        let is_done = deliveries.len() == AGENTS && deliveries.iter().all(|delivery| delivery.stage == "confirmed");
        if is_done { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
    cluster.agree().await;
}
