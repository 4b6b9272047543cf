//! Nodes with a wrong system date.

use std::time::Duration;

use muster_simulator::{Agent, Fleet};
use muster_tests::{Cluster, QUICK, Settings, WrongClocks, enroll, fleet_config, until};
use serde_json::{Value, json};

use super::snapshots::{active, save, snapshot, stop_all};
use crate::PROGRAM;
use crate::manager::import::expect_exit;

const DEADLINE: Duration = Duration::from_secs(60);

const AGENTS: usize = 6;

/// Nodes with a wrong date, and its offset in seconds.
const OFF: [(usize, i64); 2] = [(0, 7_200), (1, -7_200)];

/// Waits until all agents are active, and returns their history.
async fn histories(cluster: &Cluster) -> Vec<Value> {
    until("all agents are active", DEADLINE, async || {
        let mut histories = Vec::new();
        for agent in 1..=AGENTS {
            let response = cluster.any().get(&format!("/v1/agents/{agent:03}/history")).await;
            let response = response.map_err(|error| format!("{error:?}"))?.success();
            let history = response["history"].as_array().expect("the response contains a list").clone();
            if history.last().is_none_or(|last| last["status"] != "active" || last["shown_status"] == "pending") {
                return Err(response.to_string());
            }
            histories.extend(history);
        }
        Ok(histories)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs libfaketime"]
async fn clock_skew_between_leaders_does_not_affect_clients() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    for (node, seconds) in OFF {
        cluster.node_mut(node).stop().await;
        cluster.node(node).set_date_off(seconds);
        cluster.node_mut(node).start();
        cluster.node_ready(node).await;
    }
    until("both nodes report a wrong date", DEADLINE, async || {
        let is_silent =
            |(node, _): &(usize, i64)| !cluster.node(*node).log().contains("differs from the cluster clock");
        OFF.iter().find(|node| is_silent(node)).map_or(Ok(()), |node| Err(format!("{node:?} does not report it")))
    })
    .await;

    for (node, seconds) in OFF {
        let metrics = cluster.api(node).probe("/metrics").await.expect("the node responds");
        let text = String::from_utf8_lossy(&metrics.bytes).into_owned();
        let ahead = text.lines().find_map(|line| line.strip_prefix("muster_clock_ahead_seconds ")?.parse::<f64>().ok());
        assert!(ahead.is_some_and(|ahead| (ahead - seconds as f64).abs() < 60.0), "{ahead:?} instead of {seconds}");
    }

    let identities = enroll(&cluster, "timeless", AGENTS).await;
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    let before = histories(&cluster).await;
    for leader in [0, 1, 2] {
        cluster.transfer_leadership(leader).await;
        // Every node accepts the token that one of them issued before.
        for node in 0..3 {
            let group = format!("made-by-{node}-under-{leader}");
            let response = cluster.api(node).post("/groups", json!({ "group_id": group })).await;
            response.expect("the node responds").success();
        }
    }
    assert_eq!(histories(&cluster).await, before, "a session ended");
    let response = cluster.any().put("/agents/restart").await.expect("the node responds");
    let command = response.command.unwrap_or_else(|| panic!("{response:?}"));
    until("all restarts are confirmed", DEADLINE, async || {
        let deliveries = cluster.any().deliveries(command).await;
        let is_done = deliveries.len() == AGENTS && deliveries.iter().all(|delivery| delivery.stage == "confirmed");
        if is_done { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
    cluster.agree().await;
}

/// Waits until the problems with clocks are exactly those whose descriptions have these texts.
async fn until_clock_problems(cluster: &Cluster, texts: &[&str]) {
    until("the problems with clocks are the expected ones", DEADLINE, async || {
        let response = cluster.any().get("/v1/problems").await.map_err(|error| format!("{error:?}"))?;
        let problems = response.body["problems"].as_array().ok_or(format!("{response:?}"))?;
        let found: Vec<_> = problems.iter().map(Value::to_string).filter(|problem| problem.contains("clock")).collect();
        let is_expected =
            found.len() == texts.len() && found.iter().zip(texts).all(|(found, text)| found.contains(text));
        if is_expected { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs libfaketime"]
async fn jump_of_the_leaders_clock_only_raises_a_problem() {
    let clocks = WrongClocks::start(PROGRAM, Settings::new()).await;
    let (leader, _) = clocks.cluster.leader().await;
    clocks.set(leader, WrongClocks::YEAR).await;
    assert_eq!(clocks.check().await, Ok(()));
    let name = clocks.cluster.node(leader).layout().name();
    until_clock_problems(&clocks.cluster, &[&format!("{name} is 365 days ahead of the cluster clock")]).await;
    clocks.set(leader, 0).await;
    until_clock_problems(&clocks.cluster, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn wrong_clock_has_no_effect_after_a_cold_start() {
    let mut clocks = WrongClocks::start(PROGRAM, Settings::new()).await;
    clocks.cold_start(WrongClocks::YEAR).await;
    assert_eq!(clocks.check().await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs libfaketime"]
async fn cluster_follows_all_clocks_and_can_be_set_back() {
    let mut clocks = WrongClocks::start(PROGRAM, Settings::new()).await;
    (0..3).for_each(|node| clocks.cluster.node(node).set_date_off(WrongClocks::YEAR));
    until("the cluster clock has followed", DEADLINE, async || {
        let missing = WrongClocks::YEAR - clocks.cluster_ahead(0).await?;
        if missing.abs() < 10 { Ok(()) } else { Err(format!("{missing} s are missing")) }
    })
    .await;
    assert!(clocks.has_first_record().await, "the jump has deleted the audit log");

    let cluster = &mut clocks.cluster;
    (0..3).for_each(|node| cluster.node(node).set_date_off(0));
    let identity = enroll(cluster, "from-the-future", 1).await.remove(0);
    let agent = Agent::start(fleet_config(cluster, QUICK), identity, 0, None);
    active(cluster.api(0), &agent).await;
    // Without the reset, this would refuse all tokens for a year.
    cluster.any().put("/security/user/revoke").await.expect("the node responds").success();
    until_clock_problems(cluster, &["The cluster clock is 365 days ahead of most voters"]).await;

    let directory = tempfile::tempdir().expect("the directory is accessible");
    let (file, config) = (directory.path().join("saved"), cluster.node(0).layout().config());
    expect_exit(&save(cluster, 0, &file).await, 0);
    stop_all(cluster).await;
    cluster.reinitialize("after");
    for (flags, note) in [(&[][..], "restore with --reset-clock"), (&["--reset-clock"], "was set back")] {
        cluster.node(0).wipe();
        let output =
            snapshot("restore", &file, &[&["--config", config.to_str().expect("UTF-8")], flags].concat()).await;
        assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(note), "{output:?}");
    }
    (1..3).for_each(|node| cluster.node(node).wipe());
    (0..3).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
    active(cluster.api(0), &agent).await;
    cluster.agree().await;
    let ahead = clocks.cluster_ahead(0).await;
    assert!(ahead.as_ref().is_ok_and(|ahead| ahead.abs() < 10), "{ahead:?}");
    assert!(clocks.has_first_record().await, "the reset has deleted the audit log");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn start_before_the_certificate_is_valid_can_be_retried() {
    let mut cluster = Cluster::prepare(PROGRAM, Settings::new().single());
    cluster.node(0).set_date_off(-WrongClocks::YEAR);
    cluster.node_mut(0).start();
    assert_eq!(cluster.node_mut(0).ended(DEADLINE).await.code(), Some(75), "systemd does not restart after 64");
    cluster.node(0).set_date_off(0);
    cluster.node_mut(0).start();
    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs libfaketime"]
async fn learner_keeps_a_sole_voter_from_moving_the_time() {
    let clocks = WrongClocks::start(PROGRAM, Settings::new().with_nodes(2).with_voters(1)).await;
    clocks.set(0, WrongClocks::YEAR).await;
    assert_eq!(clocks.check().await, Ok(()));
}
