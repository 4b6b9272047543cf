//! Nodes whose disks are nearly full: refused changes, leases and the leader.

use std::time::Duration;

use futures_util::future::try_join_all;
use muster_control::{Change, ChangeId, Generation, Millis, NodeId, Outcome, RenewLease, ShortText};
use muster_raft::{NotApplied, NotReady, ProposeError, Replica};
use tokio::time::Instant;

use crate::support::{Cluster, TIMEOUT, create_group, has_group, long_lease, start_when_released, within};

/// Returns a reserve of one and a half times the free space. Less than the reserve is then free, but more than half of
/// it.
fn nearly_full() -> u64 {
    let found = rustix::fs::statvfs(std::env::temp_dir()).expect("a file system");
    found.f_bavail * found.f_frsize / 2 * 3
}

pub(crate) fn renewal(lease: Duration) -> Change {
    Change::RenewLease(RenewLease {
        node: NodeId::new(1),
        name: "node-1".parse().expect("a name"),
        generation: Generation::new(1),
        lease: lease.into(),
        address: ShortText::truncated("127.0.0.1"),
        version: ShortText::truncated("1.0.0"),
        system: None,
        responses: None,
        events: None,
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nearly_full_disk_refuses_changes_before_the_log() {
    let cluster = Cluster::start_with(1, |tuning| tuning.disk_reserve_bytes = nearly_full()).await;
    let node = cluster.node(1);
    let refused = node.propose(create_group(0)).await.expect_err("not enough disk space");
    assert_eq!(refused, ProposeError::NotApplied(NotApplied::DiskFull));
    assert!(node.status().not_ready.contains(&NotReady::DiskFull));
    node.read().await.expect("reads still work");
}

#[tokio::test(flavor = "multi_thread")]
async fn ticks_and_leases_continue_on_nearly_full_disks() {
    let cluster = Cluster::start_with(3, |tuning| tuning.disk_reserve_bytes = nearly_full()).await;
    let lease = || {
        let control = cluster.node(1).view().control;
        control.node(NodeId::new(1)).expect("the node has a lease").lease_until
    };
    for node in cluster.running() {
        let renewed = node.propose(renewal(Duration::from_secs(60))).await.expect("leases are renewed");
        assert_eq!(renewed.outcome, Outcome::Done);
    }
    // The read also ensures that node 1 has applied the renewals.
    let before = cluster.node(1).read().await.expect("a quorum").control.clock();
    // No node renews this lease, and there are no other changes.
    cluster.node(1).propose(renewal(Duration::from_secs(1))).await.expect("leases are renewed");
    within("the lease has expired", || lease().is_none()).await;
    let after = cluster.node(1).view().control.clock();
    assert!(after >= before.plus(Millis::from_secs(1)), "{after:?} after {before:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_enters_the_log_once_the_reserve_is_used_up() {
    // A new cluster first needs space for the entry that raises its feature level.
    let mut cluster = Cluster::start(1).await;
    cluster.stop(1).await;
    let mut config = cluster.config(1);
    config.tuning.disk_reserve_bytes = nearly_full() * 4;
    let node = Replica::start(config).await.expect("the node starts");
    let refused = node.propose(renewal(Duration::from_secs(60))).await.expect_err("the reserve is used up");
    assert_eq!(refused, ProposeError::NotApplied(NotApplied::DiskFull));
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_a_nearly_full_disk_transfers_leadership() {
    // Node 1 creates the cluster, so it is the first leader. If most disks were nearly full, every leader would refuse
    // changes after a second.
    let cluster = Cluster::start_each_with(3, |node, tuning| {
        long_lease(tuning);
        tuning.disk_reserve_bytes = if node == 1 { nearly_full() } else { 0 };
    })
    .await;
    within("a node with free disk space leads", || {
        cluster.running().all(|node| node.status().leader.is_some_and(|leader| leader.get() != 1))
    })
    .await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).status().term;
    for (number, node) in cluster.running().enumerate() {
        node.propose(create_group(number)).await.expect("the leader has free disk space");
    }
    let view = cluster.node(1).read().await.expect("a quorum");
    assert!((0..3).all(|number| has_group(&view, number)));
    assert_eq!(cluster.node(leader).status().term, term, "the leader has not changed");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_with_a_nearly_full_disk_refuses_no_change() {
    let mut cluster = Cluster::start_with(3, long_lease).await;
    cluster.await_newest_level().await;
    let leader = cluster.leader().await;
    cluster.crash_all(leader).await;
    let mut config = cluster.config(leader);
    config.tuning.disk_reserve_bytes = nearly_full();
    let full = start_when_released(&config).await;
    // The former leader is elected again. The change already waits, so it arrives before any follower has responded.
    let change = full.propose_as(ChangeId::new([1; 16]), create_group(0), Instant::now() + TIMEOUT);
    let election = async {
        for node in (1..=3).filter(|node| *node != leader) {
            cluster.restart(node).await;
        }
    };
    tokio::join!(change, election).0.expect("two of three nodes have free disk space");
}

#[tokio::test(flavor = "multi_thread")]
async fn nearly_full_node_takes_a_snapshot_and_frees_disk_space() {
    let cluster = Cluster::start_each_with(3, |node, tuning| {
        tuning.disk_reserve_bytes = if node == 2 { nearly_full() } else { 0 };
        tuning.snapshot_bytes = 30_000;
    })
    .await;
    let full = cluster.node(2);
    // The changes of a round share their syncs, so the speed of the machine does not decide how far the log grows. An
    // entry has more than 30 bytes, so each round makes a snapshot due. Unlike other changes, renewals are also accepted
    // while a slow third node is silent.
    for _ in 0..2 {
        let built = full.counters().snapshots_built.get();
        let changes = (0..1_000).map(|_| cluster.node(1).propose(renewal(Duration::from_secs(60))));
        try_join_all(changes).await.expect("leases are renewed");
        within("the node has another snapshot", || full.counters().snapshots_built.get() > built).await;
    }
    assert!(full.status().not_ready.contains(&NotReady::DiskFull));
    within("the log is purged", || full.status().purged.get() > 100).await;
}
