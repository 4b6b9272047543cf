//! Clusters with more nodes than voters.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{Count, Fleet, Member};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until, until_counted};
use serde_json::json;

use crate::PROGRAM;
use crate::cluster::membership::{done, muster_cluster};
use crate::load::Writers;

const DEADLINE: Duration = Duration::from_secs(60);

/// Exit code for a wrong configuration.
const USAGE: i32 = 64;

/// Returns the ids of the voters.
async fn voters(cluster: &Cluster) -> Vec<u64> {
    let body = cluster.any().get("/v1/cluster/members").await.expect("the node responds").success();
    let members = body["members"].as_array().expect("the members are a list");
    members.iter().filter(|member| member["voter"] == true).filter_map(|member| member["node_id"].as_u64()).collect()
}

/// Starts another node, and adds it to the cluster. Returns its number.
async fn add_node(cluster: &mut Cluster, via: usize) -> usize {
    let number = cluster.join();
    let (id, address) = ((number + 1).to_string(), cluster.node(number).layout().peers.to_string());
    done(cluster, via, &["add", "--node", &id, "--peer-address", &address]).await;
    cluster.node_ready(number).await;
    number
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn learner_serves_and_never_gets_a_vote() {
    // The node with the lowest id would usually create the cluster.
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().with_nodes(2).with_voters(2));
    cluster.configure(0, None, |settings| settings.with("node.voter", false));
    (0..2).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    let joined = add_node(&mut cluster, 0).await;
    assert_eq!(voters(&cluster).await, [2]);

    for (writer, reader) in [(0, joined), (joined, 0)] {
        let name = format!("from-{writer}");
        cluster.api(writer).post("/groups", json!({ "group_id": name })).await.expect("a response").success();
        assert!(cluster.api(reader).texts("/groups", "name").await.contains(&name));
    }
    let (config, identities) = (fleet_config(&cluster, QUICK), enroll(&cluster, "agent", 1).await);
    let fleet = Fleet::of(identities.into_iter().map(|identity| Member::new(Arc::clone(&config), identity, joined)));
    until("the agent is active on a learner", DEADLINE, async || {
        let nodes = cluster.api(0).texts("/agents?status=active&q=id!=000", "node_name").await;
        if nodes.contains("node-3") { Ok(()) } else { Err(format!("{nodes:?}")) }
    })
    .await;
    cluster.api(0).put("/agents/restart").await.expect("a response").success();
    until_counted(fleet.stats(), Count::RestartsDone, 1).await;

    let address = cluster.node(joined).layout().peers.to_string();
    for arguments in [
        &["promote", "--node", "1"][..],
        &["replace", "--old", "2", "--new", "3", "--peer-address", &address],
        &["transfer-leader", "--to", "3"],
    ] {
        let output = muster_cluster(&cluster, 0, arguments).await;
        let message = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && message.contains("node.voter = false"), "{arguments:?}: {message}");
    }
    assert_eq!(voters(&cluster).await, [2]);

    // Without the key, a learner can be promoted. After that, the key is a conflict, and the node still votes.
    cluster.node_mut(0).stop().await;
    cluster.configure(0, None, |settings| settings);
    cluster.node_mut(0).start();
    cluster.node_ready(0).await;
    done(&cluster, 0, &["promote", "--node", "1"]).await;
    assert_eq!(voters(&cluster).await, [1, 2]);
    cluster.node_mut(0).kill().await;
    cluster.configure(0, None, |settings| settings.with("node.voter", false));
    cluster.node_mut(0).start();
    cluster.node_ready(0).await;
    until("the other node reports the conflict", DEADLINE, async || {
        let table = done(&cluster, 1, &["status"]).await;
        if table.contains("node-1 has node.voter = false, but is already a voter") { Ok(()) } else { Err(table) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_without_a_voter_is_not_created() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().with_nodes(2).with_voters(0));
    (0..2).for_each(|number| cluster.node_mut(number).start());
    let (number, status) = until("a node ends", DEADLINE, async || {
        for number in 0..2 {
            if let Some(status) = cluster.node_mut(number).has_ended().await {
                return Ok((number, status));
            }
        }
        Err("both nodes run".to_owned())
    })
    .await;
    assert_eq!(status.code(), Some(USAGE));
    assert!(cluster.node(number).log().contains("all cluster.members have node.voter = false"));
}

/// Number of the learner that dies.
const DEAD: usize = 3;

/// Returns a log index from the status of a node.
async fn local_index(cluster: &Cluster, number: usize, field: &str) -> Result<u64, String> {
    let status = cluster.raft(number).await?;
    status["local"][field].as_u64().ok_or_else(|| status.to_string())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn dead_learner_blocks_nothing() {
    let settings = Settings::new().with_nodes(5).with_voters(3);
    let settings = settings.with("raft.snapshot_size", "64KiB").with("raft.logs_to_keep", 16);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    cluster.at_newest_level().await;
    cluster.node_mut(DEAD).kill().await;

    // Two of five nodes are dead, and a learner accepts writes. The log is purged beyond the dead one.
    let killed = cluster.kill_leader().await;
    let (leader, _) = cluster.leader().await;
    let missed = local_index(&cluster, leader, "last_log_index").await.expect("the leader responds");
    let writers = Writers::start_at(&cluster, [4], "without-a-learner");
    until("the log is purged", DEADLINE, async || match local_index(&cluster, leader, "purged_index").await? {
        purged if purged > missed => Ok(()),
        purged => Err(format!("purged up to {purged}, the learner lacks {missed}")),
    })
    .await;
    let outcomes = writers.stop().await;
    cluster.node_mut(killed).start();
    cluster.node_ready(killed).await;

    until("the learner is the only lost node", DEADLINE, async || {
        let response = cluster.api(4).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
        let text = response.body["problems"].to_string();
        let is_described = text.matches("is down").count() == 1 && text.contains("the quorum is not affected");
        if is_described { Ok(()) } else { Err(text) }
    })
    .await;
    until("the leader reaches all voters", DEADLINE, async || {
        let table = done(&cluster, 4, &["status"]).await;
        let is_shown = table.contains("unreachable") && table.contains("3 of 3 reachable, tolerates 1");
        if is_shown { Ok(()) } else { Err(table) }
    })
    .await;

    cluster.api(4).put("/cluster/analysisd/reload").await.expect("a request to all nodes ends");
    done(&cluster, 4, &["replace-signing-key"]).await;
    add_node(&mut cluster, 0).await;
    done(&cluster, 0, &["remove", "--node", "5"]).await;
    cluster.node_mut(4).ended(DEADLINE).await;
    let refused = super::membership::muster_cluster(&cluster, 0, &["restart", "--managers"]).await;
    assert!(String::from_utf8_lossy(&refused.stderr).contains("set upstream.url"), "{refused:?}");
    done(&cluster, 0, &["restart"]).await;
    cluster.ready().await;
    cluster.node_mut(5).stop().await;

    // The learner returns, with a snapshot.
    cluster.node_mut(DEAD).start();
    cluster.node_ready(DEAD).await;
    assert_eq!(voters(&cluster).await, [1, 2, 3]);
    outcomes.check(cluster.api(DEAD)).await;
    cluster.agree().await;
}
