//! A staged version reaches a large fleet while leaders are killed.

use std::collections::HashMap;
use std::fs;
use std::time::Instant;

use muster_api::ApiTimestamp;
use muster_control::Timestamp;
use muster_simulator::Member;
use muster_tests::{Delivery, Nodes, report_duration};

use super::*;
use crate::manager::import::{expect_exit, muster};

const NEW: &str = "<agent_config>\n  <!-- new -->\n</agent_config>\n";

const NOTIFY: Duration = Duration::from_secs(10);

/// Largest difference between the clock of the cluster and that of the agents. A wave takes longer than `NOTIFY`.
const CLOCK_ERROR: Duration = Duration::from_millis(100);

/// Imports and starts the agents. Of ten agents, one uses UDP, and one has Wazuh 5.x: each of its requests needs a
/// TLS handshake.
async fn launch(cluster: &Cluster, agents: usize) -> Fleet {
    let lines: Vec<String> = (1..=agents).map(|id| format!("{id:03} agent-{id} any {id:064x}")).collect();
    let keys = cluster.directory().join("client.keys");
    fs::write(&keys, lines.join("\n") + "\n").expect("the directory is writable");
    expect_exit(&muster(cluster, 0, "import", &keys).output().await.expect("the program starts"), 0);
    let timings = AgentTimings { notify: NOTIFY, time_reconnect: NOTIFY * 4, ..QUICK };
    let [tcp, udp, https] = kinds(cluster, timings);
    Fleet::of(lines.iter().enumerate().map(|(index, line)| {
        let config = match index % 10 {
            1 => &udp,
            2 => &https,
            _ => &tcp,
        };
        Member {
            delay: NOTIFY.mul_f64(index as f64 / agents as f64),
            seed: index as u64,
            ..Member::new(config.clone(), line.parse().expect("the line is valid"), index % cluster.size())
        }
    }))
}

async fn until_synced(api: &Api, agents: usize) {
    until("all agents are synced", DEADLINE, async || {
        sleep(POLL_DELAY * 4).await;
        let response = api.get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
        let counts = &response.body["data"];
        let is_all = counts["connection"]["active"] == agents && counts["configuration"]["synced"] == agents;
        if is_all { Ok(()) } else { Err(counts.to_string()) }
    })
    .await;
}

/// Checks that an agent got the new version after its release, and never the old one again. Returns the number of
/// transfers of the new version.
fn check(agent: &Agent, delivery: &Delivery) -> usize {
    let mut versions = received(agent, NEW);
    let transfers = versions.iter().filter(|is_new| **is_new).count();
    versions.dedup();
    assert_eq!((&versions[..], &*delivery.stage), (&[false, true][..], "confirmed"), "{delivery:?}");
    let first = agent.stats().received_files().into_iter().find(|files| files.has_config(NEW));
    let at = first.expect("the agent has the new version").at + CLOCK_ERROR;
    let at = json!(ApiTimestamp::millis(Timestamp::from_millis(at.as_millis() as u64)));
    let released_at = delivery.sent_at.as_deref().expect("the delivery was released");
    assert!(Some(released_at) <= at.as_str(), "received at {at}: {delivery:?}");
    transfers
}

/// Stages a version with a third of the agents in flight.
async fn stage_while_two_leaders_are_killed(agents: usize) {
    let max_in_flight = agents as u64 / 3;
    let settings = settings().with("agents.pushes_per_second", 1_000_i64);
    let mut cluster = Cluster::start(PROGRAM, settings.with("agents.pushes_at_once", 1_000_i64)).await;
    cluster.at_newest_level().await;
    configure(cluster.any(), "default", OLD, None).await;
    let fleet = launch(&cluster, agents).await;
    until_synced(cluster.any(), agents).await;

    let plan = json!({ "canary": 10, "max_in_flight": max_in_flight, "stop_after_failures": 1, "soak_seconds": 1 });
    let began = Instant::now();
    let command = configure(cluster.any(), "default", NEW, Some(plan)).await.expect("the change is staged");
    let count = |status: &Value, stage: &str| status["stages"][stage].as_u64().unwrap_or_default();
    // The first kill hits the pushes of the first wave.
    for confirmed in [10, agents as u64 / 5] {
        let is_due = |status: &Value| count(status, "confirmed") >= confirmed || status["finished"] == true;
        let status = until_command("agents confirm", cluster.any(), command, is_due).await;
        assert!(count(&status, "held") > max_in_flight / 2, "the run proves nothing: {status}");
        let killed = cluster.kill_leader().await;
        cluster.node_mut(killed).start();
        cluster.ready().await;
    }
    // Each wave has its own deadline.
    for wave in 1..=2 {
        let is_over = |status: &Value| count(status, "confirmed") >= wave * max_in_flight || status["finished"] == true;
        until_command("a wave confirms", cluster.any(), command, is_over).await;
    }
    let ended = until_command("the rollout ends", cluster.any(), command, |status| status["finished"] == true).await;
    report_duration(&format!("staged version for {agents} agents, with two leader kills"), began.elapsed());
    assert_eq!(count(&ended, "confirmed"), agents as u64, "{ended}");
    until_synced(cluster.any(), agents).await;

    let deliveries = cluster.any().deliveries(command).await;
    let by_agent: HashMap<&str, &Delivery> = deliveries.iter().map(|one| (one.agent.as_str(), one)).collect();
    let transfers: usize = fleet.agents().iter().map(|agent| check(agent, by_agent[&*agent.identity().id])).sum();
    eprintln!("measured: {transfers} transfers of the new version to {agents} agents");
    drop(fleet);
    cluster.agree().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn version_reaches_agents_in_waves_while_two_leaders_are_killed() {
    stage_while_two_leaders_are_killed(1_000).await;
}

mod measure {
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long run: run it with make bench"]
    async fn version_reaches_5000_agents_in_waves_while_two_leaders_are_killed() {
        super::stage_while_two_leaders_are_killed(5_000).await;
    }
}
