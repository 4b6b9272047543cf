//! Connections between nodes that stall for a while without closing.

use std::time::Duration;

use muster_control::ChangeId;
use muster_raft::{NotReady, ProposeError, ReadError};
use tokio::time::Instant;

use crate::support::link::Link;
use crate::support::{Cluster, create_group, has_group, long_lease, within};

fn soon(millis: u64) -> Instant {
    Instant::now() + Duration::from_millis(millis)
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_follower_causes_no_election_and_catches_up() {
    // With a shorter lease, a pause of a busy machine would cause an election.
    let cluster = Cluster::start_behind_links_with(3, |tuning| tuning.election_max = Duration::from_secs(6)).await;
    let leader = cluster.leader().await;
    let cut_off = 1 + leader % 3;
    let term = cluster.node(leader).status().term;
    let connections = cluster.link(cut_off).connections();
    cluster.link(cut_off).stall();
    for number in 0..50 {
        cluster.node(leader).propose(create_group(number)).await.expect("two of three are a quorum");
    }
    let alone = cluster.node(cut_off);
    within("the node detects the silence", || alone.status().not_ready.contains(&NotReady::NoLeader)).await;
    let read = alone.read_by(soon(1500)).await;
    assert_eq!(read.expect_err("the node does not receive the entries"), ReadError::NoQuorum);

    within("the stalled connection is replaced", || cluster.link(cut_off).connections() > connections).await;
    assert_eq!(cluster.node(leader).status().term, term, "the leader has not changed");
    cluster.link(cut_off).heal();
    within("the node has caught up", || has_group(&alone.view(), 49)).await;
    within("the node is ready again", || alone.status().is_ready()).await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_recovers_after_all_links_stall() {
    let cluster = Cluster::start_behind_links(3).await;
    cluster.node(1).propose(create_group(0)).await.expect("a quorum");
    for node in [1, 2, 3] {
        cluster.link(node).stall();
    }
    for node in cluster.running() {
        let number = usize::try_from(node.node_id().get()).expect("small");
        let id = ChangeId::new([u8::try_from(number).expect("small"); 16]);
        let written = node.propose_as(id, create_group(number), soon(1500)).await;
        let refused = written.expect_err("no quorum");
        assert!(matches!(refused, ProposeError::NotApplied(_) | ProposeError::OutcomeUnknown), "{refused}");
        assert_eq!(node.read_by(soon(1000)).await.expect_err("no quorum"), ReadError::NoQuorum);
    }
    for node in [1, 2, 3] {
        cluster.link(node).heal();
    }
    // With the same ids, each change is applied once, whether the first attempt succeeded or not.
    for node in cluster.running() {
        let number = usize::try_from(node.node_id().get()).expect("small");
        let id = ChangeId::new([u8::try_from(number).expect("small"); 16]);
        let written = node.propose_as(id, create_group(number), soon(30_000)).await.expect("a quorum again");
        assert_eq!(written.outcome, muster_control::Outcome::Done);
    }
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn live_leader_survives_closed_connections() {
    let heartbeat = Duration::from_secs(3);
    let cluster = Cluster::start_behind_links_with(3, |tuning| {
        long_lease(tuning);
        tuning.heartbeat = heartbeat;
    })
    .await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).status().term;
    // The longest silence of a leader follows a write.
    cluster.node(leader).propose(create_group(0)).await.expect("the node leads");
    let others = || [1, 2, 3].into_iter().filter(|node| *node != leader).map(|node| cluster.link(node));
    let before: Vec<_> = others().map(Link::connections).collect();
    others().for_each(Link::disconnect);
    let closed_at = Instant::now();
    let is_back = || others().zip(&before).all(|(link, before)| link.connections() > *before);
    within("the leader has reconnected", || is_back() && closed_at.elapsed() > heartbeat * 4).await;
    assert_eq!(cluster.node(leader).status().term, term, "no election took place");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proposals_on_a_connection_that_breaks_are_applied_once() {
    let cluster = Cluster::start_behind_links(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.node(1 + leader % 3);
    for round in 0..10 {
        let proposals = (round * 100..(round + 1) * 100).map(|number| {
            let follower = follower.clone();
            tokio::spawn(async move { follower.propose(create_group(number)).await })
        });
        let proposals: Vec<_> = proposals.collect();
        cluster.link(leader).disconnect();
        for proposal in proposals {
            let proposed = proposal.await.expect("no panic").expect("the leader still runs");
            assert_eq!(proposed.outcome, muster_control::Outcome::Done, "the group was created once");
        }
    }
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_at_the_leader_do_not_connect_to_a_stopped_node_each_time() {
    const READS: usize = 500;
    let mut cluster = Cluster::start_behind_links(3).await;
    let leader = cluster.leader().await;
    let stopped = 1 + leader % 3;
    cluster.crash(stopped).await;
    let (reader, link) = (cluster.node(leader), cluster.link(stopped));
    let deadline = soon(60_000);
    loop {
        let (before, began) = (link.attempts(), Instant::now());
        for _ in 0..READS {
            reader.read().await.expect("two of three are a quorum");
        }
        // The first reads may come before a heartbeat has failed. Later, only heartbeats and log entries try to connect,
        // at most 20 times per second.
        let attempts = link.attempts() - before;
        let of_others = usize::try_from(began.elapsed().as_millis() / 50).expect("small");
        if attempts < READS / 5 + of_others {
            return;
        }
        assert!(Instant::now() < deadline, "{attempts} attempts to connect during {READS} reads");
    }
}
