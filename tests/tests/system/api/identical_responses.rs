//! All nodes return the same responses.

use std::time::Duration;

use muster_simulator::Fleet;
use muster_tests::{Api, Cluster, MachineLock, QUICK, Settings, enroll, fleet_config, until};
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
    "/v1/problems",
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
    let _lock = MachineLock::shared().await;
    // Simulated agents are older, so an upgrade has an effect.
    let cluster = Cluster::start(PROGRAM, Settings::new().with("agents.manager_version", "v4.14.9")).await;
    let (_fleet, command) = populate(&cluster).await;
    for path in READS {
        let path = path.replace("{command}", &command.to_string());
        let responses = responses(&cluster, &path).await;
        let texts: Vec<_> = responses.iter().map(|bytes| String::from_utf8_lossy(bytes)).collect();
        assert!(texts.iter().all(|text| *text == texts[0]), "{path}: {texts:#?}");
    }
}
