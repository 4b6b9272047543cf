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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn lagging_follower_catches_up_by_snapshot_under_load() {
    let mut cluster = Cluster::start(PROGRAM, small_log()).await;
    let (leader, _) = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let had = number(&cluster, follower, "last_log_index").await.expect("the follower reports its Raft status");
    cluster.node_mut(follower).kill().await;

    let writers = Writers::start(&cluster, "away");
    // Any of the other nodes can lead when the follower returns.
    let purged = until("the logs no longer contain the entries that the follower needs", DEADLINE, async || {
        let mut purged = u64::MAX;
        for node in (0..3).filter(|node| *node != follower) {
            purged = purged.min(number(&cluster, node, "purged_index").await?);
        }
        // The margin covers entries that were on their way to the follower when it was killed.
        if purged > had + 50 {
            Ok(purged)
        } else {
            Err(format!("log purged up to {purged}, last entry of the follower: {had}"))
        }
    })
    .await;

    let before = writers.acknowledged();
    cluster.node_mut(follower).start();
    cluster.node_ready(follower).await;
    let (applied, snapshot) = until("the follower has caught up", DEADLINE, async || {
        let (leader, _) = cluster.leader().await;
        let committed = number(&cluster, leader, "committed_index").await?;
        let applied = number(&cluster, follower, "applied_index").await?;
        let snapshot = number(&cluster, follower, "snapshot_index").await?;
        let during = writers.acknowledged() - before;
        if applied + 200 >= committed && during >= 20 {
            Ok((applied, snapshot))
        } else {
            Err(format!("applied {applied} of {committed}, {during} writes since the restart"))
        }
    })
    .await;
    assert!(applied > purged && snapshot >= purged, "applied {applied}, snapshot {snapshot}, purged {purged}");
    let outcomes = writers.stop().await;
    outcomes.check(cluster.api(follower)).await;
    cluster.agree().await;
}
