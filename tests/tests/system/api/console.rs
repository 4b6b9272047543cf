//! The web console in a browser, with real nodes and agents.
//!
//! The test prints the time of the first page, the time per key of a search with its parts, and the memory of the node
//! for ten open pages. The targets are for release builds. This command checks them:
//!
//! ```sh
//! MUSTER_TEST_TARGETS=1 tools/with-rocksdb --from-source cargo test --locked --release --package muster-tests --test system -- \
//!     --nocapture console::
//! ```

mod access;
mod first_agent;
mod journey;

use std::time::Duration;

use muster_simulator::{Fleet, STOP_COLLECTOR_MARK};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};

/// Registered agents, and agents in one request of the import.
const REGISTERED: usize = 50_000;
const IN_ONE_REQUEST: usize = 2_000;

/// Connected agents in the group that is restarted.
const MEMBERS: usize = 5;

const DEADLINE: Duration = Duration::from_secs(60);

/// Registers agents that never connect. Returns the name of one of them.
async fn register(cluster: &Cluster, first: usize) -> String {
    let name = |number: usize| format!("idle-{number:05}");
    let last = first + REGISTERED;
    for start in (first..last).step_by(IN_ONE_REQUEST) {
        let agent = |number: usize| json!({"id": format!("{number:03}"), "name": name(number), "address": "any", "key": format!("{number:064x}")});
        let agents: Vec<Value> = (start..last.min(start + IN_ONE_REQUEST)).map(agent).collect();
        let body = json!({"through": last.to_string(), "agents": agents});
        cluster.api(0).post("/v1/import/agents", body).await.expect("the node responds").success();
    }
    name(first + REGISTERED / 2)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs browser"]
async fn console_workflow_survives_the_failure_of_its_node() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new().with_https_agents()).await;
    let identities = enroll(&cluster, "web", MEMBERS).await;
    let ids: Vec<String> = identities.iter().map(|identity| identity.id.clone()).collect();
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    let api = cluster.api(0);
    api.post("/groups", json!({"group_id": "web"})).await.expect("the node responds").success();
    until("all members are active", DEADLINE, async || {
        let response =
            api.get("/agents?status=active&q=id!=000&select=id").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["total_affected_items"].as_u64();
        if active == Some(MEMBERS as u64) { Ok(()) } else { Err(format!("{active:?}")) }
    })
    .await;
    let assigned = format!("/agents/group?group_id=web&agents_list={}", ids.join(","));
    api.put(&assigned).await.expect("the node responds").success();
    let agent = register(&cluster, MEMBERS + 1).await;

    let variables = [
        ("PID", cluster.node(0).pid().to_string()),
        ("AGENT", agent),
        ("GROUP", "web".to_owned()),
        ("MEMBERS", MEMBERS.to_string()),
    ];
    journey::run(&mut cluster, "journey.ts", &variables).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn console_explains_an_outage_and_recovers() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new()).await;
    enroll(&cluster, "web", MEMBERS).await;
    journey::run(&mut cluster, "outage.ts", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn console_finds_selects_and_maintains_agents() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new()).await;
    let identities = enroll(&cluster, "web", MEMBERS).await;
    let mut config = (*fleet_config(&cluster, QUICK)).clone();
    config.labels = vec![("env".to_owned(), "prod".to_owned())];
    let _fleet = Fleet::launch(config.into(), identities);
    until("all members have reported their labels", DEADLINE, async || {
        let response = cluster.api(0).get("/v1/agents/labels").await.map_err(|error| format!("{error:?}"))?;
        if response.body["labels"][0]["agents"] == MEMBERS { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    journey::run(&mut cluster, "agents.ts", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn all_pages_are_readable_and_fit_a_phone() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new()).await;
    let identities = enroll(&cluster, "web", MEMBERS).await;
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    journey::run(&mut cluster, "tour.ts", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn console_stages_rolls_back_and_restores_a_change() {
    journey::require_tools().await;
    let settings = Settings::new().with_group_files().with("agents.seen_interval", "1s");
    let mut cluster = journey::cluster(settings).await;
    let identities = enroll(&cluster, "web", MEMBERS).await;
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), identities);
    journey::run(&mut cluster, "staging.ts", &[("MEMBERS", MEMBERS.to_string())]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn console_shows_a_failing_canary_before_the_rollback() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new().with_group_files().with("agents.seen_interval", "1s")).await;
    let _fleet = Fleet::launch(fleet_config(&cluster, QUICK), enroll(&cluster, "web", MEMBERS).await);
    let api = cluster.api(0);
    until("all members have their files", DEADLINE, async || {
        let response = api.get("/agents?status=active&group_config_status=synced&q=id!=000&select=id").await;
        let synced = response.map_err(|error| format!("{error:?}"))?.body["data"]["total_affected_items"].clone();
        if synced == MEMBERS { Ok(()) } else { Err(synced.to_string()) }
    })
    .await;
    let file =
        json!({ "path": "agent.conf", "text": format!("<agent_config>\n{STOP_COLLECTOR_MARK}\n</agent_config>\n") });
    let body = json!({ "files": [file], "rollout": { "canary": 1, "soak_seconds": 1, "report_within_seconds": 300 } });
    let staged = api.post("/v1/groups/default/versions", body).await.expect("the node responds").success();
    journey::run(&mut cluster, "failing_canary.ts", &[("COMMAND", staged["command"].to_string())]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn palette_and_cluster_operations_work() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new()).await;
    enroll(&cluster, "web", MEMBERS).await;
    let new = cluster.join();
    let variables = [("NEW_PEER", cluster.node(new).layout().peers.to_string())];
    journey::run(&mut cluster, "operations.ts", &variables).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn console_keeps_staging_on_after_a_rollback() {
    journey::require_tools().await;
    let settings = Settings::new().with_group_files().with("agents.seen_interval", "1s");
    let mut cluster = journey::cluster(settings).await;
    let mut fleets = Vec::new();
    for (name, system) in [
        ("web", "Debian GNU/Linux|debian: 12 (bookworm)"),
        ("dc", "Microsoft Windows 11 Enterprise|windows: 10.0.26100.3194"),
        ("mac", "macOS|darwin: 15.3.1 (Sequoia)"),
    ] {
        let mut config = (*fleet_config(&cluster, QUICK)).clone();
        config.system = system.into();
        fleets.push(Fleet::launch(config.into(), enroll(&cluster, name, 2).await));
    }
    journey::run(&mut cluster, "platforms.ts", &[]).await;
    drop(fleets);
}
