//! All nodes return the same responses.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, Count, EventLoad, Fleet};
use muster_test_support::load;
use muster_tests::{Api, Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::{Value, json};

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// All responses that depend only on the replicated state. Data about a single node is left out.
const READS: [&str; 32] = [
    "/agents",
    "/agents?select=id,name,group,os.name&sort=-name&limit=3&offset=1",
    "/agents?q=(status=active;id!=000),name~disconnected",
    "/agents/summary",
    "/agents/summary/status",
    "/agents/summary/os",
    "/agents/stats/distinct?fields=status,node_name",
    "/agents/no_group",
    "/agents/outdated",
    "/overview/agents",
    "/groups",
    "/groups/web/agents",
    "/groups/web/configuration",
    "/groups/web/files",
    "/cluster/nodes",
    "/cluster/healthcheck",
    "/cluster/status",
    "/security/users",
    "/security/roles",
    "/security/policies",
    "/security/rules",
    "/security/users/me/policies",
    "/security/config",
    "/agents/upgrade_result",
    "/tasks/status",
    "/v1/agents/001/history",
    "/v1/agents/001/deliveries",
    "/v1/history",
    "/v1/audit",
    "/v1/group-changes",
    "/v1/commands",
    "/v1/commands/{command}?limit=3",
];

/// Creates objects of all kinds while agents are connected. Returns the id of a command, too.
async fn populate(cluster: &Cluster) -> (Fleet, u64) {
    let identities = enroll(cluster, "same", 6).await;
    let fleet = Fleet::launch(fleet_config(cluster, QUICK), identities);
    let api = cluster.any();
    until("all agents are active", DEADLINE, async || {
        let response = api.get("/agents?status=active&select=id").await.map_err(|error| format!("{error:?}"))?;
        let active = response.body["data"]["total_affected_items"].as_u64();
        if active == Some(7) { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    let post = async |path: &str, body: Value| api.post(path, body).await.expect("the node responds").success();
    post("/agents", json!({"name": "never"})).await;
    post("/groups", json!({"group_id": "web"})).await;
    let configuration = api.put_text("/groups/web/configuration", "application/xml", "<agent_config></agent_config>");
    configuration.await.expect("the node responds").success();
    api.put("/agents/001/group/web").await.expect("the node responds").success();
    post("/security/users", json!({"username": "reader", "password": "Reader.of.1.state"})).await;
    post("/security/roles", json!({"name": "readers"})).await;
    let policy = json!({"actions": ["agent:read"], "resources": ["agent:group:web"], "effect": "allow"});
    post("/security/policies", json!({"name": "read-web", "policy": policy})).await;
    post("/security/rules", json!({"name": "readers", "rule": {"FIND": {"name": "reader"}}})).await;
    let response = api.put("/agents/restart").await.expect("the node responds");
    let command = response.command.expect("the response has a command id");
    response.success();
    until("all deliveries have ended", DEADLINE, async || {
        let deliveries = api.deliveries(command).await;
        if deliveries.iter().all(|delivery| delivery.is_final()) { Ok(()) } else { Err(format!("{deliveries:?}")) }
    })
    .await;
    until("an agent has reported its system and gets a task", DEADLINE, async || {
        let response = api.put("/agents/upgrade?agents_list=001").await.map_err(|error| format!("{error:?}"))?;
        if response.body["data"]["total_affected_items"] == 1 { Ok(()) } else { Err(format!("{response:?}")) }
    })
    .await;
    (fleet, command)
}

/// Returns the response bodies of all nodes, as soon as all have the same log index. Keepalives reach the nodes
/// outside the log, so `lastKeepAlive` may differ for a moment.
async fn responses(cluster: &Cluster, path: &str) -> Vec<Vec<u8>> {
    let nodes: Vec<&Api> = (0..cluster.size()).map(|number| cluster.api(number)).collect();
    until("all nodes respond with the same log index", DEADLINE, async || {
        let mut responses = Vec::new();
        for api in &nodes {
            responses.push(api.get(path).await.map_err(|error| format!("{error:?}"))?);
        }
        assert!(responses.iter().all(|response| response.status == 200), "{path}: {responses:?}");
        let indexes: Vec<_> = responses.iter().map(|response| response.index).collect();
        let is_one = indexes[0].is_some() && indexes.iter().all(|index| *index == indexes[0]);
        let texts: Vec<_> = responses.iter().map(|response| String::from_utf8_lossy(&response.bytes)).collect();
        let is_in_transit = texts[0].contains("lastKeepAlive") && texts.iter().any(|text| *text != texts[0]);
        if !is_one || is_in_transit {
            return Err(format!("{path}: {indexes:?}, {texts:#?}"));
        }
        Ok(responses.into_iter().map(|response| response.bytes).collect())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_give_the_same_bytes_at_the_same_index() {
    // Simulated agents are older, so an upgrade has an effect.
    let cluster = Cluster::start(PROGRAM, Settings::new().with("agents.manager_version", "v4.14.9")).await;
    let (_fleet, command) = populate(&cluster).await;
    for path in READS {
        let path = path.replace("{command}", &command.to_string());
        let responses = responses(&cluster, &path).await;
        let texts: Vec<_> = responses.iter().map(|bytes| String::from_utf8_lossy(bytes)).collect();
        assert!(texts.iter().all(|text| *text == texts[0]), "{path}: {texts:#?}");
    }
    let of_state = |bytes: &Vec<u8>| {
        let body: Value = serde_json::from_slice(bytes).expect("JSON");
        let mut problems = body["problems"].as_array().expect("a list").clone();
        problems.retain(|problem| !load::explains(problem["kind"].as_str(), problem["detail"].as_str()));
        problems
    };
    let problems: Vec<_> = responses(&cluster, "/v1/problems").await.iter().map(of_state).collect();
    assert!(!problems[0].is_empty() && problems.iter().all(|list| *list == problems[0]), "{problems:#?}");
}

/// Returns the sum of a count over the history of 30 days.
fn total(history: &Value, count: &str) -> u64 {
    let buckets = history["buckets"].as_array().expect("a list");
    buckets.iter().filter_map(|bucket| bucket["counts"][count].as_u64()).sum()
}

/// Waits until all nodes return the same history, and it meets a condition.
async fn history(cluster: &Cluster, claim: &str, holds: impl Fn(&Value) -> bool) -> Value {
    until(claim, DEADLINE, async || {
        let responses = responses(cluster, "/v1/history?range=30d").await;
        assert!(responses.iter().all(|bytes| *bytes == responses[0]), "the nodes differ");
        let history: Value = serde_json::from_slice(&responses[0]).expect("JSON");
        let last = history["buckets"].as_array().and_then(|buckets| buckets.last());
        if holds(&history) { Ok(history) } else { Err(format!("{last:?} {}", history["marks"])) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_equal_and_survives_a_restart_of_all_nodes() {
    let mut cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let events = Some(EventLoad { every: Duration::from_millis(50), bytes: 100 });
    let config = Arc::new(AgentConfig { events, ..(*fleet_config(&cluster, QUICK)).clone() });
    let fleet = Fleet::launch(config, enroll(&cluster, "history", 4).await);
    history(&cluster, "all agents are active", |history| history["buckets"][359]["counts"]["active"] == 4).await;
    let command = cluster.any().put("/agents/restart").await.expect("the node responds").command;
    history(&cluster, "the restarts are proven", |history| total(history, "restarts") == 4).await;
    let stats = Arc::clone(fleet.stats());
    fleet.stop(DEADLINE).await;
    let sent = stats.get(Count::Events) + stats.get(Count::StartedEvents);
    let before =
        history(&cluster, "the nodes have reported", |history| history["buckets"][359]["counts"]["active"] == 0).await;
    assert!(total(&before, "events") > 0);
    assert_eq!(before["marks"][0]["command"].as_u64(), command, "{}", before["marks"]);

    for number in 0..cluster.size() {
        cluster.node_mut(number).kill().await;
    }
    (0..cluster.size()).for_each(|number| cluster.node_mut(number).start());
    cluster.ready().await;
    let after = history(&cluster, "the failure has a mark", |history| history["marks"][1].is_object()).await;
    // A failure is dated to the node's last sign of life, which may precede the mark of the restart.
    let of_restart = after["marks"].as_array().and_then(|marks| marks.iter().find(|mark| mark["kind"] == "rollout"));
    assert_eq!((total(&after, "restarts"), of_restart), (4, Some(&before["marks"][0])));
    assert!((total(&before, "events")..=sent).contains(&total(&after, "events")), "no event is lost or counted twice");
}
