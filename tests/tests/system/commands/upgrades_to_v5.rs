//! Upgrades of agents from Wazuh 4.14 to 5.0 while a node dies (`docs/internals/agent-protocol-5.md`, section 7).

use std::time::Duration;

use muster_simulator::{Count, Fleet};
use muster_tests::{Api, Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(120);

/// File name of the package. Simulated agents ignore its content.
const PACKAGE: &str = "wazuh_agent_v5.0.0_linux_x86_64.deb.wpk";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn upgrade_to_v5_keeps_id_key_and_groups_if_a_node_fails() {
    migrate(50).await;
}

async fn migrate(count: usize) {
    let packages = tempfile::tempdir().expect("the temporary directory can be created");
    std::fs::write(packages.path().join(PACKAGE), vec![7; 64 << 10]).expect("the file can be written");
    let directory = packages.path().to_str().expect("the path is UTF-8");
    let settings = Settings::new().with_production_timings().with_https_agents().with("upgrades.directory", directory);
    let mut cluster = Cluster::start(PROGRAM, settings).await;
    let fleet = Fleet::launch(fleet_config(&cluster, QUICK), enroll(&cluster, "veteran", count).await);
    agents(cluster.any(), "all agents have reported their system", |agents| {
        agents.iter().all(|agent| agent["status"] == "active" && agent["os"]["platform"] == "debian")
    })
    .await;
    cluster.any().post("/groups", json!({ "group_id": "web" })).await.expect("the node responds").success();
    let assigned = cluster.any().put("/agents/group?group_id=web").await.expect("the node responds").items();
    assert_eq!(assigned.len(), count);
    let before = agents(cluster.any(), "the agents are in both groups", |agents| {
        agents.iter().all(|agent| agent["group"] == json!(["default", "web"]))
    })
    .await;

    // The version is newer than that of the manager, so the upgrade needs `force`.
    let body = json!({
        "kind": "upgrade", "selector": {"all": true}, "max_in_flight": count / 10, "offline": "wait",
        "upgrade": {"version": "v5.0.0", "force": true},
    });
    // Each node reports its port for these agents some seconds after its start.
    until("all agents can move", DEADLINE, async || {
        let response = cluster.any().post("/v1/commands?dry_run=true", body.clone()).await;
        let expected = response.map_err(|error| format!("{error:?}"))?.body;
        if expected["targets"] == count { Ok(()) } else { Err(expected.to_string()) }
    })
    .await;
    let issued = cluster.any().post("/v1/commands", body).await.expect("the node responds").success();
    assert_eq!(issued["targets"], count);
    let upgraded = |least: usize| fleet.stats().until(move |stats| stats.get(Count::Upgrades) >= least as u64);
    timeout(DEADLINE, upgraded(count / 10)).await.expect("the first agents are upgraded");
    let dead = cluster.kill_leader().await;
    let done = fleet.stats().get(Count::Upgrades);
    assert!(done < count as u64, "the upgrades ended before the node was killed, so the run proves nothing");
    cluster.node_mut(dead).start();
    cluster.ready().await;

    // If a node dies between the send permit and the command to install, its agent keeps the earlier version for now.
    let least = count - count / 10;
    timeout(DEADLINE, upgraded(least)).await.expect("the other agents are upgraded");
    let after = agents(cluster.any(), "all agents are active, and almost all have the new version", |agents| {
        let is_upgraded = |agent: &&Value| agent["version"] == "Wazuh v5.0.0";
        agents.iter().all(|agent| agent["status"] == "active") && agents.iter().filter(is_upgraded).count() >= least
    })
    .await;
    // The agents have no way to get another key, so each of them still uses its own.
    let kept = |agents: &[Value]| -> Vec<[Value; 3]> {
        agents.iter().map(|agent| ["id", "name", "group"].map(|field| agent[field].clone())).collect()
    };
    assert_eq!(kept(&after), kept(&before));
    // The last upgrades may still be in progress.
    timeout(DEADLINE, fleet.all_online()).await.expect("all agents are connected");
    cluster.agree().await;
}

/// Waits until a node lists the agents like this. Returns them in the order of their ids.
async fn agents(api: &Api, what: &str, is_reached: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    until(what, DEADLINE, async || {
        let agents = api.all("/agents?q=id!=000&select=id,name,status,version,group,os.platform&sort=id").await;
        if is_reached(&agents) { Ok(agents) } else { Err(format!("{agents:?}")) }
    })
    .await
}

mod measure {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long run: run it with make bench"]
    async fn thousand_upgrades_to_v5_survive_a_node_failure() {
        migrate(1_000).await;
    }
}
