//! All nodes have the same state after faults, restarts and snapshots.

use std::time::Duration;

use muster_simulator::Fleet;
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until};

use crate::PROGRAM;
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(90);

/// Settings for frequent snapshots.
fn small_log() -> Settings {
    Settings::new().with("raft.snapshot_size", "64KiB").with("raft.logs_to_keep", 20)
}

async fn number(cluster: &Cluster, node: usize, key: &str) -> Result<u64, String> {
    let raft = cluster.raft(node).await?;
    raft["local"][key].as_u64().ok_or_else(|| format!("no {key} in {raft}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn replicas_agree_after_load_kills_restarts_and_snapshots() {
    let mut cluster = Cluster::start(PROGRAM, small_log()).await;
    let identities = enroll(&cluster, "witness", 20).await;
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    let writers = Writers::start(&cluster, "load");
    for _ in 0..2 {
        cluster.api(0).put("/agents/restart").await.ok(); // the result does not matter, but all replicas must have the same
        let dead = cluster.kill_leader().await;
        cluster.node_mut(dead).start();
        cluster.ready().await;
    }
    until("every node has created a snapshot", DEADLINE, async || {
        for node in 0..cluster.size() {
            if number(&cluster, node, "snapshot_index").await? == 0 {
                return Err(format!("node {node} has none"));
            }
        }
        Ok(())
    })
    .await;
    let outcomes = writers.stop().await;
    assert!(outcomes.acknowledged() > 0);
    cluster.agree().await;

    // The state from a snapshot and the log after it must be the same.
    for node in 0..cluster.size() {
        cluster.node_mut(node).stop().await;
    }
    for node in 0..cluster.size() {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.agree().await;
    fleet.stop(Duration::from_secs(5)).await;
}
