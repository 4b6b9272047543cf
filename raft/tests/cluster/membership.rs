//! Membership changes in a running cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_control::{LogIndex, NodeId};
use muster_raft::{Fatal, Group, MemberConfig, MembersChange, MembersError, Replica, ReplicaConfig, StartError};
use muster_test_support::free_address;
use tokio::time::Instant;

use crate::support::{Cluster, TIMEOUT, create_group, has_group, long_lease, settled_group, within};

fn id(node: u64) -> NodeId {
    NodeId::new(node)
}

async fn change(node: &Replica, change: MembersChange) -> Result<Group, MembersError> {
    node.change_members(change, None, Instant::now() + TIMEOUT).await
}

fn voters(group: &Group) -> Vec<u64> {
    group.members.iter().filter(|member| member.is_voter).map(|member| member.node_id.get()).collect()
}

/// Starts a node and adds it as a learner.
async fn add(cluster: &mut Cluster, node: u64) {
    cluster.start_joining(node).await;
    let replica = cluster.running().next().expect("a node runs");
    let added = change(replica, MembersChange::Add { node: id(node), address: cluster.address(node) }).await;
    let group = added.expect("the node is added");
    assert!(!voters(&group).contains(&node), "{group:?}");
}

/// Adds a node and promotes it as soon as it has caught up.
async fn add_voter(cluster: &mut Cluster, node: u64) {
    add(cluster, node).await;
    promote(cluster.running().next().expect("a node runs"), MembersChange::Promote(id(node))).await;
}

/// Repeats the promotion until the learner has caught up.
async fn promote(replica: &Replica, promotion: MembersChange) -> Group {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match change(replica, promotion.clone()).await {
            Ok(group) => return group,
            Err(MembersError::Refused(why)) if why.contains("wait until") && Instant::now() < deadline => {}
            Err(error) => panic!("{promotion:?}: {error}"),
        }
    }
}

/// Writes without a pause, also during a change of the leader.
struct Writer {
    stop: Arc<AtomicBool>,
    writing: tokio::task::JoinHandle<usize>,
}

impl Writer {
    fn start(node: Replica) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let stopped = Arc::clone(&stop);
        let writing = tokio::spawn(async move {
            let mut written = 0;
            while !stopped.load(Ordering::Relaxed) {
                node.propose(create_group(written)).await.expect("the cluster always has a quorum");
                written += 1;
            }
            written
        });
        Self { stop, writing }
    }

    /// Stops and returns the number of acknowledged changes.
    async fn stop(self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        self.writing.await.expect("no write failed")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_grows_to_three_and_can_then_leave() {
    let mut cluster = Cluster::start(1).await;
    cluster.node(1).propose(create_group(0)).await.expect("its own quorum");
    add_voter(&mut cluster, 2).await;
    add_voter(&mut cluster, 3).await;
    cluster.agree().await;
    cluster.crash(1).await;
    cluster.node(2).propose(create_group(1)).await.expect("two of three are a quorum");
    assert!(has_group(&cluster.node(3).read().await.expect("a quorum"), 0));
    // The node's configuration has only this node, but its log has more members.
    cluster.restart(1).await;
    within("the node has the missed entries", || has_group(&cluster.node(1).view(), 1)).await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_node_is_replaced_in_one_step_under_load() {
    let mut cluster = Cluster::start(3).await;
    let dead = 1 + cluster.leader().await % 3;
    let other = 1 + dead % 3;
    cluster.crash(dead).await;
    let writer = Writer::start(cluster.node(other).clone());
    add(&mut cluster, 4).await;
    let replace = MembersChange::Replace { old: id(dead), new: id(4) };
    let group = promote(cluster.node(other), replace.clone()).await;
    assert!(voters(&group).contains(&4) && !voters(&group).contains(&dead) && voters(&group).len() == 3, "{group:?}");
    assert_eq!(change(cluster.node(other), replace).await.expect("the change is in effect").set_at, group.set_at);
    let written = writer.stop().await;
    assert!(written > 0 && has_group(&cluster.node(4).read().await.expect("a quorum"), written - 1));

    // The dead node did not receive its removal. It is reported after the restart, and then stored on its disk.
    cluster.restart(dead).await;
    let removed = cluster.node(dead).clone();
    let cause = tokio::time::timeout(TIMEOUT, removed.failed()).await.expect("the node detects its removal");
    assert!(matches!(&cause, Fatal::Removed(words) if words.contains("new id")), "{cause:?}");
    drop(removed);
    cluster.stop(dead).await;
    let refused = cluster.refused_start(dead).await;
    assert!(matches!(refused, StartError::Removed { .. }), "{refused}");
    // Its id cannot be used with an empty disk either, with or without `joins`.
    cluster.wipe(dead);
    let refused = cluster.refused_start(dead).await;
    assert!(matches!(refused, StartError::Removed { .. }), "{refused}");
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unsafe_membership_change_is_refused() {
    let mut cluster = Cluster::start(1).await;
    add(&mut cluster, 2).await;
    let before = cluster.node(2).group(Instant::now() + TIMEOUT).await.expect("a leader");
    let refused = change(cluster.node(2), MembersChange::Remove(id(1))).await.expect_err("the node has the last vote");
    assert!(matches!(&refused, MembersError::Refused(why) if why.contains("last vote")), "{refused}");
    let unknown = change(cluster.node(2), MembersChange::Promote(id(7))).await.expect_err("no member has this id");
    assert_eq!(unknown, MembersError::NoMember(id(7)));
    let stale = Some(LogIndex::new(before.set_at.get() + 1));
    let promotion = cluster.node(2).change_members(MembersChange::Promote(id(2)), stale, Instant::now() + TIMEOUT);
    let refused = promotion.await.expect_err("the membership has changed");
    assert!(matches!(&refused, MembersError::Refused(why) if why.contains("have changed since")), "{refused}");
    let after = cluster.node(2).group(Instant::now() + TIMEOUT).await.expect("a leader");
    assert_eq!((after.set_at, voters(&after)), (before.set_at, vec![1]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_id_that_never_joined_can_be_barred() {
    let mut cluster = Cluster::start(3).await;
    cluster.await_newest_level().await; // all nodes support barring
    let before = cluster.node(1).group(Instant::now() + TIMEOUT).await.expect("a leader");
    // The node has a certificate of the cluster and waits to be added.
    cluster.start_joining(4).await;
    for node in [1, 2, 3] {
        let group = change(cluster.node(node), MembersChange::Remove(id(4))).await.expect("the id is barred");
        assert_eq!(group.members.len(), before.members.len());
    }
    let barred = cluster.node(4).clone();
    let cause = tokio::time::timeout(TIMEOUT, barred.failed()).await.expect("the node detects that it is barred");
    assert!(matches!(cause, Fatal::Removed(_)), "{cause:?}");
    drop(barred);
    cluster.stop(4).await;
    let add = MembersChange::Add { node: id(4), address: cluster.address(4) };
    let refused = change(cluster.node(2), add).await.expect_err("the id is barred");
    assert!(matches!(&refused, MembersError::Refused(why) if why.contains("another id")), "{refused}");
    assert_eq!(cluster.node(1).read().await.expect("a quorum").control.signing_key_exposed_at(), None);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_not_started_to_join_cannot_be_added() {
    let mut cluster = Cluster::start(1).await;
    cluster.start_joining(2).await;
    let mut other = cluster.config(2);
    let absent = MembersChange::Add { node: id(3), address: cluster.address(2) };
    let refused = change(cluster.node(1), absent).await.expect_err("node 2 has this address, not node 3");
    assert!(matches!(&refused, MembersError::Refused(why) if why.contains("is not reachable")), "{refused}");
    cluster.stop(2).await;

    // Another cluster with the same id.
    other.joins = false;
    other.data_dir = cluster.directory().join("other");
    other.members = vec![muster_raft::MemberConfig { node_id: id(2), address: cluster.address(2) }];
    let alone = Replica::start(other).await.expect("the node creates a cluster");
    within("the node leads its own cluster", || alone.status().leader == Some(id(2))).await;
    let add = MembersChange::Add { node: id(2), address: cluster.address(2) };
    let refused = change(cluster.node(1), add).await.expect_err("its log is from another cluster");
    assert!(matches!(&refused, MembersError::Refused(why) if why.contains("cluster.join")), "{refused}");
    alone.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn learner_catches_up_on_an_idle_cluster_with_a_purged_log() {
    let mut cluster = Cluster::start_with(3, |tuning| {
        tuning.snapshot_bytes = 20_000;
        tuning.logs_to_keep = 0;
    })
    .await;
    for number in 0..600 {
        cluster.node(1).propose(create_group(number)).await.expect("a quorum");
    }
    within("the log is purged", || cluster.running().all(|node| node.status().purged.get() > 100)).await;
    add(&mut cluster, 4).await;
    within("the node has all entries", || has_group(&cluster.node(4).view(), 599)).await;
    promote(cluster.node(4), MembersChange::Promote(id(4))).await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_is_transferred_to_the_requested_node() {
    let cluster = Cluster::start_with(3, long_lease).await;
    let old = cluster.leader().await;
    let next = 1 + old % 3;
    let over = |to| MembersChange::TransferLeadership { from: Some(id(old)), to };
    let group = change(cluster.node(next), over(Some(id(next)))).await.expect("the node can lead");
    assert_eq!(group.leader, id(next));
    // The next leader may have been elected without the vote of the earlier one.
    within("the earlier leader knows the next one", || cluster.node(old).status().leader == Some(id(next))).await;
    let again = change(cluster.node(old), over(None)).await.expect("the node no longer leads");
    assert_eq!(again.leader, id(next), "the leadership is not transferred again");
}

#[tokio::test(flavor = "multi_thread")]
async fn begun_transfer_is_not_reported_as_refused() {
    let cluster = Cluster::start_behind_links(3).await;
    cluster.await_newest_level().await;
    cluster.agree().await;
    let old = cluster.leader().await;
    // The order to take over waits in the link, and can still arrive.
    (1..=3).for_each(|node| cluster.link(node).stall());
    let transfer = MembersChange::TransferLeadership { from: Some(id(old)), to: None };
    let ended = cluster.node(old).change_members(transfer, None, Instant::now() + Duration::from_millis(500)).await;
    assert_eq!(ended, Err(MembersError::OutcomeUnknown));
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_of_no_member_cannot_send_entries() {
    let mut cluster = Cluster::start(1).await;
    add(&mut cluster, 2).await;
    cluster.agree().await;
    // The owner of the certificate leads a cluster of its own, and tries to replicate its log to node 2.
    let (config, listen) = (cluster.config(1), free_address());
    let config = ReplicaConfig {
        node_id: id(9),
        data_dir: cluster.directory().join("stranger"),
        listen,
        members: vec![MemberConfig { node_id: id(9), address: listen.to_string() }],
        tls: cluster.authority().certificate(&config.cluster_id, 9),
        ..config
    };
    let stranger = Replica::start(config).await.expect("it starts");
    let added = change(&stranger, MembersChange::Add { node: id(2), address: cluster.address(2) }).await;
    assert!(matches!(&added, Err(MembersError::Refused(why)) if why.contains("empty data directory")), "{added:?}");
}

/// Returns a cluster that has grown from node 1 to three voters. Node 1 is stopped, and has lost its disk.
async fn grown_cluster_without_its_first_disk() -> Cluster {
    let mut cluster = Cluster::start(1).await;
    for node in [2, 3] {
        add_voter(&mut cluster, node).await;
    }
    cluster.agree().await;
    cluster.stop(1).await;
    cluster.wipe(1);
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_first_node_founds_no_second_cluster() {
    let cluster = grown_cluster_without_its_first_disk().await;
    let first =
        Replica::start(ReplicaConfig { founding_delay: TIMEOUT, ..cluster.config(1) }).await.expect("it starts");
    within("the node fails", || matches!(first.status().fatal, Some(Fatal::Data(_)))).await;
    assert_eq!(first.status().members, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn second_cluster_stops_for_good_when_the_first_returns() {
    let mut cluster = grown_cluster_without_its_first_disk().await;
    for node in [2, 3] {
        cluster.crash(node).await;
    }
    cluster.restart(1).await;
    assert_eq!(cluster.leader().await, 1, "nobody has told the node about its cluster");
    cluster.restart(2).await;
    within("the node fails", || matches!(cluster.node(1).status().fatal, Some(Fatal::Data(_)))).await;
    cluster.crash(2).await;
    cluster.stop(1).await;
    let error = cluster.refused_start(1).await;
    let StartError::SecondCluster { mark, .. } = error else { panic!("{error}") };
    std::fs::remove_file(mark).expect("the error names the file");
    cluster.restart(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_first_node_founds_no_second_cluster() {
    let cluster = grown_cluster_without_its_first_disk().await;
    let leader = cluster.node(cluster.leader().await);
    change(leader, MembersChange::Remove(id(1))).await.expect("the node is removed");
    settled_group(leader).await;
    let first =
        Replica::start(ReplicaConfig { founding_delay: TIMEOUT, ..cluster.config(1) }).await.expect("it starts");
    within("the node fails", || matches!(first.status().fatal, Some(Fatal::Data(_)))).await;
    assert_eq!(first.status().members, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn other_disk_cannot_take_the_place_of_a_member() {
    let mut cluster = Cluster::start(1).await;
    add(&mut cluster, 2).await;
    let (data_dir, listen) = (cluster.directory().join("other"), free_address());
    // It knows no running member, which would stop it.
    let members = vec![MemberConfig { node_id: id(7), address: free_address().to_string() }];
    let _other =
        Replica::start(ReplicaConfig { data_dir, listen, members, ..cluster.config(2) }).await.expect("it starts");
    let moved = change(cluster.node(1), MembersChange::Add { node: id(2), address: listen.to_string() }).await;
    assert!(matches!(&moved, Err(MembersError::Refused(why)) if why.contains("belongs to the member")), "{moved:?}");
}
