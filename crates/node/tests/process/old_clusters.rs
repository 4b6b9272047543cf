//! Three nodes that start on the data of an earlier release: one lags, one is dead, and the end of the log is not committed.
//!
//! Replicas inside the test write the data. A fail point holds them at the feature level of the release.

use std::fs::File;
use std::time::Duration;

use fail::FailScenario;
use muster_control::{Change, ChangeId, FeatureLevel, InitializeCluster, NewUser};
use muster_node::Authority;
use muster_raft::{MemberConfig, ProposeError, Replica, SavedState};
use muster_test_support::{members, replica_config};
use reqwest::Method;
use serde_json::json;
use tokio::runtime::Runtime;
use tokio::time::Instant;

use crate::program::{Running, Single, TIMEOUT, read, run, wait_for};
use crate::released_data::{LEVEL_4, config_of_member};
use crate::simulate::Api;

/// A stopped node and its configuration.
struct Node {
    single: Single,
    config: String,
}

impl Node {
    fn start(&self) -> Running {
        self.single.start(&self.config)
    }

    /// Waits until the node is ready at this level, and checks that it has exactly these groups.
    fn check(&self, level: FeatureLevel, groups: &[&str]) {
        self.single.serves();
        wait_for("ready node", || run(&["health", "--config", &self.config]).status.success().then_some(()));
        let api = Api::of(&self.single);
        let has_level = || api.request(Method::GET, "/v1/cluster")["feature_level"] == level.get();
        wait_for("feature level", || has_level().then_some(()));
        let response = api.request(Method::GET, "/groups?sort=name");
        let items = response["data"]["affected_items"].as_array().expect("groups");
        assert_eq!(json!(Vec::from_iter(items.iter().map(|group| &group["name"]))), json!(groups));
    }
}

/// Returns the change that creates the user `wazuh`, with the password of a fixture.
fn initialization() -> Change {
    let saved = SavedState::read(File::open(LEVEL_4.path("backup")).expect("the fixture")).expect("a snapshot");
    let user = saved.view.control.users().find(|user| user.name.as_str() == "wazuh").expect("the first user");
    let users = vec![NewUser { name: user.name.clone(), password_hash: user.password_hash.clone() }];
    let signing_key = muster_http::generate_signing_key().expect("a key");
    Change::InitializeCluster(InitializeCluster { users, signing_key })
}

/// Writes the data of a cluster at this level. Returns its leader, a follower, and a node that lags.
///
/// All have the group `early`. The node that lags lacks `late`, and only the leader's log has `uncommitted`.
fn stopped_cluster(level: FeatureLevel) -> [Node; 3] {
    let scenario = FailScenario::setup();
    fail::cfg("members::level", &format!("return({level})")).expect("a fail point");
    let (runtime, members) = (Runtime::new().expect("a runtime"), members(3));
    let addresses = Vec::from_iter(members.iter().map(|member| member.address.clone()));
    let authority = Authority::create("test".parse().expect("a cluster id")).expect("an authority");
    let earlier_authority = muster_test_support::Authority::generate();
    let start = |member: &MemberConfig| {
        let single = Single::new();
        let mut config = replica_config(member, &members, &earlier_authority, single.directory.path());
        config.data_dir = single.data_dir().join("raft");
        // The leader must still accept a change after its followers have stopped.
        (config.tuning.election_min, config.tuning.election_max) = (Duration::from_secs(20), Duration::from_secs(40));
        let replica = runtime.block_on(Replica::start(config)).expect("the replica starts");
        LEVEL_4.write_password(&single.data_dir());
        let config = config_of_member(&single, "test", member.node_id.get(), &addresses, &authority, "");
        let config = single.write(&read(config.as_ref()).replace("allow_no_password = true", ""));
        (replica, Node { single, config })
    };
    let mut nodes = [0, 1, 2].map(|index| start(&members[index]));
    let leader = wait_for("leader", || nodes.iter().position(|(replica, _)| replica.leads()));
    nodes.swap(0, leader);
    let [(leader, leader_node), (follower, follower_node), (lagging, lagging_node)] = nodes;

    let create = |group: &str| Change::CreateGroup(group.parse().expect("a name"));
    runtime.block_on(async {
        leader.propose(initialization()).await.expect("a quorum");
        for (group, stopping) in [("early", lagging), ("late", follower)] {
            let index = leader.propose(create(group)).await.expect("a quorum").index;
            stopping.view_at(index, Instant::now() + TIMEOUT).await.expect("the node has the group");
            stopping.stop().await;
        }
        let deadline = Instant::now() + Duration::from_secs(1);
        let unknown = leader.propose_as(ChangeId::new([1; 16]), create("uncommitted"), deadline).await;
        assert_eq!(unknown.expect_err("no quorum"), ProposeError::OutcomeUnknown);
    });
    let status = leader.status();
    assert!(status.last_log > status.committed, "{status:?}");
    assert_eq!(leader.view().control.feature_level(), level);
    drop(leader);
    scenario.teardown();
    [leader_node, follower_node, lagging_node]
}

/// Starts the lagging node and one other node, which must serve at the floor. Then the dead node returns.
fn upgrade(level: FeatureLevel, is_leader_dead: bool) {
    eprintln!("level {level}, the leader is dead: {is_leader_dead}");
    let [leader, follower, lagging] = stopped_cluster(level);
    // Only the node with the longer log can win the election, so it decides about the end of the log.
    let (alive, dead, groups) = if is_leader_dead {
        (follower, leader, &["default", "early", "late"][..])
    } else {
        (leader, follower, &["default", "early", "late", "uncommitted"][..])
    };
    let _majority = [&alive, &lagging].map(Node::start);
    for node in [&alive, &lagging] {
        node.check(FeatureLevel::OLDEST_LIVE, groups);
    }
    let _third = dead.start();
    for node in [&dead, &alive, &lagging] {
        node.check(FeatureLevel::NEWEST, groups);
        wait_for("open enrollment", || node.single.printed().contains("has kept open enrollment").then_some(()));
    }
}

#[test]
fn cluster_at_the_first_level_keeps_open_enrollment() {
    upgrade(FeatureLevel::FIRST, false);
}

#[test]
#[ignore = "slow"]
fn majority_of_each_release_commits_the_end_of_its_log() {
    FeatureLevel::RELEASED.into_iter().for_each(|level| upgrade(level, false));
}

#[test]
#[ignore = "slow"]
fn majority_of_each_release_cuts_the_log_of_a_dead_leader() {
    FeatureLevel::RELEASED.into_iter().for_each(|level| upgrade(level, true));
}
