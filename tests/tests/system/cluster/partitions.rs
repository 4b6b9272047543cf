//! Network partitions, paused nodes and random faults.

use std::time::{Duration, Instant};

use muster_tests::{Cluster, ConsistencyChecker, Cut, CutMode, Fault, Settings, TestNetwork, report_duration, until};
use tokio::time::sleep;

use super::membership::done;
use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Duration of the pause of a leader.
const PAUSED: Duration = Duration::from_secs(10);

/// Duration of a cut between two nodes.
const LINK_CUT: Duration = Duration::from_secs(20);

/// Duration of a complete partition of a follower. TCP then waits for seconds before it sends data again.
const CUT_OFF: Duration = Duration::from_secs(4);

/// Time after a partition until the node has to be ready, also on a busy machine.
const READY_AGAIN: Duration = Duration::from_secs(10);

/// Number of random faults.
const FAULTS: usize = 10;

/// Settings with a short request timeout, for nodes without a quorum.
fn settings() -> Settings {
    Settings::new().with_production_timings().with("api.request_timeout", "2s")
}

/// Starts a cluster whose links can be cut.
async fn on_test_network(settings: Settings) -> (TestNetwork, Cluster) {
    let network = TestNetwork::create(3);
    let cluster = Cluster::start(PROGRAM, settings.on(&network)).await;
    (network, cluster)
}

/// Waits until this number of further changes is acknowledged.
async fn until_acknowledged(checker: &ConsistencyChecker, more: usize) {
    let before = checker.acknowledged();
    until("changes are acknowledged", DEADLINE, async || match checker.acknowledged() - before {
        done if done < more => Err(format!("{done} of {more} changes are acknowledged")),
        _ => Ok(()),
    })
    .await;
}

/// Waits until a node serves linearizable reads.
async fn serves(cluster: &Cluster, node: usize) {
    until("the node serves reads", DEADLINE, async || {
        let response = cluster.api(node).get("/groups?limit=1").await.map_err(|error| format!("{error:?}"))?;
        if response.is_success() { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
}

/// Checks that all responses were consistent and that all nodes have the same state.
async fn end(mut cluster: Cluster, checker: ConsistencyChecker) {
    cluster.ready().await;
    until_acknowledged(&checker, 20).await;
    let operations = checker.check(&cluster).await;
    cluster.agree().await;
    eprintln!("{operations} consistent operations");
}

/// Cuts links of the leader until another node leads and changes are acknowledged. Then restores the links.
async fn is_replaced(what: &str, cut: fn(usize) -> Cut) {
    let (network, cluster) = on_test_network(settings()).await;
    let checker = ConsistencyChecker::start(&cluster).await;
    until_acknowledged(&checker, 50).await;
    let (old, term) = cluster.leader().await;
    let began = Instant::now();
    let links = network.cut(cut(old), CutMode::Lost);
    let (_, later) = cluster.leader_among((0..3).filter(|number| *number != old)).await;
    assert!(later > term, "the new leader must have a later term than {term}: {later}");
    until_acknowledged(&checker, 50).await;
    report_duration(&format!("{what}: longest time without an acknowledged write"), checker.longest_gap(began));
    let healed = Instant::now();
    links.heal();
    serves(&cluster, old).await;
    report_duration(&format!("{what}, links restored: time until it serves reads"), healed.elapsed());
    until_acknowledged(&checker, 20).await;
    report_duration(
        &format!("{what}, links restored: longest time without an acknowledged write"),
        checker.longest_gap(healed),
    );
    end(cluster, checker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_leader_serves_no_stale_read_after_it_resumes() {
    let cluster = Cluster::start(PROGRAM, settings()).await;
    let checker = ConsistencyChecker::start(&cluster).await;
    until_acknowledged(&checker, 50).await;
    let (old, term) = cluster.leader().await;
    let began = Instant::now();
    cluster.node(old).pause().await;
    sleep(PAUSED).await;
    let (_, later) = cluster.leader_among((0..3).filter(|number| *number != old)).await;
    assert!(later > term, "the new leader must have a later term than {term}: {later}");
    report_duration("leader paused: longest time without an acknowledged write", checker.longest_gap(began));
    // Clients have waited at this node all the time, so their requests are its first work.
    cluster.node(old).resume().await;
    end(cluster, checker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn partitioned_leader_is_replaced_and_rejoins() {
    is_replaced("leader partitioned", Cut::Off).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn leader_that_cannot_receive_is_replaced() {
    is_replaced("leader cannot receive", Cut::Deaf).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn leader_that_cannot_send_is_replaced() {
    is_replaced("leader cannot send", Cut::Mute).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn leader_that_loses_large_packets_is_replaced_and_named() {
    let (network, mut cluster) = on_test_network(settings()).await;
    let (old, _) = cluster.leader().await;
    let other = (old + 1) % 3;
    let upload = async |node: usize, blocks: usize| {
        let text: String =
            (0..blocks).map(|block| format!("<agent_config name=\"{block}\"></agent_config>\n")).collect();
        let response = cluster.api(node).put_text("/groups/default/configuration", "application/xml", &text).await;
        let response = response.map_err(|error| format!("{error:?}"))?;
        if response.is_success() { Ok(()) } else { Err(format!("{response:?}")) }
    };
    until("the large file is valid", DEADLINE, async || upload(old, 200).await).await;

    let links = network.cut(Cut::Off(old), CutMode::LargeLost);
    let began = Instant::now();
    upload(old, 201).await.expect_err("the entry reaches no other node");
    until("writes resume", DEADLINE, async || upload(other, 1).await).await;
    let outage = began.elapsed();
    report_duration("leader loses large packets: time until a write is acknowledged", outage);
    assert!(outage < Duration::from_secs(10), "no acknowledged write for {outage:?}");

    let name = cluster.node(old).layout().name();
    until("a problem names the link", DEADLINE, async || {
        let response = cluster.api(other).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
        let mut problems = response.body["problems"].as_array().into_iter().flatten();
        let is_named = problems.any(|problem| problem["node"] == name && problem["detail"].to_string().contains("MTU"));
        if is_named { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    cluster.leader_among((0..3).filter(|number| *number != old)).await;
    links.heal();
    cluster.ready().await;
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn one_cut_link_causes_at_most_two_elections() {
    // Only the cut must cause elections.
    let (network, cluster) = on_test_network(Settings::new()).await;
    let checker = ConsistencyChecker::start(&cluster).await;
    let (leader, term) = cluster.leader().await;
    let began = Instant::now();
    let links = network.cut(Cut::Between(leader, (leader + 1) % 3), CutMode::Lost);
    sleep(LINK_CUT / 2).await;
    report_duration(
        "link between leader and follower cut: longest time without an acknowledged write",
        checker.longest_gap(began),
    );
    let steady = Instant::now();
    sleep(LINK_CUT / 2).await;
    let gap = checker.longest_gap(steady);
    report_duration("the same after 10 s", gap);
    assert!(gap < Duration::from_secs(5), "no acknowledged write for {gap:?}");
    let (_, later) = cluster.leader_among(0..3).await;
    links.heal();
    assert!(later <= term + 2, "too many elections: term {term} to {later}");
    end(cluster, checker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn follower_is_ready_after_a_partition_only_if_it_serves_reads() {
    let (network, cluster) = on_test_network(settings()).await;
    let follower = (cluster.leader().await.0 + 1) % 3;
    let api = cluster.api(follower);
    let is_ready = async || api.probe("/readyz").await.expect("the node responds").status == 200;
    let read = async || api.get("/groups?limit=1").await.expect("the node responds");
    let links = network.cut(Cut::Off(follower), CutMode::Lost);
    until("the node reports that it is not ready", DEADLINE, async || {
        if is_ready().await { Err("it is ready".to_owned()) } else { Ok(()) }
    })
    .await;
    sleep(CUT_OFF).await;
    links.heal();
    let healed = Instant::now();
    until(
        "the node is ready",
        READY_AGAIN,
        async || if is_ready().await { Ok(()) } else { Err("not ready".to_owned()) },
    )
    .await;
    report_duration("follower partitioned, links restored: time until it is ready", healed.elapsed());
    let response = read().await;
    assert!(response.is_success(), "the node is ready and refuses a read: {response:?}");
    // On a busy machine, an election can interrupt one more read, but not two.
    let mut was_refused = false;
    while healed.elapsed() < READY_AGAIN {
        let response = read().await;
        assert!(response.is_success() || !was_refused, "the node was ready and refuses reads: {response:?}");
        was_refused = !response.is_success();
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn follower_replaces_a_dead_connection_to_the_leader() {
    let (network, cluster) = on_test_network(settings()).await;
    let (leader, _) = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let api = cluster.api(follower);
    let read = async || api.get("/groups?limit=1").await.expect("the node responds").is_success();
    assert!(read().await, "the node must have a connection to the leader");
    // The leader still reaches the follower.
    let firewall = network.restart_firewall(cluster.node(leader).layout().peers);
    let began = Instant::now();
    while began.elapsed() < READY_AGAIN {
        if read().await {
            sleep(Duration::from_millis(50)).await;
            continue;
        }
        let is_ready = api.probe("/readyz").await.expect("the node responds").status == 200;
        assert!(!is_ready || read().await, "the node is ready and refuses reads after {:?}", began.elapsed());
    }
    assert!(read().await, "the node must have a new connection to the leader");
    firewall.remove();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn history_is_linearizable_under_network_and_node_faults() {
    let (_network, mut cluster) = on_test_network(settings()).await;
    let checker = ConsistencyChecker::start(&cluster).await;
    Fault::inject_random(FAULTS, &mut cluster, &checker).await;
    end(cluster, checker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn cut_between_followers_ends_the_fault_tolerance() {
    let (network, cluster) = on_test_network(Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let until_reported = async |tolerance: &str, is_at_risk: bool| {
        for node in 0..cluster.size() {
            until(tolerance, DEADLINE, async || {
                let table = done(&cluster, node, &["status"]).await;
                let problems = cluster.api(node).get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
                let is_reported = problems.is_success()
                    && problems.body["problems"].to_string().contains("quorum_at_risk") == is_at_risk;
                if is_reported && table.contains(tolerance) { Ok(()) } else { Err(format!("{table}{problems:?}")) }
            })
            .await;
        }
    };
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let links = network.cut(Cut::Between(one, other), CutMode::Lost);
    until_reported(&format!("has no link to node-{}, no fault tolerance", one.min(other) + 1), true).await;
    links.heal();
    until_reported("3 of 3 reachable, tolerates 1 failure", false).await;
}
