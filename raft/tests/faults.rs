//! Failures of the disk and of leaders. Faults are injected into the whole process, so only one test runs at a time.

mod support;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use fail::FailScenario;
use muster_control::{
    Change, ChangeId, Duty, FaultCause, FeatureLevel, InitializeCluster, NodeFault, NodeId, ReplaceSigningKey,
    ReplacementCause, SigningKey,
};
use muster_raft::{Fatal, MembersChange, MembersError, NotApplied, NotReady, ProposeError, Replica};
use support::{Cluster, TIMEOUT, create_group, has_group, settled_group, within};
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_sync_stops_the_node_and_acknowledges_nothing() {
    let scenario = FailScenario::setup();
    let mut cluster = Cluster::start(1).await;
    let node = cluster.node(1).clone();
    node.propose(create_group(1)).await.expect("its own quorum");
    cluster.await_newest_level().await;

    fail::cfg("store::sync", "1*return").expect("a fault");
    let deadline = Instant::now() + Duration::from_secs(2);
    let lost = node.propose_as(ChangeId::new([2; 16]), create_group(2), deadline).await;
    assert!(matches!(lost, Err(ProposeError::OutcomeUnknown | ProposeError::Stopped)), "{lost:?}");
    let cause = tokio::time::timeout(TIMEOUT, node.failed()).await.expect("the node stops");
    assert!(matches!(&cause, Fatal::Disk(words) if words.contains("injected")), "{cause:?}");
    let status = node.status();
    assert!(status.not_ready.contains(&NotReady::Stopped) && status.fatal.is_some(), "{status:?}");
    // The disk works again, but the effect of the failed sync is unknown. Therefore the node must not continue.
    let deadline = Instant::now() + Duration::from_secs(1);
    node.propose_as(ChangeId::new([3; 16]), create_group(3), deadline).await.expect_err("the node has failed");
    drop(node);

    cluster.crash(1).await;
    cluster.restart(1).await;
    let view = cluster.node(1).read().await.expect("its own quorum");
    assert!(has_group(&view, 1), "the acknowledged group exists");
    assert!(!has_group(&view, 3), "a later group does not exist");
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_while_a_snapshot_is_finished_loses_nothing() {
    let scenario = FailScenario::setup();
    let mut cluster = Cluster::start_with(1, |tuning| tuning.snapshot_bytes = 10_000).await;
    fail::cfg("snapshot::rename", "return").expect("a fault");
    let node = cluster.node(1).clone();
    let mut acknowledged = 0;
    let cause = loop {
        tokio::select! {
            biased;
            cause = node.failed() => break cause,
            proposed = node.propose(create_group(acknowledged)) => acknowledged += usize::from(proposed.is_ok()),
        }
        assert!(acknowledged < 10_000, "no snapshot was started");
    };
    assert!(matches!(&cause, Fatal::Disk(words) if words.contains("injected")), "{cause:?}");
    drop(node);
    cluster.crash(1).await;
    fail::remove("snapshot::rename");

    cluster.restart(1).await;
    let view = cluster.node(1).read().await.expect("its own quorum");
    assert!((0..acknowledged).all(|number| has_group(&view, number)));
    // The restarted node may be writing its next snapshot.
    let snapshots = cluster.config(1).data_dir.join("snapshots");
    let is_unfinished = |path: &Path| path.extension().is_some_and(|found| found == "unfinished");
    within("no unfinished snapshot", || {
        let mut files = std::fs::read_dir(&snapshots).expect("a directory");
        !files.any(|entry| entry.is_ok_and(|entry| is_unfinished(&entry.path())))
    })
    .await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn snapshot_without_disk_space_is_retried_later() {
    let scenario = FailScenario::setup();
    let cluster = Cluster::start_with(1, |tuning| tuning.snapshot_bytes = 10_000).await;
    fail::cfg("snapshot::write", "1*return->1*return(quota)->off").expect("a fault");
    let node = cluster.node(1);
    let (mut number, deadline) = (0, Instant::now() + TIMEOUT);
    // Writes continue while the snapshot waits for disk space, two times 10 s.
    while node.counters().snapshots_built.get() == 0 {
        node.propose(create_group(number)).await.expect("its own quorum");
        number += 1;
        assert!(Instant::now() < deadline, "no snapshot was written");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(node.status().fatal.is_none() && number > 100, "{number}");
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn next_leader_finishes_an_interrupted_membership_change() {
    let scenario = FailScenario::setup();
    let mut cluster = Cluster::start(3).await;
    cluster.start_joining(4).await;
    let soon = || Instant::now() + Duration::from_secs(20);
    let add = MembersChange::Add { node: NodeId::new(4), address: cluster.address(4) };
    cluster.node(1).change_members(add, None, soon()).await.expect("the node is added");

    let leader = cluster.leader().await;
    fail::cfg("members::half", "return").expect("a fault");
    let (dead, fourth) = (1 + leader % 3, cluster.node(4).clone());
    let replace = MembersChange::Replace { old: NodeId::new(dead), new: NodeId::new(4) };
    // The leader refuses the first requests if node 4 has not caught up yet.
    let deadline = Instant::now() + TIMEOUT;
    let half = loop {
        let short = Instant::now() + Duration::from_secs(3);
        let half = fourth.change_members(replace.clone(), None, short).await.expect_err("the second entry is missing");
        if fourth.group(soon()).await.expect("a leader").is_changing {
            break half;
        }
        assert!(Instant::now() < deadline, "the first entry is missing: {half}");
    };
    assert_eq!(half, MembersError::OutcomeUnknown);
    cluster.crash(leader).await;
    fail::remove("members::half");

    // No client repeats the request.
    let group = settled_group(&fourth).await;
    let voters: Vec<_> =
        group.members.iter().filter(|member| member.is_voter).map(|member| member.node_id.get()).collect();
    assert!(voters.len() == 3 && voters.contains(&4) && !voters.contains(&dead), "{group:?}");
    fourth.change_members(replace, None, soon()).await.expect("the change is in effect");
    scenario.teardown();
}

/// Lets all nodes write the log of a release with this level, until the fail point `members::level` is removed.
fn act_as_release(level: FeatureLevel) {
    fail::cfg("members::level", &format!("return({level})")).expect("a fault");
}

/// Lets all nodes tell their peers that they support only this level, until the fail point `peer::level` is removed.
fn let_peers_report(level: FeatureLevel) {
    fail::cfg("peer::level", &format!("return({level})")).expect("a fault");
}

fn signing_key(byte: u8) -> SigningKey {
    SigningKey { pkcs8: vec![byte] }
}

/// Starts three nodes that act as the release with this level, and initializes their cluster.
async fn cluster_of_release(level: FeatureLevel) -> Cluster {
    act_as_release(level);
    let cluster = Cluster::start(3).await;
    let initialize = InitializeCluster { users: vec![], signing_key: signing_key(1) };
    cluster.node(1).propose(Change::InitializeCluster(initialize)).await.expect("a quorum");
    cluster.agree().await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_below_the_floor_acts_as_without_a_leader() {
    let scenario = FailScenario::setup();
    let cluster = cluster_of_release(FeatureLevel::V0_6).await;
    let_peers_report(FeatureLevel::V0_6);
    fail::remove("members::level");
    let is_waiting = |node: &Replica| node.status().not_ready == [NotReady::OldFeatureLevel];
    within("all nodes name the reason", || cluster.running().all(is_waiting)).await;
    let soon = || Instant::now() + Duration::from_millis(500);
    for node in cluster.running() {
        assert!(node.status().leader.is_none() && !node.leads());
        let refused = node.propose_as(ChangeId::new([1; 16]), create_group(1), soon()).await;
        assert_eq!(refused.expect_err("the level is too old"), ProposeError::NotApplied(NotApplied::NoLeader));
        let removal = MembersChange::Remove(NodeId::new(3));
        node.change_members(removal, None, soon()).await.expect_err("the level is too old");
    }
    let (node, id) = (cluster.node(1), ChangeId::new([2; 16]));
    assert_eq!(node.read().await.expect("a quorum").control.feature_level(), FeatureLevel::V0_6);

    // The first attempt comes before the upgrade of the peers.
    let upgrade = async { fail::remove("peer::level") };
    let (proposed, ()) = tokio::join!(node.propose_as(id, create_group(2), Instant::now() + TIMEOUT), upgrade);
    proposed.expect("the proposal has waited for the raise");
    let view = node.read().await.expect("a quorum");
    assert!(!has_group(&view, 1) && has_group(&view, 2));
    assert_eq!(node.status().members.len(), 3);
    within("all nodes are ready", || cluster.running().all(|node| node.status().is_ready())).await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_voter_of_an_old_cluster_can_be_removed() {
    let scenario = FailScenario::setup();
    let mut cluster = cluster_of_release(FeatureLevel::V0_3).await;
    cluster.crash(3).await;
    fail::remove("members::level");
    cluster.leader().await;
    let node = cluster.node(1);
    node.propose(create_group(1)).await.expect("a quorum");
    assert_eq!(node.read().await.expect("a quorum").control.feature_level(), FeatureLevel::OLDEST_LIVE);
    let removal = MembersChange::Remove(NodeId::new(3));
    node.change_members(removal, None, Instant::now() + TIMEOUT).await.expect("the cluster is at the floor");
    cluster.await_newest_level().await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_skips_the_floor_without_a_dead_voter() {
    let scenario = FailScenario::setup();
    act_as_release(FeatureLevel::FIRST); // node 3 dies before the first raise
    let mut cluster = Cluster::start(3).await;
    cluster.crash(3).await;
    fail::remove("members::level");
    cluster.await_newest_level().await;
    let initialize = InitializeCluster { users: vec![], signing_key: signing_key(1) };
    cluster.node(1).propose(Change::InitializeCluster(initialize)).await.expect("a quorum");
    let control = cluster.node(1).read().await.expect("a quorum").control;
    assert!(control.enrollment_access().is_none() && control.security().has_strict_permissions());
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn change_above_the_feature_level_stays_out_of_the_log() {
    let scenario = FailScenario::setup();
    act_as_release(FeatureLevel::OLDEST_LIVE);
    let cluster = Cluster::start(3).await;
    let newest = || Change::RaiseLevel(FeatureLevel::NEWEST);
    for node in cluster.running() {
        let refused = node.propose(newest()).await.expect_err("members might run an earlier version");
        assert_eq!(refused, ProposeError::NotApplied(NotApplied::Upgrading), "node {}", node.node_id());
        assert_eq!(node.view().control.feature_level(), FeatureLevel::OLDEST_LIVE);
    }
    fail::remove("members::level");
    cluster.await_newest_level().await;
    for node in cluster.running() {
        node.propose(newest()).await.expect("all members support it");
    }
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn feature_level_rises_without_a_dead_learner() {
    let scenario = FailScenario::setup();
    act_as_release(FeatureLevel::OLDEST_LIVE);
    let mut cluster = Cluster::start(1).await;
    cluster.start_joining(2).await;
    let add = MembersChange::Add { node: NodeId::new(2), address: cluster.address(2) };
    cluster.node(1).change_members(add, None, Instant::now() + TIMEOUT).await.expect("the node is added");
    cluster.crash(2).await;
    assert_eq!(cluster.node(1).view().control.feature_level(), FeatureLevel::OLDEST_LIVE);
    fail::remove("members::level");
    cluster.await_newest_level().await;
    cluster.restart(2).await;
    cluster.await_newest_level().await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_ready_only_after_the_key_is_replaced() {
    let scenario = FailScenario::setup();
    let mut cluster = cluster_of_release(FeatureLevel::RAISES).await;
    let is_pending = |node: &Replica| Replica::is_key_replacement_pending(&node.view());
    let serves = |node: &Replica| node.status().is_ready() && !is_pending(node);
    within("the nodes serve before the upgrade", || cluster.running().all(serves)).await;

    let follower = cluster.leader().await % 3 + 1;
    cluster.stop(follower).await;
    fail::remove("members::level");
    cluster.restart(follower).await;
    within("only the key is missing", || {
        let status = cluster.node(follower).status();
        assert!(!status.is_ready(), "{status:?}");
        status.not_ready == [NotReady::SigningKey]
            && cluster.node(follower).view().control.signing_key_exposed_at().is_some()
    })
    .await;
    within("logins wait on all nodes", || cluster.running().all(is_pending)).await;
    within("the other nodes stay ready", || cluster.node(follower % 3 + 1).status().is_ready()).await;
    let replace = ReplaceSigningKey { signing_key: signing_key(2), cause: ReplacementCause::Exposed };
    cluster.node(1).propose(Change::ReplaceSigningKey(replace)).await.expect("a quorum");
    within("all nodes serve", || cluster.running().all(serves)).await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn older_node_cannot_join_while_the_feature_level_rises() {
    let scenario = FailScenario::setup();
    act_as_release(FeatureLevel::OLDEST_LIVE);
    let mut cluster = Cluster::start(1).await;
    cluster.start_joining(2).await;
    let_peers_report(FeatureLevel::OLDEST_LIVE); // node 1 leads alone and sends Hello requests only to node 2
    fail::cfg("store::sync", "pause").expect("a fault");
    fail::remove("members::level");
    let leader = cluster.node(1).clone();
    within("the new level is in the log", || leader.status().last_log > leader.status().applied).await;
    let add = async |seconds| {
        let add = MembersChange::Add { node: NodeId::new(2), address: cluster.address(2) };
        leader.change_members(add, None, Instant::now() + Duration::from_secs(seconds)).await
    };
    add(5).await.expect_err("writes are paused");
    fail::remove("store::sync");
    let refused = add(20).await.expect_err("the node would stop at the new level");
    assert!(matches!(&refused, MembersError::Refused(why) if why.contains("earlier version")), "{refused:?}");
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
async fn many_proposals_share_few_syncs() {
    let scenario = FailScenario::setup();
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.leader().await).clone();
    // On a fast disk, a sync may end before the next proposal arrives.
    fail::cfg("store::sync", "sleep(20)").expect("a fault");
    let before = node.counters().log_syncs.get();
    let proposals = (0..2000).map(|number| {
        let node = node.clone();
        tokio::spawn(async move { node.propose(create_group(number)).await })
    });
    for proposal in proposals.collect::<Vec<_>>() {
        proposal.await.expect("no panic").expect("a quorum");
    }
    let syncs = node.counters().log_syncs.get() - before;
    assert!(syncs < 1000, "{syncs} syncs for 2000 proposals");
    cluster.agree().await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn voter_whose_log_hangs_is_impaired_until_it_syncs() {
    let scenario = FailScenario::setup();
    let cluster = Cluster::start(3).await;
    cluster.await_newest_level().await;
    cluster.agree().await;
    let leader = cluster.node(cluster.leader().await);
    let impairments = |node: &Replica| {
        Vec::from_iter(node.status().members.iter().filter_map(|member| member.impairment().map(str::to_owned)))
    };
    // Only the first node that syncs hangs, until `resume` is dropped.
    let (resume, hang) = std::sync::mpsc::channel::<()>();
    let hang = std::sync::Mutex::new(Some(hang));
    fail::cfg_callback("store::sync", move || {
        let first = hang.lock().unwrap().take();
        _ = first.map(|hang| hang.recv());
    })
    .expect("a fault");
    let reported = async {
        within("all voters report it", || cluster.running().all(|node| impairments(node) == ["cannot sync its log"]))
            .await;
        let mut working = 0;
        for node in cluster.running() {
            working += usize::from(node.progress().check(Duration::from_secs(1)).await);
        }
        assert_eq!(working, 2, "the watchdog must restart exactly that node");
        drop(resume);
    };
    _ = tokio::join!(leader.propose(create_group(1)), reported);
    within("the report ends", || cluster.running().all(|node| impairments(node).is_empty())).await;
    scenario.teardown();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn learner_whose_log_hangs_is_not_promoted() {
    let scenario = FailScenario::setup();
    // The first thread that syncs is the leader's. All others wait while `hangs` is set.
    let (hangs, first) = (Arc::new(AtomicBool::new(false)), OnceLock::new());
    let weak = Arc::downgrade(&hangs);
    fail::cfg_callback("store::sync", move || {
        let is_learner = *first.get_or_init(|| thread::current().id()) != thread::current().id();
        while is_learner && weak.upgrade().is_some_and(|hangs| hangs.load(Ordering::Relaxed)) {
            thread::sleep(Duration::from_millis(10));
        }
    })
    .expect("a fault");
    let mut cluster = Cluster::start(1).await;
    cluster.await_newest_level().await;
    let leader = cluster.node(1).clone();
    let change = async |change| leader.change_members(change, None, Instant::now() + TIMEOUT).await.expect("a quorum");
    for node in [2, 3] {
        cluster.start_joining(node).await;
        change(MembersChange::Add { node: NodeId::new(node), address: cluster.address(node) }).await;
    }
    cluster.agree().await;
    let learners = [2, 3].map(NodeId::new);
    let are_healthy = || cluster.running().all(|node| node.status().is_ready());
    let voters_after_promotion = async || {
        change(MembersChange::AddVoters(learners.into())).await.members.iter().filter(|member| member.is_voter).count()
    };
    within("the learners are ready", are_healthy).await;

    // The block owns the flag, so that the logs also resume after a panic.
    async {
        hangs.store(true, Ordering::Relaxed);
        assert_eq!(voters_after_promotion().await, 1, "no lag and no fault shows the hang yet");
        within("the other learner names the cause", || {
            cluster.node(2).health(learners[1]).fault(&FaultCause::LogStalled).is_some()
        })
        .await;
        assert!(cluster.node(3).status().not_ready.contains(&NotReady::LogStalled));
        leader.propose(create_group(1)).await.expect("the leader keeps its quorum");
        drop(hangs);
    }
    .await;
    within("the learners are ready again", are_healthy).await;
    // After a restore, a host may keep agents that the cluster does not know. That must not cost it its vote.
    let fault = NodeFault::warning(Duty::Alerts, FaultCause::ManagerInterface, "has broken manager interfaces: keys");
    cluster.node(3).report_alerting(vec![fault]);
    assert_eq!(voters_after_promotion().await, 3);
    scenario.teardown();
}
