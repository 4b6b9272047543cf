//! Staged versions of group files, with agents of both protocols.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, Fleet, REJECT_MARK, Transport};
use muster_tests::{Api, Cluster, MachineLock, QUICK, Settings, enroll, fleet_config, https_fleet_config, until};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::PROGRAM;
use crate::agents::group_files::all_synced;

const DEADLINE: Duration = Duration::from_secs(120);

/// Delay before each poll. More polls would take CPU time from the nodes.
const POLL_DELAY: Duration = Duration::from_millis(250);

const OLD: &str = "<agent_config>\n  <!-- old -->\n</agent_config>\n";

fn settings() -> Settings {
    Settings::new().with_group_files().with_https_agents().with("agents.seen_interval", "1s")
}

/// Returns the configurations of agents with TCP, with UDP, and of Wazuh 5.x.
fn kinds(cluster: &Cluster, timings: AgentTimings) -> [Arc<AgentConfig>; 3] {
    let tcp = fleet_config(cluster, timings);
    let udp = Arc::new(AgentConfig { transport: Transport::Udp, ..(*tcp).clone() });
    [tcp, udp, https_fleet_config(cluster, timings)]
}

/// Changes `agent.conf` of a group. Returns the command, if the change has a plan.
async fn configure(api: &Api, group: &str, text: &str, plan: Option<Value>) -> Option<u64> {
    let mut body = json!({ "files": [{ "path": "agent.conf", "text": text }] });
    if let Some(plan) = plan {
        body["rollout"] = plan;
    }
    let response = api.post(&format!("/v1/groups/{group}/versions"), body).await.expect("the node responds");
    response.success()["command"].as_u64()
}

/// Waits until the status of a command meets a condition, and returns it.
async fn until_command(what: &str, api: &Api, command: u64, is_met: impl Fn(&Value) -> bool) -> Value {
    until(what, DEADLINE, async || {
        sleep(POLL_DELAY).await;
        let response = api.get(&format!("/v1/commands/{command}?limit=1")).await;
        let status = response.map_err(|error| format!("{error:?}"))?.body["command"].take();
        if is_met(&status) { Ok(status) } else { Err(status.to_string()) }
    })
    .await
}

/// Returns for each transfer to an agent whether it had the `new` configuration. All others must have the old one.
fn received(agent: &Agent, new: &str) -> Vec<bool> {
    let received = agent.stats().received_files();
    assert!(received.iter().all(|files| files.has_config(OLD) || files.has_config(new)), "{received:?}");
    received.iter().map(|files| files.has_config(new)).collect()
}

/// Stages a configuration that the canary rejects, and waits until it has the old one again.
async fn expect_rollback(api: &Api, group: &str, canary: &Agent, bad: &str) {
    let plan = json!({ "canary": 1, "soak_seconds": 60 });
    let command = configure(api, group, bad, Some(plan)).await.expect("the change is staged");
    let ended = until_command("the rollout ends", api, command, |status| status["finished"] == true).await;
    assert_eq!(ended["outcome"], "rolled_back", "{group}: {ended}");
    let stages: Vec<String> = api.deliveries(command).await.into_iter().map(|delivery| delivery.stage).collect();
    assert_eq!(stages, ["failed", "cancelled", "cancelled"], "{group}");
    until("the canary has the old files again", DEADLINE, async || {
        let received = received(canary, bad);
        if received == [false, true, false] { Ok(()) } else { Err(format!("{group}: {received:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_version_stops_at_the_canary_and_is_rolled_back() {
    const GROUPS: [&str; 3] = ["tcp", "udp", "https"];
    let _lock = MachineLock::shared().await;
    let cluster = Cluster::start(PROGRAM, settings()).await;
    cluster.at_newest_level().await;
    let (api, mut fleets) = (cluster.any(), Vec::new());
    let timings = AgentTimings { notify: Duration::from_secs(1), ..QUICK };
    for (group, config) in GROUPS.into_iter().zip(kinds(&cluster, timings)) {
        api.post("/groups", json!({ "group_id": group })).await.expect("the node responds").success();
        configure(api, group, OLD, None).await;
        let identities = enroll(&cluster, group, 3).await;
        let ids: Vec<&str> = identities.iter().map(|identity| identity.id.as_str()).collect();
        let path = format!("/agents/group?group_id={group}&agents_list={}&force_single_group=true", ids.join(","));
        api.put(&path).await.expect("the node responds").success();
        fleets.push(Fleet::launch(config, identities));
    }
    all_synced(&cluster).await;

    let bad = &format!("<agent_config>\n  {REJECT_MARK}\n</agent_config>\n");
    join_all(
        GROUPS.into_iter().zip(&fleets).map(|(group, fleet)| expect_rollback(api, group, &fleet.agents()[0], bad)),
    )
    .await;
    all_synced(&cluster).await;
    for other in fleets.iter().flat_map(|fleet| &fleet.agents()[1..]) {
        assert_eq!((received(other, bad), other.stats().get(Count::Pushes)), (vec![false], 1));
    }
    cluster.agree().await;
}

mod slow {
    use std::collections::HashMap;
    use std::fs;
    use std::time::Instant;

    use muster_api::ApiTimestamp;
    use muster_control::Timestamp;
    use muster_simulator::Member;
    use muster_tests::{Delivery, Nodes, report_duration};

    use super::*;
    use crate::manager::import::{expect_exit, muster};

    const AGENTS: usize = 5_000;
    const MAX_IN_FLIGHT: u64 = 1_700;

    const NEW: &str = "<agent_config>\n  <!-- new -->\n</agent_config>\n";

    const NOTIFY: Duration = Duration::from_secs(10);

    /// Largest difference between the clock of the cluster and that of the agents. A wave takes longer than `NOTIFY`.
    const CLOCK_ERROR: Duration = Duration::from_millis(100);

    /// Imports and starts the agents. Of ten agents, one uses UDP, and one has Wazuh 5.x: each of its requests needs a
    /// TLS handshake.
    async fn launch(cluster: &Cluster) -> Fleet {
        let lines: Vec<String> = (1..=AGENTS).map(|id| format!("{id:03} agent-{id} any {id:064x}")).collect();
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
                delay: NOTIFY.mul_f64(index as f64 / AGENTS as f64),
                seed: index as u64,
                ..Member::new(config.clone(), line.parse().expect("the line is valid"), index % cluster.size())
            }
        }))
    }

    async fn until_synced(api: &Api) {
        until("all agents are synced", DEADLINE, async || {
            sleep(POLL_DELAY * 4).await;
            let response = api.get("/agents/summary/status").await.map_err(|error| format!("{error:?}"))?;
            let counts = &response.body["data"];
            let is_all = counts["connection"]["active"] == AGENTS && counts["configuration"]["synced"] == AGENTS;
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

    #[tokio::test(flavor = "multi_thread")]
    async fn version_reaches_5000_agents_in_waves_while_two_leaders_are_killed() {
        let _lock = MachineLock::exclusive().await;
        let settings = settings().with_late_elections().with("agents.pushes_per_second", 1_000_i64);
        let mut cluster = Cluster::start(PROGRAM, settings.with("agents.pushes_at_once", 1_000_i64)).await;
        cluster.at_newest_level().await;
        configure(cluster.any(), "default", OLD, None).await;
        let fleet = launch(&cluster).await;
        until_synced(cluster.any()).await;

        let plan = json!({ "canary": 10, "max_in_flight": MAX_IN_FLIGHT, "stop_after_failures": 1, "soak_seconds": 1 });
        let began = Instant::now();
        let command = configure(cluster.any(), "default", NEW, Some(plan)).await.expect("the change is staged");
        let count = |status: &Value, stage: &str| status["stages"][stage].as_u64().unwrap_or_default();
        // The first kill hits the pushes of the first wave.
        for confirmed in [10, 1_000] {
            let is_due = |status: &Value| count(status, "confirmed") >= confirmed || status["finished"] == true;
            let status = until_command("agents confirm", cluster.any(), command, is_due).await;
            assert!(count(&status, "held") > MAX_IN_FLIGHT / 2, "the run proves nothing: {status}");
            let killed = cluster.kill_leader().await;
            cluster.node_mut(killed).start();
            cluster.ready().await;
        }
        let ended =
            until_command("the rollout ends", cluster.any(), command, |status| status["finished"] == true).await;
        report_duration("staged version for 5,000 agents, with two leader kills", began.elapsed());
        assert_eq!(count(&ended, "confirmed"), AGENTS as u64, "{ended}");
        until_synced(cluster.any()).await;

        let deliveries = cluster.any().deliveries(command).await;
        let by_agent: HashMap<&str, &Delivery> = deliveries.iter().map(|one| (one.agent.as_str(), one)).collect();
        let transfers: usize = fleet.agents().iter().map(|agent| check(agent, by_agent[&*agent.identity().id])).sum();
        eprintln!("measured: {transfers} transfers of the new version to {AGENTS} agents");
        drop(fleet);
        cluster.agree().await;
    }
}
