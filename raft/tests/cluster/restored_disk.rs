//! Nodes whose data directory is replaced by an older copy.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::{Change, ChangeId, Generation, NodeId, RenewLease, ShortText};
use muster_raft::{Fatal, Replica, StartError};
use tokio::time::{Instant, timeout};

use crate::support::{Cluster, TIMEOUT, create_group, has_group, within};

/// Time for a request that must fail.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts three nodes. Returns the leader and the two followers. Without requests, the cluster writes nothing.
async fn start() -> (Cluster, [u64; 3]) {
    let cluster = Cluster::start(3).await;
    cluster.await_newest_level().await;
    let leader = cluster.leader().await;
    (cluster, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

fn copy_of(cluster: &Cluster, node: u64, name: &str) -> PathBuf {
    let copy = cluster.directory().join(name);
    let status = Command::new("cp").arg("-a").arg(cluster.config(node).data_dir).arg(&copy).status().expect("cp runs");
    assert!(status.success(), "cp: {status}");
    copy
}

fn put_back(cluster: &Cluster, node: u64, copy: PathBuf) {
    cluster.wipe(node);
    fs::rename(copy, cluster.config(node).data_dir).expect("the copy exists");
}

/// Writes two changes to all disks. With the second one, all nodes learn that the others have the first one.
async fn write_everywhere(cluster: &Cluster) {
    let leader = cluster.node(cluster.leader().await);
    for number in 0..2 {
        let index = leader.propose(create_group(number)).await.expect("a quorum").index;
        // Only the leader knows the logs of all members, and another node may have become the leader.
        let knows_it = |node: &Replica| node.status().members.iter().all(|member| member.matched >= Some(index));
        within("all nodes have the entry", || cluster.running().any(knows_it)).await;
    }
}

/// Waits until a node has found itself restored, and the other running nodes know it.
async fn detected(cluster: &Cluster, node: u64) {
    let cause = timeout(TIMEOUT, cluster.node(node).failed()).await.expect("the node detects the older copy");
    let words = ["restored from an older copy", &format!("muster cluster replace --old {node} ")];
    assert!(matches!(&cause, Fatal::Data(why) if words.iter().all(|words| why.contains(words))), "{cause:?}");
    let others = || cluster.running().filter(|other| other.node_id().get() != node);
    within("the others know it", || others().all(|other| other.status().restored == [NodeId::new(node)])).await;
    assert!(others().all(|other| other.status().fatal.is_none()));
}

async fn assert_no_majority(node: &Replica) {
    let write = node.propose_as(ChangeId::new([7; 16]), create_group(9), Instant::now() + SHORT_TIMEOUT).await;
    assert!(write.is_err(), "{write:?}");
    assert!(node.read_by(Instant::now() + SHORT_TIMEOUT).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_follower_counts_in_no_majority() {
    let (mut cluster, [leader, restored, third]) = start().await;
    let copies = ["first", "second"].map(|name| copy_of(&cluster, restored, name));
    write_everywhere(&cluster).await;
    for copy in copies {
        cluster.stop(restored).await;
        put_back(&cluster, restored, copy);
        cluster.restart(restored).await;
        detected(&cluster, restored).await;
        cluster.node(leader).propose(create_group(2)).await.expect("two nodes are a majority");
    }
    cluster.crash(third).await;
    assert_no_majority(cluster.node(leader)).await;

    cluster.stop(restored).await;
    let refused = Replica::start(cluster.config(restored)).await.err();
    assert!(matches!(refused, Some(StartError::RestoredDisk { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_detects_a_restored_disk() {
    let (mut cluster, [leader, restored, _]) = start().await;
    let copy = copy_of(&cluster, restored, "copy");
    write_everywhere(&cluster).await;
    cluster.crash(restored).await;
    cluster.stop(leader).await;
    cluster.restart(leader).await;
    cluster.node(leader).propose(create_group(2)).await.expect("two nodes elect a leader");
    put_back(&cluster, restored, copy);
    cluster.restart(restored).await;
    detected(&cluster, restored).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_restored_node_neither_elects_nor_is_elected() {
    for restores_leader in [false, true] {
        let (mut cluster, [leader, follower, witness]) = start().await;
        let restored = if restores_leader { leader } else { follower };
        let copy = copy_of(&cluster, restored, "copy");
        write_everywhere(&cluster).await;
        let term = cluster.node(witness).status().term;
        for node in [follower, witness, leader] {
            cluster.crash(node).await;
        }
        put_back(&cluster, restored, copy);
        for node in [witness, restored] {
            cluster.restart(node).await;
        }
        detected(&cluster, restored).await;
        assert_no_majority(cluster.node(witness)).await;
        assert_eq!(cluster.node(witness).status().term, term, "an election began");

        cluster.restart(if restores_leader { follower } else { leader }).await;
        assert!(has_group(&cluster.node(witness).read().await.expect("a quorum"), 1));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_returns_with_its_newest_data() {
    let (mut cluster, [leader, restored, third]) = start().await;
    let older = copy_of(&cluster, restored, "older");
    write_everywhere(&cluster).await;
    cluster.stop(restored).await;
    let newest = copy_of(&cluster, restored, "newest");
    put_back(&cluster, restored, older);
    cluster.restart(restored).await;
    detected(&cluster, restored).await;

    cluster.stop(restored).await;
    put_back(&cluster, restored, newest);
    cluster.restart(restored).await;
    write_everywhere(&cluster).await;
    within("no node reports it", || cluster.running().all(|node| node.status().restored.is_empty())).await;
    cluster.crash(third).await;
    cluster.node(leader).propose(create_group(2)).await.expect("the node counts again");
}

#[tokio::test(flavor = "multi_thread")]
async fn later_generation_in_the_log_reveals_a_restore() {
    let (cluster, [leader, restored, _]) = start().await;
    let renewal = RenewLease {
        node: NodeId::new(restored),
        name: "restored".parse().expect("a name"),
        generation: Generation::new(cluster.node(restored).generation().get() + 1),
        lease: TIMEOUT.into(),
        address: ShortText::truncated("127.0.0.1"),
        version: ShortText::truncated("1.0.0"),
        system: None,
        responses: None,
        events: None,
    };
    cluster.node(leader).propose(Change::RenewLease(renewal)).await.expect("a quorum");
    detected(&cluster, restored).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crashes_and_snapshots_are_no_sign_of_a_restore() {
    let mut cluster = Cluster::start_with(3, |tuning| (tuning.snapshot_bytes, tuning.logs_to_keep) = (20_000, 5)).await;
    for round in 0..6 {
        let leader = cluster.leader().await;
        let victim = if round % 2 == 0 { leader } else { leader % 3 + 1 };
        let writer = cluster.node(victim % 3 + 1).clone();
        let write = async |numbers: std::ops::Range<usize>| {
            let written =
                join_all(numbers.map(|number| writer.propose(crate::support::enroll(round * 100 + number)))).await;
            assert!(written.iter().all(Result::is_ok), "{written:?}");
        };
        tokio::join!(write(0..50), cluster.crash(victim));
        write(50..100).await;
        cluster.restart(victim).await;
    }
    cluster.agree().await;
    for status in cluster.running().map(Replica::status) {
        assert!(status.fatal.is_none() && status.restored.is_empty(), "{status:?}");
    }
}
