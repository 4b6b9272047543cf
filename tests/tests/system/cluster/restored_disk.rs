//! A node whose data directory is replaced by an older copy, as by the snapshot of a virtual machine.

use std::process::Stdio;
use std::time::Duration;

use muster_tests::{Cluster, PASSWORD, Settings, until};
use serde_json::json;
use tokio::process::Command;

use crate::PROGRAM;
use crate::cluster::membership::done;
use crate::cluster::versions::previous;

const DEADLINE: Duration = Duration::from_secs(60);

/// Exit code for a data directory that the node cannot use.
const DATA: i32 = 65;

const RESTORED: &str = "restored from an older copy";

/// Stops a follower, and starts it with a copy that lacks an acknowledged write.
async fn restore(cluster: &mut Cluster, leader: usize, follower: usize) {
    cluster.node_mut(follower).stop().await;
    cluster.node(follower).copy_data();
    cluster.node_mut(follower).start();
    cluster.node_ready(follower).await;
    let created = cluster.api(leader).post("/groups", json!({ "group_id": "acknowledged" })).await;
    created.expect("the leader responds").success();
    cluster.agree().await;
    cluster.node_mut(follower).stop().await;
    cluster.node(follower).put_back_data();
    cluster.node_mut(follower).start();
}

/// Waits until the node has ended, and checks its last log line.
async fn refuses_to_run(cluster: &mut Cluster, restored: usize) {
    let status = cluster.node_mut(restored).ended(DEADLINE).await;
    let log = cluster.node(restored).log();
    let message = log.lines().last().expect("the log is not empty");
    assert_eq!(status.code(), Some(DATA), "{message}");
    assert!(message.contains(RESTORED) && message.contains(&repair(restored)), "{message}");
}

fn repair(restored: usize) -> String {
    format!("muster cluster replace --old {} --new ID --peer-address HOST:PORT --discard-events", restored + 1)
}

/// Returns the output and the errors of `muster problems`.
async fn problems(cluster: &Cluster, via: usize) -> String {
    let mut command = Command::new(PROGRAM);
    command.args(["problems", "--api", &format!("https://{}", cluster.node(via).layout().api)]);
    command.arg("--ca").arg(cluster.server_certificate()).env("MUSTER_PASSWORD", PASSWORD).stdin(Stdio::null());
    let output = command.output().await.expect("the program starts");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8")
}

async fn is_reported(cluster: &Cluster, via: usize, restored: usize) {
    until("the restored node is a problem", DEADLINE, async || {
        let text = problems(cluster, via).await;
        let is_named = text.contains(RESTORED)
            && text.contains(&format!("directory of node-{}", restored + 1))
            && !text.contains("lost_node");
        if is_named { Ok(()) } else { Err(text) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restored_node_is_reported_and_replaced() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let (restored, third) = ((leader + 1) % 3, (leader + 2) % 3);
    restore(&mut cluster, leader, restored).await;
    refuses_to_run(&mut cluster, restored).await;
    cluster.node_mut(restored).start();
    refuses_to_run(&mut cluster, restored).await;
    assert!(cluster.node(leader).log().contains(RESTORED));
    for via in [leader, third] {
        is_reported(&cluster, via, restored).await;
    }

    // The report outlasts a restart of all nodes.
    for node in [third, leader] {
        cluster.node_mut(node).stop().await;
    }
    for node in [third, leader] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    is_reported(&cluster, third, restored).await;

    let new = cluster.join();
    let address = cluster.node(new).layout().peers.to_string();
    let command = repair(restored).replace("ID", "4").replace("HOST:PORT", &address);
    done(&cluster, third, &command.split(' ').skip(2).collect::<Vec<_>>()).await;
    cluster.node_ready(new).await;
    until("no node has a problem", DEADLINE, async || {
        let text = problems(&cluster, new).await;
        if text.contains("muster") || text.contains("_node") { Err(text) } else { Ok(()) }
    })
    .await;

    // The cluster survives a failure again.
    cluster.node_mut(leader).kill().await;
    cluster.leader().await;
    assert!(cluster.api(new).texts("/groups", "name").await.contains("acknowledged"));
    let created = cluster.api(new).post("/groups", json!({ "group_id": "repaired" })).await;
    created.expect("the node responds").success();
}

/// Starts a cluster of the last release, and upgrades node 0.
async fn in_an_upgrade(leader: usize) -> Cluster {
    let mut cluster = Cluster::start(previous(), Settings::new()).await;
    cluster.node_mut(0).stop().await;
    cluster.node_mut(0).install(PROGRAM);
    cluster.node_mut(0).start();
    cluster.node_ready(0).await;
    cluster.transfer_leadership(leader).await;
    cluster
}

mod needs_last_release {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the last release: run `make upgrade`"]
    async fn a_restored_node_of_the_last_release_is_reported() {
        let mut cluster = in_an_upgrade(0).await;
        restore(&mut cluster, 0, 1).await;
        is_reported(&cluster, 0, 1).await;
        cluster.node_mut(1).kill_or_ended().await;
        cluster.node_mut(1).install(PROGRAM);
        cluster.node_mut(1).start();
        refuses_to_run(&mut cluster, 1).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the last release: run `make upgrade`"]
    async fn leader_of_the_last_release_detects_a_restored_node() {
        let mut cluster = in_an_upgrade(1).await;
        restore(&mut cluster, 1, 0).await;
        refuses_to_run(&mut cluster, 0).await;
    }
}
