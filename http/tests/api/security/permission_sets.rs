//! The permission sets of Wazuh's API integration tests, and their effect. The agents and policies are those that these
//! tests assume, so that the results can be compared. Each subject has one set for the white mode and one for the black
//! mode. The sets for users, roles, policies and rules are in `wazuh_fixture.rs`.

use muster_control::AgentId;
use serde_json::{Value, json};

use crate::security::permissions::{PolicySpec, assert_denied};
use crate::support::server::{ApiResponse, Server, agent_info};

/// Groups of agents 001 to 010, in addition to `default`.
const GROUPS: [&[&str]; 10] = [
    &["group1"],
    &["group2"],
    &["group3"],
    &[],
    &["group1", "group2"],
    &["group2", "group3"],
    &["group1", "group3"],
    &["group1", "group2", "group3"],
    &["group1"],
    &["group2"],
];

const EVEN: [&str; 6] =
    ["agent:id:002", "agent:id:004", "agent:id:006", "agent:id:008", "agent:id:010", "agent:id:012"];
const ODD: [&str; 6] = ["agent:id:001", "agent:id:003", "agent:id:005", "agent:id:007", "agent:id:009", "agent:id:011"];
const RESPONDERS: &[&str] =
    &["agent:id:001", "agent:id:003", "agent:id:004", "agent:id:007", "agent:id:009", "agent:id:011"];
const NOTHING: &[&str] = &["*:*:*"];

/// Creates the 12 agents of Wazuh's tests. Agents up to 008 are active, those with odd ids on `node02`. Agents 009 and
/// 010 are disconnected, and the others have never connected.
async fn populate(server: &Server) {
    let agent = |number: usize| {
        let groups = GROUPS.get(number - 1).map_or(vec![], |groups| [&["default"][..], *groups].concat());
        let day = if matches!(number, 9 | 10) { number as u64 } else { 1 };
        json!({
            "id": format!("{number:03}"), "name": format!("wazuh-agent{number}"), "address": "any",
            "key": format!("{number:064}"), "groups": groups, "registered_at": 1_625_000_000 + day * 86_400,
            "past": if groups.is_empty() { Value::Null } else { json!({"status_code": 4}) },
        })
    };
    let agents: Vec<Value> = (1..=12).map(agent).collect();
    let import = json!({"through": "012", "groups": ["group1", "group2", "group3"], "agents": agents});
    let imported = server.send_json("POST /v1/import/agents", import).await.json();
    assert_eq!(imported["added"].as_array().map(Vec::len), Some(12), "{imported}");
    for number in 1..=8 {
        let agent = AgentId::new(number);
        let epoch = server.open(agent, 1 + u64::from(number % 2), true).await;
        server
            .send_agent_info(agent, epoch, agent_info(if number < 5 { "Wazuh v4.14.9" } else { "Wazuh v3.13.2" }))
            .await;
    }
}

/// Sends requests as a user with some of these permissions.
struct Caller<'a>(&'a Server, String);

impl<'a> Caller<'a> {
    async fn with(server: &'a Server, name: &str, statements: &[PolicySpec<'_>]) -> Self {
        Self(server, server.user_with(name, statements).await)
    }

    async fn get(&self, path: &str) -> Value {
        let response = self.0.send_as(&self.1, &format!("GET {path}")).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{path}: {response:?}");
        response.json()["data"].clone()
    }

    /// Checks several requests. Each row contains the request, the expected items, and the expected failures with their
    /// codes.
    async fn assert_results(&self, rows: &[(&str, &str, &str)]) {
        for (line, done, failed) in rows {
            assert_items(&self.0.send_as(&self.1, line).await, line, (done, failed));
        }
    }

    async fn is_denied(&self, lines: &[&str]) {
        for line in lines {
            assert_denied(&self.0.send_as(&self.1, line).await, line);
        }
    }

    async fn may_create_nothing(&self) {
        for (line, body) in [("POST /agents", json!({"name": "new"})), ("POST /groups", json!({"group_id": "new"}))] {
            assert_denied(&self.0.send_json_as(&self.1, line, body).await, line);
        }
    }

    /// Runs an active response on the listed agents, or on all.
    async fn respond(&self, list: &str) -> ApiResponse {
        self.0.send_json_as(&self.1, &format!("PUT /active-response{list}"), json!({"command": "!firewall-drop"})).await
    }

    async fn configure(&self, group: &str) -> u16 {
        let request = self.0.bare("PUT", &format!("/groups/{group}/configuration")).bearer_auth(&self.1);
        let request = request.header("content-type", "application/xml").body("<agent_config></agent_config>");
        ApiResponse::of(request).await.status.as_u16()
    }
}

#[track_caller]
fn assert_items(response: &ApiResponse, line: &str, (done, failed): (&str, &str)) {
    assert_eq!(response.status, 200, "{line}: {response:?}");
    let name = |item: &Value| {
        let names = [item, &item["id"], &item["name"], &item["agent"], &item["info"]["name"]];
        names.into_iter().find_map(Value::as_str).unwrap_or_else(|| panic!("{line}: {item}")).to_owned()
    };
    let names: Vec<String> = response.items().iter().map(name).collect();
    let failures: Vec<String> =
        response.failed().iter().map(|(code, ids)| format!("{code}: {}", ids.join(" "))).collect();
    assert_eq!((&*names.join(" "), &*failures.join(", ")), (done, failed), "{line}");
}

async fn in_black_mode(server: &Server) {
    let black = server.send_json("PUT /security/config", json!({"rbac_mode": "black"})).await;
    assert_eq!(black.status, 200, "{black:?}");
}

#[tokio::test]
async fn wazuh_white_set_for_agents_is_enforced() {
    let readable = [&["agent:id:000"][..], &EVEN].concat();
    let modifiable =
        ["000", "001", "002", "003", "005", "006", "007", "008", "011", "999"].map(|id| format!("agent:id:{id}"));
    let modifiable: Vec<&str> = modifiable.iter().map(String::as_str).collect();
    let statements: &[PolicySpec<'_>] = &[
        ("allow", &["agent:read"], &readable),
        ("allow", &["agent:delete"], &ODD),
        ("allow", &["agent:reconnect", "agent:restart"], &["agent:id:*"]),
        ("deny", &["agent:reconnect", "agent:restart"], &["agent:group:group2"]),
        ("allow", &["agent:modify_group"], &modifiable),
        ("deny", &["agent:create"], NOTHING),
        ("allow", &["agent:uninstall"], NOTHING),
        ("allow", &["agent:upgrade"], &["agent:id:005", "agent:id:006", "agent:id:007", "agent:id:008"]),
        ("allow", &["group:read", "group:update_config", "group:modify_assignments"], &["group:id:*"]),
        ("allow", &["group:delete"], &["group:id:default", "group:id:group1", "group:id:group3", "group:id:pepito"]),
        ("deny", &["group:modify_assignments"], &["group:id:group1"]),
        ("deny", &["group:create"], NOTHING),
        ("deny", &["group:update_config"], &["group:id:group1"]),
        ("deny", &["group:read"], &["group:id:group3"]),
    ];
    let server = Server::with_permissions_of_wazuh().await;
    populate(&server).await;
    let asking = Caller::with(&server, "testing", statements).await;
    asking
        .assert_results(&[
            ("GET /agents", "000 002 004 006 008 010 012", ""),
            ("GET /agents?agents_list=001,002", "002", "4000: 001"),
            ("GET /agents/002/key", "002", ""),
            ("GET /groups", "default group1 group2", ""),
            ("GET /groups/group1/agents", "008", ""),
            ("PUT /agents/restart", "001 003 004 007", ""),
            ("PUT /agents/reconnect?agents_list=001,002,009", "001", "1707: 009, 4000: 002"),
            ("PUT /agents/group/default/restart", "004", "4000: 002 006 008 010"),
            ("PUT /agents/upgrade?agents_list=001,005", "005", "4000: 001"),
        ])
        .await;
    asking
        .is_denied(&[
            "GET /agents?agents_list=001",
            "GET /agents/001/key",
            "GET /groups/group3/agents",
            "PUT /agents/002/restart",
            "PUT /agents/group/group1/restart",
            "PUT /agents/group/group3/restart",
            "PUT /agents/node/node01/restart",
            "PUT /agents/001/group/group1",
            "PUT /agents/004/group/group2",
            "DELETE /agents/001/group/group1",
        ])
        .await;
    asking.may_create_nothing().await;
    let uninstall = server.send_as(&asking.1, "GET /agents/uninstall").await;
    assert_eq!(uninstall.status, 200, "{uninstall:?}");
    assert_eq!((asking.configure("group1").await, asking.configure("group2").await), (403, 200));
    asking
        .assert_results(&[
            ("PUT /agents/group?group_id=group2&agents_list=007&force_single_group=true", "", "1752: 007"),
            ("PUT /agents/group?group_id=group2&agents_list=001,004,999", "001", "1701: 999, 4000: 004"),
            ("DELETE /agents/group?group_id=group2&agents_list=all", "001 002 005 006 008", ""),
            ("DELETE /groups?groups_list=pepito,group2", "", "1710: pepito, 4000: group2"),
            ("DELETE /groups?groups_list=all", "group1 group3", ""),
            ("DELETE /agents?agents_list=001,002&status=all&older_than=0s", "001", "4000: 002"),
            ("DELETE /agents?agents_list=all&status=all&older_than=0s", "003 005 007 009 011", ""),
        ])
        .await;
    server.stop().await;
}

#[tokio::test]
async fn wazuh_black_set_for_agents_is_enforced() {
    let removable = [&["agent:id:000"][..], &EVEN].concat();
    let on_agents =
        ["agent:read", "agent:delete", "agent:reconnect", "agent:restart", "agent:upgrade", "agent:modify_group"];
    let groups = ["group:id:default", "group:id:group1", "group:id:group2", "group:id:group3", "group:id:pepito"];
    let statements: &[PolicySpec<'_>] = &[
        ("deny", &on_agents, &["agent:id:*"]),
        ("allow", &["agent:read"], &ODD),
        ("allow", &["agent:delete"], &removable),
        ("allow", &["agent:reconnect", "agent:restart"], &["agent:group:group2", "agent:group:group3"]),
        ("allow", &["agent:modify_group"], &["agent:id:004", "agent:id:005", "agent:id:009", "agent:id:010"]),
        ("deny", &["agent:create", "agent:uninstall"], NOTHING),
        ("deny", &["group:read", "group:update_config", "group:modify_assignments"], &["group:id:*"]),
        ("deny", &["group:delete"], &groups),
        ("allow", &["group:modify_assignments"], &["group:id:group1"]),
        ("deny", &["group:create"], NOTHING),
        ("allow", &["group:update_config"], &["group:id:group1"]),
        ("allow", &["group:read"], &["group:id:group2", "group:id:group3"]),
    ];
    let server = Server::with_permissions_of_wazuh().await;
    populate(&server).await;
    in_black_mode(&server).await;
    let asking = Caller::with(&server, "testing", statements).await;
    asking
        .assert_results(&[
            ("GET /agents", "001 003 005 007 009 011", ""),
            ("GET /agents?agents_list=000,001", "001", "4000: 000"),
            ("GET /groups", "group2 group3", ""),
            ("GET /groups/group3/agents", "003 007", ""),
            ("PUT /agents/restart", "002 003 005 006 007 008", ""),
            ("PUT /agents/reconnect?agents_list=001,002,010", "002", "1707: 010, 4000: 001"),
            ("PUT /agents/group/group2/restart", "005", ""),
            ("PUT /agents/node/node02/restart", "003 005 007", "4000: 001"),
            ("PUT /agents/upgrade?agents_list=all", "", ""),
        ])
        .await;
    asking
        .is_denied(&[
            "GET /agents?agents_list=002",
            "GET /groups/group1/agents",
            "GET /agents/uninstall",
            "PUT /agents/001/restart",
            "PUT /agents/group/default/restart",
            "PUT /agents/upgrade?agents_list=005",
            "PUT /agents/001/group/group1",
            "PUT /agents/004/group/group2",
            "DELETE /groups?groups_list=group1",
        ])
        .await;
    asking.may_create_nothing().await;
    assert_eq!((asking.configure("group1").await, asking.configure("group2").await), (200, 403));
    asking
        .assert_results(&[
            ("PUT /agents/group?group_id=group1&agents_list=001,004", "004", "4000: 001"),
            ("DELETE /groups?groups_list=all", "", ""),
            ("DELETE /agents?agents_list=000,001,002&status=all&older_than=0s", "002", "1703: 000, 4000: 001"),
            ("DELETE /agents?agents_list=all&status=all&older_than=0s", "004 006 008 010 012", ""),
        ])
        .await;
    server.stop().await;
}

#[tokio::test]
async fn other_wazuh_white_sets_are_enforced() {
    let server = Server::with_permissions_of_wazuh().await;
    populate(&server).await;
    let asking = Caller::with(&server, "responding", &[("allow", &["active-response:command"], RESPONDERS)]).await;
    assert_items(&asking.respond("").await, "all", ("001 003 004 007", "1707: 009 011"));
    assert_items(&asking.respond("?agents_list=001,002").await, "two", ("001", "4000: 002"));
    assert_denied(&asking.respond("?agents_list=002").await, "one");

    let nodes: &[&str] = &["node:id:node01", "node:id:node03"];
    let statements: &[PolicySpec<'_>] = &[
        ("allow", &["cluster:read"], nodes),
        ("allow", &["cluster:restart"], &["node:id:node03"]),
        ("allow", &["cluster:status"], NOTHING),
        ("allow", &["cluster:update_config", "cluster:read_api_config"], nodes),
    ];
    let asking = Caller::with(&server, "clustering", statements).await;
    asking
        .assert_results(&[
            ("GET /cluster/nodes", "node01", ""),
            ("GET /cluster/nodes?nodes_list=node01,node02,node03", "node01", "1730: node03, 4000: node02"),
            ("GET /cluster/healthcheck", "node01", ""),
            ("GET /cluster/ruleset/synchronization", "node01", ""),
        ])
        .await;
    assert_eq!(asking.get("/cluster/status").await["running"], "yes");
    let of_other =
        ["GET /cluster/node02/info", "GET /cluster/api/config?nodes_list=node02", "PUT /agents/node/node02/restart"];
    asking.is_denied(&of_other).await;

    // In a cluster, `/manager` represents one of its nodes.
    let statements: &[PolicySpec<'_>] = &[("allow", &["manager:update_config", "manager:read_api_config"], NOTHING)];
    let asking = Caller::with(&server, "managing", statements).await;
    asking.is_denied(&["GET /manager/api/config", "GET /manager/info", "GET /cluster/status"]).await;

    let statements: &[PolicySpec<'_>] =
        &[("allow", &["agent:read"], &["agent:id:000"]), ("allow", &["agent:read"], &EVEN)];
    let overview = Caller::with(&server, "overlooking", statements).await.get("/overview/agents").await;
    let counts = json!({"active": 4, "disconnected": 1, "never_connected": 1, "pending": 0, "total": 6});
    assert_eq!((&overview["agent_status"]["connection"], &overview["groups"]), (&counts, &json!([])));
    assert_eq!(overview["last_registered_agent"][0]["id"], "010");

    let statements: &[PolicySpec<'_>] = &[("allow", &["agent:upgrade", "task:status"], &["agent:id:005", "*:*:*"])];
    let asking = Caller::with(&server, "upgrading", statements).await;
    asking.assert_results(&[("PUT /agents/upgrade?agents_list=005,006", "005", "4000: 006")]).await;
    assert_eq!(asking.get("/tasks/status").await["affected_items"][0]["agent_id"], "005");
    server.stop().await;
}

#[tokio::test]
async fn other_wazuh_black_sets_are_enforced() {
    let server = Server::with_permissions_of_wazuh().await;
    populate(&server).await;
    in_black_mode(&server).await;
    let asking = Caller::with(&server, "responding", &[("deny", &["active-response:command"], RESPONDERS)]).await;
    assert_items(&asking.respond("").await, "all", ("002 005 006 008", "1707: 010 012"));
    assert_items(&asking.respond("?agents_list=001,002").await, "two", ("002", "4000: 001"));

    let nodes: &[&str] = &["node:id:node01", "node:id:node03"];
    let statements: &[PolicySpec<'_>] = &[
        ("deny", &["cluster:read"], nodes),
        ("deny", &["cluster:restart"], &["node:id:node02"]),
        ("deny", &["cluster:status"], NOTHING),
        ("deny", &["cluster:update_config", "cluster:read_api_config"], nodes),
    ];
    let asking = Caller::with(&server, "clustering", statements).await;
    asking
        .assert_results(&[
            ("GET /cluster/nodes", "node02", ""),
            ("GET /cluster/nodes?nodes_list=node01,node02,node04", "node02", "1730: node04, 4000: node01"),
            ("PUT /agents/node/node02/restart", "001 003 005 007", ""),
        ])
        .await;
    let denied = ["GET /cluster/status", "GET /cluster/node01/info", "GET /cluster/api/config?nodes_list=node01"];
    asking.is_denied(&denied).await;

    let statements: &[PolicySpec<'_>] = &[("deny", &["manager:update_config", "manager:read_api_config"], NOTHING)];
    let asking = Caller::with(&server, "managing", statements).await;
    // A single Wazuh manager enforces this denial, and a Wazuh cluster ignores it.
    asking.is_denied(&["GET /manager/api/config"]).await;

    let statements: &[PolicySpec<'_>] = &[("deny", &["agent:read"], &["agent:id:*"]), ("allow", &["agent:read"], &ODD)];
    let overview = Caller::with(&server, "overlooking", statements).await.get("/overview/agents").await;
    let counts = json!({"active": 4, "disconnected": 1, "never_connected": 1, "pending": 0, "total": 6});
    assert_eq!(overview["agent_status"]["connection"], counts);
    assert_eq!(overview["groups"].as_array().map(Vec::len), Some(4));
    assert_eq!(overview["last_registered_agent"][0]["id"], "009");

    let statements: &[PolicySpec<'_>] =
        &[("allow", &["agent:upgrade"], &["agent:id:001"]), ("deny", &["task:status"], NOTHING)];
    let asking = Caller::with(&server, "upgrading", statements).await;
    asking.assert_results(&[("PUT /agents/upgrade?agents_list=005,006", "005 006", "")]).await;
    asking.is_denied(&["GET /tasks/status"]).await;
    server.stop().await;
}
