//! Staged versions of group files, with agents of both protocols.

mod daemons;
mod failovers;
mod latecomers;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_simulator::{Agent, AgentConfig, AgentTimings, Count, Fleet, REJECT_MARK, Transport};
use muster_tests::{Api, Cluster, QUICK, Settings, enroll, fleet_config, https_fleet_config, until};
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
#[ignore = "slow"]
async fn rejected_version_stops_at_the_canary_and_is_rolled_back() {
    const GROUPS: [&str; 3] = ["tcp", "udp", "https"];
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
