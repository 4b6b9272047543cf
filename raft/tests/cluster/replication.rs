//! Proposals, reads, restarts and leader changes.

use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use muster_control::{Change, ChangeId, Outcome, Refusal};
use muster_raft::{
    Fatal, NotApplied, NotReady, Notice, ProposeError, ReadError, Replica, Role, SharedReads, StartError,
};
use muster_test_support::{Authority, free_address};
use tokio::time::Instant;

use crate::support::{Cluster, TIMEOUT, create_group, has_group, long_lease, within};

fn soon(millis: u64) -> Instant {
    Instant::now() + Duration::from_millis(millis)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_proposed_on_any_node_is_read_on_every_node() {
    let cluster = Cluster::start(3).await;
    for (number, node) in cluster.running().enumerate() {
        let proposed = node.propose(create_group(number)).await.expect("a quorum");
        assert_eq!(proposed.outcome, Outcome::Done);
        for reader in cluster.running() {
            let view = reader.read().await.expect("a quorum");
            assert!(view.index >= proposed.index);
            assert!(has_group(&view, number), "node {} does not see group {number}", reader.node_id());
        }
    }
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_is_a_cluster() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    node.propose(create_group(0)).await.expect("its own quorum");
    assert!(has_group(&node.read().await.expect("its own quorum"), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_change_id_is_applied_once() {
    let cluster = Cluster::start(3).await;
    let id = ChangeId::new([7; 16]);
    let nodes: Vec<_> = cluster.running().collect();
    let first = nodes[0].propose_as(id, create_group(1), soon(20_000)).await.expect("a quorum");
    let again = nodes[1].propose_as(id, create_group(1), soon(20_000)).await.expect("a quorum");
    assert_eq!((first.index, first.outcome), (again.index, again.outcome));
    let other = nodes[2].propose_as(id, create_group(2), soon(20_000)).await.expect("a quorum");
    assert_eq!(other.outcome, Outcome::Refused(Refusal::ChangeIdReused));
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_failover_loses_no_acknowledged_change() {
    let mut cluster = Cluster::start(3).await;
    for number in 0..20 {
        cluster.node(1).propose(create_group(number)).await.expect("a quorum");
    }
    let old = cluster.leader().await;
    cluster.crash(old).await;
    let survivor = cluster.running().next().expect("two nodes still run").clone();
    survivor.propose(create_group(100)).await.expect("two of three are a quorum");
    let view = survivor.read().await.expect("a quorum");
    assert!((0..20).chain([100]).all(|number| has_group(&view, number)));

    cluster.restart(old).await;
    let back = cluster.node(old);
    let view = back.read().await.expect("a quorum");
    assert!((0..20).chain([100]).all(|number| has_group(&view, number)));
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn in_flight_proposals_survive_a_leader_failure() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.running().find(|node| node.node_id().get() != leader).expect("a follower").clone();
    let proposals: Vec<_> = (0..200)
        .map(|number| {
            let follower = follower.clone();
            tokio::spawn(async move { follower.propose(create_group(number)).await })
        })
        .collect();
    cluster.crash(leader).await;
    for (number, proposal) in proposals.into_iter().enumerate() {
        let outcome = proposal.await.expect("no panic").expect("the next leader responds").outcome;
        assert_eq!(outcome, Outcome::Done, "group {number} was created once");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn minority_refuses_requests_within_the_deadline() {
    let mut cluster = Cluster::start(3).await;
    cluster.node(1).propose(create_group(0)).await.expect("a quorum");
    let leader = cluster.leader().await;
    let alone = cluster.running().find(|node| node.node_id().get() != leader).expect("a follower").clone();
    alone.read().await.expect("a quorum");
    for node in [1, 2, 3] {
        if node != alone.node_id().get() {
            cluster.crash(node).await;
        }
    }
    within("the node detects the loss of the leader", || {
        let status = alone.status();
        status.leader.is_none() && status.not_ready.contains(&NotReady::NoLeader)
    })
    .await;

    let requested_at = Instant::now();
    let written = alone.propose_as(ChangeId::new([1; 16]), create_group(1), soon(1500)).await;
    assert_eq!(written.expect_err("no quorum"), ProposeError::NotApplied(NotApplied::NoLeader));
    let read = alone.read_by(soon(1500)).await;
    assert_eq!(read.expect_err("no quorum"), ReadError::NoQuorum);
    // Both requests end at their own deadlines, and not at the later ones of the configuration.
    assert!(requested_at.elapsed() < cluster.config(1).tuning.read_deadline, "{:?}", requested_at.elapsed());
    assert!(has_group(&alone.view(), 0), "stale reads still work");
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_a_quorum_refuses_within_the_deadline() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    for node in [1, 2, 3] {
        if node != leader {
            cluster.crash(node).await;
        }
    }
    let alone = cluster.node(leader).clone();
    let requested_at = Instant::now();
    let written = alone.propose_as(ChangeId::new([1; 16]), create_group(1), soon(1500)).await;
    // The leader may have written the change to its log before it noticed the loss.
    let refused = [ProposeError::NotApplied(NotApplied::NoLeader), ProposeError::OutcomeUnknown];
    assert!(refused.contains(&written.expect_err("no quorum")));
    assert_eq!(alone.read_by(soon(1500)).await.expect_err("no quorum"), ReadError::NoQuorum);
    // Both requests end at their own deadlines, and not at the later ones of the configuration.
    assert!(requested_at.elapsed() < cluster.config(1).tuning.read_deadline, "{:?}", requested_at.elapsed());
    within("the leader detects the loss of its quorum", || alone.status().leader.is_none()).await;

    // Now the refusal is certain, even if the deadline passes during an attempt.
    let written = alone.propose_as(ChangeId::new([2; 16]), create_group(2), requested_at).await;
    assert_eq!(written.expect_err("no quorum"), ProposeError::NotApplied(NotApplied::NoLeader));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn lagging_replica_catches_up_by_snapshot_under_load() {
    let mut cluster = Cluster::start_with(3, |tuning| {
        tuning.snapshot_bytes = 200_000;
        tuning.logs_to_keep = 10;
    })
    .await;
    let leader = cluster.leader().await;
    let away = [1, 2, 3].into_iter().find(|node| *node != leader).expect("a follower");
    cluster.crash(away).await;
    let writer = cluster.node(leader).clone();
    // More data than one part of the stream can contain.
    let enrolled =
        futures_util::future::join_all((0..1500).map(|number| writer.propose(crate::support::enroll(number)))).await;
    assert!(enrolled.iter().all(Result::is_ok));
    for number in 0..600 {
        writer.propose(create_group(number)).await.expect("a quorum");
    }
    // The other node may become the leader. A leader postpones a purge while it sends entries to the crashed node. If it
    // then loses the leadership, it purges only after its next snapshot. Each round writes enough for a snapshot.
    let is_purged = || cluster.running().all(|node| node.status().purged.get() > 100);
    for first in (1500..2500).step_by(250).take_while(|_| !is_purged()) {
        let round = (first..first + 250).map(|number| writer.propose(crate::support::enroll(number)));
        assert!(futures_util::future::join_all(round).await.iter().all(Result::is_ok));
    }
    within("the log is purged", is_purged).await;

    let writing = {
        let writer = writer.clone();
        tokio::spawn(async move {
            for number in 600..900 {
                writer.propose(create_group(number)).await.expect("a quorum");
            }
        })
    };
    cluster.restart(away).await;
    let back = cluster.node(away).clone();
    within("a snapshot is installed", || back.counters().snapshots_installed.get() > 0).await;
    within("the leader has counted it", || cluster.running().any(|node| node.counters().snapshots_sent.get() > 0))
        .await;
    writing.await.expect("no write failed");
    let view = back.read().await.expect("a quorum");
    assert!((0..900).all(|number| has_group(&view, number)));
    cluster.agree().await;

    // The installed snapshot must also survive a restart.
    drop(back);
    cluster.crash(away).await;
    cluster.restart(away).await;
    cluster.agree().await;
}

/// openraft's `replication_lag_threshold` is 5,000 entries. It must not decide between entries and a snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_gets_entries_while_the_log_has_them() {
    let mut cluster = Cluster::start_with(3, |tuning| tuning.snapshot_bytes = 400_000).await;
    let leader = cluster.leader().await;
    let away = leader % 3 + 1;
    cluster.crash(away).await;
    for _ in 0..60 {
        let written =
            futures_util::future::join_all((0..100).map(|_| cluster.node(leader).propose(Change::Tick))).await;
        assert!(written.iter().all(Result::is_ok));
    }
    within("the leader has a snapshot", || cluster.node(leader).status().snapshot.get() > 0).await;
    cluster.restart(away).await;
    cluster.agree().await;
    assert_eq!(cluster.node(away).counters().snapshots_installed.get(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_of_all_nodes_loses_no_acknowledged_change() {
    let mut cluster = Cluster::start_with(3, |tuning| tuning.snapshot_bytes = 30_000).await;
    for number in 0..300 {
        cluster.node(1 + number as u64 % 3).propose(create_group(number)).await.expect("a quorum");
    }
    let generations: Vec<_> = cluster.running().map(Replica::generation).collect();
    for node in [1, 2, 3] {
        cluster.crash(node).await;
    }
    for node in [1, 2, 3] {
        cluster.restart(node).await;
    }
    let view = cluster.node(2).read().await.expect("a quorum");
    assert!((0..300).all(|number| has_group(&view, number)));
    let after: Vec<_> = cluster.running().map(Replica::generation).collect();
    assert!(generations.iter().zip(&after).all(|(before, after)| before < after), "{generations:?} {after:?}");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_disk_is_refused_under_its_old_identity() {
    let mut cluster = Cluster::start(3).await;
    cluster.node(1).propose(create_group(0)).await.expect("a quorum");
    let wiped = 2;
    cluster.stop(wiped).await;
    cluster.wipe(wiped);
    let refused = cluster.refused_start(wiped).await;
    assert!(matches!(refused, StartError::WipedDisk { .. }), "{refused}");
    assert!(refused.to_string().contains("under a new id"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_stops_as_soon_as_a_peer_responds() {
    let mut cluster = Cluster::start(3).await;
    cluster.node(1).propose(create_group(0)).await.expect("a quorum");
    for node in [1, 2, 3] {
        cluster.stop(node).await;
    }
    cluster.wipe(3);
    cluster.restart(3).await; // no other node can report the lost disk yet
    cluster.restart(1).await;
    let wiped = cluster.node(3).clone();
    let cause = tokio::time::timeout(TIMEOUT, wiped.failed()).await.expect("the node stops");
    assert!(matches!(&cause, Fatal::Data(words) if words.contains("empty disk")), "{cause:?}");
    // At first, node 1 forwards changes to the leader that it knew before its restart. If the deadline passes during such
    // an attempt, the outcome is unknown.
    within("node 1 gives up its previous leader", || cluster.node(1).status().leader.is_none()).await;
    // One intact node and one without its data are no quorum.
    let written = cluster.node(1).propose_as(ChangeId::new([1; 16]), create_group(1), soon(2500)).await;
    assert_eq!(written.expect_err("no quorum"), ProposeError::NotApplied(NotApplied::NoLeader));
    assert_ne!(cluster.node(1).status().role, Role::Leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn non_member_is_refused_under_any_identity() {
    let cluster = Cluster::start(3).await;
    let refused = || cluster.running().map(|node| node.counters().strangers_refused.get()).sum::<u64>();
    // During the start, the nodes replace connections. One that is still being opened then counts as refused.
    let before = refused();
    // Same cluster id and node id, but another certificate authority.
    let other = Authority::generate();
    let mut config = cluster.config(3);
    config.data_dir = cluster.directory().join("stranger");
    config.listen = free_address();
    config.tls = other.certificate(&config.cluster_id, 3);
    let refused_node = Replica::start(config).await.expect("the node starts without peers");
    within("a node refuses the stranger", || refused() > before).await;
    assert_eq!(refused_node.status().leader, None);
    cluster.node(1).propose(create_group(0)).await.expect("undisturbed");
    refused_node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_of_another_node_is_not_accepted_for_this_one() {
    let cluster = Cluster::start(1).await;
    let mut config = cluster.config(1);
    config.data_dir = cluster.directory().join("other");
    config.listen = free_address();
    config.tls = cluster.authority().certificate(&config.cluster_id, 2);
    assert!(matches!(Replica::start(config).await.err(), Some(StartError::Tls(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_is_opened_only_by_its_owner_and_once() {
    let mut cluster = Cluster::start(1).await;
    let mut second = cluster.config(1);
    second.listen = free_address();
    let in_use = Replica::start(second).await.err().expect("refused");
    assert!(matches!(in_use, StartError::InUse(_)), "{in_use}");
    let port = Replica::start(cluster.config(1)).await.err().expect("refused");
    assert!(matches!(port, StartError::Listen { .. }), "{port}");

    cluster.stop(1).await;
    let mut elsewhere = cluster.config(1);
    elsewhere.cluster_id = "elsewhere".parse().expect("a name");
    elsewhere.tls = cluster.authority().certificate(&elsewhere.cluster_id, 1);
    let refused = Replica::start(elsewhere).await.err().expect("refused");
    assert!(matches!(refused, StartError::OtherCluster { .. }), "{refused}");

    let mut other = cluster.config(1);
    other.node_id = muster_control::NodeId::new(2);
    other.members[0].node_id = other.node_id;
    other.tls = cluster.authority().certificate(&other.cluster_id, 2);
    let refused = Replica::start(other).await.err().expect("refused");
    assert!(matches!(refused, StartError::OtherNode { .. }), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_start_releases_the_data_directory() {
    let mut cluster = Cluster::start(1).await;
    cluster.node(1).propose(create_group(0)).await.expect("its own quorum");
    cluster.stop(1).await;
    // Cancel the start at its beginning. If this thread was interrupted, the start may already be complete.
    drop(Replica::start(cluster.config(1)).now_or_never());
    // Cancel the start at any point, or while the data directory is still locked by the first attempt.
    tokio::time::timeout(Duration::from_millis(5), Replica::start(cluster.config(1))).await.ok();
    cluster.restart(1).await;
    assert!(has_group(&cluster.node(1).read().await.expect("its own quorum"), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn log_and_snapshots_are_private_in_an_existing_directory() {
    let mut cluster = Cluster::start(1).await;
    let directory = cluster.config(1).data_dir;
    for _ in 0..2 {
        assert_eq!(std::fs::metadata(&directory).expect("a directory").permissions().mode() & 0o777, 0o700);
        cluster.stop(1).await;
        std::fs::set_permissions(&directory, std::fs::Permissions::from_mode(0o755)).expect("the mode can be changed");
        cluster.restart(1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_node_releases_its_directory_and_refuses_work() {
    let mut cluster = Cluster::start(1).await;
    let node = cluster.node(1).clone();
    node.propose(create_group(0)).await.expect("its own quorum");
    let mut notices = node.notices();
    node.stop().await;
    let refused = node.propose(create_group(1)).await.expect_err("stopped");
    assert!(matches!(refused, ProposeError::NotApplied(NotApplied::Stopping) | ProposeError::Stopped), "{refused}");
    assert_eq!(node.read().await.expect_err("stopped"), ReadError::Stopped);
    assert!(node.status().not_ready.contains(&NotReady::Stopped));
    while notices.next().await.is_some() {}
    // The data directory must be free, although the stopped handle still exists.
    cluster.restart(1).await;
    assert!(has_group(&cluster.node(1).read().await.expect("its own quorum"), 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_announces_its_stop_is_not_ready_but_works() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    within("the node is ready", || node.status().is_ready()).await;
    node.announce_stop();
    assert!(node.status().not_ready.contains(&NotReady::Stopped));
    node.propose(create_group(0)).await.expect("the node works");
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_stop_transfers_leadership_at_once() {
    let heartbeat = Duration::from_secs(1);
    let mut cluster = Cluster::start_with(3, |tuning| {
        (tuning.heartbeat, tuning.election_min, tuning.election_max) = (heartbeat, heartbeat * 3, heartbeat * 6);
    })
    .await;
    let mut outages = Vec::new();
    // On a loaded machine a transfer may be too late. Without a transfer, no outage is this short.
    for number in 0..5 {
        let old = cluster.leader().await;
        let survivor = cluster.running().find(|node| node.node_id().get() != old).expect("a follower").clone();
        cluster.stop(old).await;
        let stopped = Instant::now();
        survivor.propose(create_group(number)).await.expect("two of three are a quorum");
        outages.push(stopped.elapsed());
        if outages[number] < heartbeat {
            return;
        }
        cluster.restart(old).await;
    }
    panic!("{outages:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_restart_reelects_the_leader_before_lease_expiry() {
    let mut cluster = Cluster::start_with(3, long_lease).await;
    cluster.node(1).propose(create_group(0)).await.expect("a quorum");
    let leader = cluster.leader().await;
    cluster.crash_all(leader).await;
    for node in 1..=3 {
        cluster.restart(node).await;
    }
    cluster.node(1).propose(create_group(1)).await.expect("a leader is elected before the lease expires");
    assert_eq!(cluster.leader().await, leader);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crashed_leader_is_replaced_before_its_lease_expires() {
    let mut cluster = Cluster::start_with(3, |tuning| {
        long_lease(tuning);
        // If a follower handles the last messages of the leader more than half a heartbeat after it has lost the
        // connection, it waits for the lease.
        tuning.heartbeat = Duration::from_secs(1);
    })
    .await;
    cluster.node(1).propose(create_group(0)).await.expect("a quorum");
    cluster.await_newest_level().await;
    cluster.agree().await;
    cluster.crash(cluster.leader().await).await;
    let survivor = cluster.running().next().expect("two nodes still run");
    survivor.propose(create_group(1)).await.expect("another leader is elected before the lease expires");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_or_excess_proposals_are_not_applied() {
    let cluster = Cluster::start_with(3, |tuning| {
        tuning.change_bytes = 8; // enough to raise the feature level
        tuning.proposals_in_flight = 1;
    })
    .await;
    let leader = cluster.leader().await;
    for node in cluster.running() {
        let refused = node.propose(create_group(0)).await.expect_err("the change has more than 8 bytes");
        assert_eq!(refused, ProposeError::NotApplied(NotApplied::TooLarge), "node {}", node.node_id());
    }
    let node = cluster.node(leader);
    let together = futures_util::future::join_all((0..50).map(|_| node.propose(muster_control::Change::Tick))).await;
    let overloaded = ProposeError::NotApplied(NotApplied::Overloaded);
    assert!(together.iter().any(|result| result.as_ref().is_err_and(|error| *error == overloaded)), "{together:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn notices_come_in_log_order_and_never_before_their_view() {
    let cluster = Cluster::start(3).await;
    let follower = cluster.running().last().expect("three").clone();
    let mut notices = follower.notices();
    let watcher = follower.clone();
    let watching = tokio::spawn(async move {
        let mut last = muster_control::LogIndex::default();
        let mut enrolled = 0;
        while enrolled < 50 {
            match notices.next().await {
                Some(Notice::Applied { index, events }) => {
                    assert!(index > last, "{index} after {last}");
                    assert!(watcher.view().index >= index);
                    last = index;
                    enrolled += events.len();
                }
                other => panic!("{other:?}"),
            }
        }
    });
    for number in 0..50 {
        cluster.node(1).propose(crate::support::enroll(number)).await.expect("a quorum");
    }
    tokio::time::timeout(TIMEOUT, watching).await.expect("in time").expect("in order");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_reads_share_read_index_requests() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    for node in cluster.running() {
        let before = node.counters().read_rounds.get();
        let reads = (0..500).map(|_| node.read());
        let views = futures_util::future::join_all(reads).await;
        assert!(views.iter().all(Result::is_ok));
        let rounds = node.counters().read_rounds.get() - before;
        assert!(rounds < 50, "{rounds} rounds for 500 reads, leader: {}", node.node_id().get() == leader);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_read_is_fresh_and_retains_no_old_state() {
    let cluster = Cluster::start(1).await;
    let (node, reads) = (cluster.node(1), SharedReads::new(cluster.node(1).clone()));
    let previous = Arc::downgrade(&reads.view().await.expect("its own quorum").control);
    node.propose(create_group(0)).await.expect("its own quorum");
    within("the previous state is released", || previous.upgrade().is_none()).await;
    let views = futures_util::future::join_all((0..50).map(|_| reads.view())).await;
    assert!(views.iter().all(|view| view.as_ref().is_ok_and(|view| has_group(view, 0))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_caller_of_a_shared_read_delays_no_other() {
    let cluster = Cluster::start(1).await;
    let reads = SharedReads::new(cluster.node(1).clone());
    let mut calls = [(); 4].map(|()| Box::pin(futures_util::future::maybe_done(reads.view())));
    for call in &mut calls {
        _ = call.now_or_never(); // from now on, the call waits
    }
    // The read of the first call began before the other calls. The second call reads for the rest.
    let [first, second, _paused, last] = calls;
    for call in [first, second, last] {
        tokio::time::timeout(TIMEOUT, call).await.expect("no call waits for the paused one");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_of_several_mebibytes_passes_every_limit() {
    let cluster = Cluster::start(3).await;
    let large = crate::support::liveness_of(100_000);
    assert!(large.to_bytes().len() > 1 << 20, "{} bytes", large.to_bytes().len());
    let follower = cluster.running().find(|node| node.status().leader != Some(node.node_id())).expect("a follower");
    follower.propose(large).await.expect("a quorum");
    follower.propose(create_group(1)).await.expect("a quorum");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_never_loses_its_leadership() {
    let cluster = Cluster::start_with(1, |tuning| tuning.election_max = Duration::from_millis(600)).await;
    // A longer silence than a leader with followers may have.
    let end = Instant::now() + cluster.config(1).tuning.election_max * 4;
    while Instant::now() < end {
        let status = cluster.node(1).status();
        assert_eq!(status.leader, Some(status.node_id), "{status:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_lease_shares_no_entry_with_a_change() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(1);
    for number in 0..5 {
        let renewed = node.propose(crate::disk_full::renewal(Duration::from_millis(1))).await.expect("its own quorum");
        tokio::time::sleep(Duration::from_millis(5)).await;
        let created = node.propose(create_group(number)).await.expect("its own quorum");
        assert!(created.index > renewed.index.next(), "no tick lies between the entries");
    }
}
