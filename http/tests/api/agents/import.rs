//! Operations under `/v1/import` and `/v1/export`.

use muster_control::{AgentSet, Change, Millis, RemoveAgents};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server};

fn agent(id: &str, name: &str) -> Value {
    json!({"id": id, "name": name, "address": "any", "key": format!("{id:0>64}")})
}

async fn import(server: &Server, body: Value) -> Value {
    let response = server.send_json("POST /v1/import/agents", body).await;
    assert_eq!(response.status, 200, "{response:?}");
    assert!(response.header("muster-index").is_some());
    response.json()
}

#[tokio::test]
async fn imported_agents_keep_their_fields() {
    let server = Server::start().await;
    let expected = json!({
        "id": "007", "name": "web-07", "address": "10.1.2.3/8", "key": "k7", "groups": ["web", "db"],
        "registered_at": 1_700_000_000,
        "past": {"last_keepalive": 1_700_000_100, "status_code": 4, "node_name": "node02"},
        "report": {"version": "Wazuh v4.14.7", "os_platform": "debian", "os_name": "Debian", "ip": "10.1.2.3"},
    });
    let body = json!({"through": "1000", "groups": ["web", "db"], "agents": [expected, agent("009", "new")], "removed": ["8"]});
    let response = import(&server, body.clone()).await;
    assert_eq!(response, json!({"written": true, "added": ["007", "009"], "unchanged": 0, "conflicts": []}));
    let listed = server.send("GET /agents?agents_list=007,009&sort=id").await.items();
    for (field, value) in [
        ("name", json!("web-07")),
        ("registerIP", json!("10.1.2.3/8")),
        ("group", json!(["web", "db"])),
        ("dateAdd", json!("2023-11-14T22:13:20+00:00")),
        ("lastKeepAlive", json!("2023-11-14T22:15:00+00:00")),
        ("status", json!("disconnected")),
        ("status_code", json!(4)),
        ("version", json!("Wazuh v4.14.7")),
        ("ip", json!("10.1.2.3")),
        ("node_name", json!("node02")),
    ] {
        assert_eq!(listed[0][field], value, "{field} in {}", listed[0]);
    }
    assert_eq!(listed[1]["status"], "never_connected");
    let again = import(&server, body).await;
    assert_eq!(again, json!({"written": true, "added": [], "unchanged": 2, "conflicts": []}));
    assert_eq!(server.never_connected("afterwards").await.get(), 1001);
    server.stop().await;
}

#[tokio::test]
async fn import_dry_run_reports_and_changes_nothing() {
    let server = Server::start().await;
    server.never_connected("here").await;
    let body = |more: Value| {
        let mut body = json!({"through": "003", "agents": [agent("001", "other"), agent("003", "new")]});
        body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        body
    };
    let conflict =
        json!([{"id": "001", "reason": "an agent with this id and another name, key or address is registered"}]);
    let dry = import(&server, body(json!({"dry_run": true}))).await;
    assert_eq!(dry, json!({"written": false, "added": ["003"], "unchanged": 0, "conflicts": conflict}));
    let stopped = import(&server, body(json!({}))).await;
    assert_eq!(stopped, json!({"written": false, "added": [], "unchanged": 0, "conflicts": conflict}));
    assert_eq!(server.send("GET /agents?agents_list=003").await.items(), Vec::<Value>::new());
    let skipped = import(&server, body(json!({"skip_conflicts": true}))).await;
    assert_eq!(skipped, json!({"written": true, "added": ["003"], "unchanged": 0, "conflicts": conflict}));
    server.stop().await;
}

#[tokio::test]
async fn invalid_batch_is_refused_without_leaking_keys() {
    let server = Server::start().await;
    for (body, detail) in [
        (json!({"agents": []}), "through"),
        (json!({"through": "001", "agents": [agent("001", "web-01"), agent("x", "web-02")]}), "agents[1]: 'x'"),
        (json!({"through": "001", "nope": 1}), "nope"),
        (
            json!({"through": "001", "agents": [{"id": "001", "name": "ab", "address": "any", "key": "SECRET+"}]}),
            "agents[0]",
        ),
    ] {
        let response = server.send_json("POST /v1/import/agents", body).await;
        assert_eq!(
            (response.status.as_u16(), &response.json()["type"]),
            (400, &json!("/problems/schema")),
            "{response:?}"
        );
        assert!(response.text.contains(detail) && !response.text.contains("SECRET"), "{response:?}");
    }
    assert_eq!(server.send("GET /agents?agents_list=001").await.items(), Vec::<Value>::new());
    let anonymous = ApiResponse::of(server.bare("POST", "/v1/import/agents").json(&json!({"through": "001"}))).await;
    assert_eq!(anonymous.status, 401);
    assert_eq!(ApiResponse::of(server.bare("GET", "/v1/export/client-keys")).await.status, 401);
    server.stop().await;
}

#[tokio::test]
async fn staged_import_commits_atomically_and_idempotently() {
    let server = Server::start().await;
    let part = async |import: &str, number: u32, agents: Value| {
        let batch = json!({"through": "009", "groups": ["web"], "agents": agents});
        let response = server.send_json(&format!("POST /v1/import/agents?import={import}&part={number}"), batch).await;
        assert_eq!(response.json(), json!({"written": false, "added": [], "unchanged": 0, "conflicts": []}));
    };
    let file = async |import: &str, number: u32, text: &'static str| {
        let path = format!("/v1/groups/web/files/a.txt?keep=true&import={import}&part={number}");
        assert_eq!(ApiResponse::of(server.request("PUT", &path).body(text)).await.status, 200);
    };
    let commit = async |import: &str, parts: u32| {
        let path = format!("/v1/imports/{import}?parts={parts}");
        ApiResponse::of(server.request("POST", &path).header("idempotency-key", import)).await
    };
    let agents = async || server.send("GET /agents?agents_list=001,002,003").await.items().len();

    part("one", 0, json!([agent("001", "web-01")])).await;
    file("one", 1, "a rule").await;
    let security = json!({"users": [], "roles": [], "policies": [], "rules": []});
    assert_eq!(server.send_json("POST /v1/import/security?import=one&part=2", security).await.status, 200);
    let early = commit("one", 4).await;
    assert_eq!((early.status.as_u16(), agents().await), (409, 0), "{early:?}");
    part("one", 3, json!([agent("002", "web-02")])).await;
    let committed = commit("one", 4).await;
    assert_eq!(committed.json(), json!({"stopped_by": null, "agents": [], "file": null, "objects": []}));
    assert_eq!(agents().await, 2);
    let again = commit("one", 4).await;
    assert_eq!((again.json(), again.header("muster-index")), (committed.json(), committed.header("muster-index")));

    part("two", 0, json!([agent("003", "web-03")])).await;
    file("two", 1, "another").await;
    let stopped = commit("two", 2).await.json();
    let why = "the group has another file of this name";
    assert_eq!(stopped, json!({"stopped_by": 1, "agents": [], "file": why, "objects": []}));
    part("three", 0, json!([agent("001", "other")])).await;
    let stopped = commit("three", 1).await.json();
    assert_eq!((&stopped["stopped_by"], &stopped["agents"][0]["id"]), (&json!(0), &json!("001")));
    part("four", 0, json!([agent("003", "web-03")])).await;
    assert_eq!(server.send("DELETE /v1/imports/four").await.status, 200);
    assert_eq!((commit("four", 1).await.status.as_u16(), agents().await), (409, 2));
    let alone = server.send_json("POST /v1/import/agents?import=five", json!({"through": "009"})).await;
    assert_eq!(alone.status, 400, "{alone:?}");
    server.stop().await;
}

#[tokio::test]
async fn compared_part_returns_the_dry_run_and_stores_new_agents() {
    let server = Server::start().await;
    import(&server, json!({"through": "002", "agents": [agent("001", "web-01"), agent("002", "web-02")]})).await;
    let agents = json!([agent("001", "web-01"), agent("003", "web-02"), agent("004", "web-04")]);
    let expected = import(&server, json!({"through": "009", "agents": agents, "dry_run": true})).await;
    assert_eq!((&expected["added"], &expected["conflicts"][0]["id"]), (&json!(["004"]), &json!("003")));
    let batch = json!({"through": "009", "agents": agents, "compare": true});
    assert_eq!(server.send_json("POST /v1/import/agents", batch.clone()).await.status, 400);
    for _ in 0..2 {
        let response = server.send_json("POST /v1/import/agents?import=one&part=0", batch.clone()).await;
        assert_eq!(response.json(), expected);
    }
    let listed = async || server.send("GET /agents?agents_list=001,002,003,004").await.items().len();
    assert_eq!((listed().await, server.view().await.control.staged_agents()), (2, 1));
    let committed = server.send("POST /v1/imports/one?parts=1").await.json();
    assert_eq!(committed, json!({"stopped_by": null, "agents": [], "file": null, "objects": []}));
    assert_eq!(listed().await, 3);
    server.stop().await;
}

#[tokio::test]
async fn key_export_has_all_agents_and_reserves_the_last_id() {
    let server = Server::start().await;
    assert_eq!(server.send("GET /v1/export/client-keys").await.text, "");
    let agents = json!([agent("002", "web-02"), agent("1234", "web-1234"), agent("1235", "gone")]);
    import(&server, json!({"through": "1235", "agents": agents})).await;
    let line = |id: &str, name: &str| format!("{id} {name} any {id:0>64}\n");
    let living = line("002", "web-02") + &line("1234", "web-1234");
    let exported = server.send("GET /v1/export/client-keys").await;
    assert_eq!(exported.text, living.clone() + &line("1235", "gone"));
    assert_eq!(exported.header("content-type"), Some("text/plain; charset=utf-8"));
    let gone = AgentSet::Only(vec!["1235".parse().unwrap()]);
    server
        .propose(Change::RemoveAgents(RemoveAgents {
            agents: gone,
            statuses: None,
            older_than: Millis::new(0),
            idle: None,
        }))
        .await;
    let held = format!("1235 !removed-1235 any {:064}\n", 0);
    assert_eq!(server.send("GET /v1/export/client-keys").await.text, living + &held);
    server.stop().await;
}

#[tokio::test]
async fn a_padded_id_is_refused_if_the_agent_may_have_it() {
    let server = Server::start().await;
    let key = "8".repeat(64);
    for (line, body) in [
        ("POST /agents/insert", json!({"id": "00150", "name": "web-04", "key": key})),
        ("POST /v1/import/agents", json!({"through": "150", "agents": [agent("00150", "web-04")]})),
        ("POST /v1/import/agents", json!({"through": "150", "agents": [agent("7", "web-07")]})),
    ] {
        let response = server.send_json(line, body).await;
        assert!(response.status == 400 && response.text.contains("has to enroll again"), "{line}: {response:?}");
    }
    let without_key = server.send_json("POST /agents/insert", json!({"id": "00150", "name": "web-04"})).await;
    assert_eq!(without_key.json()["data"]["id"], "150", "the agent gets its key file from the response");
    server.stop().await;
}

#[tokio::test]
async fn operators_can_give_names_with_a_percent_sign() {
    let server = Server::start().await;
    for (line, name) in [("POST /agents", "a%s"), ("POST /agents/insert", "b%07"), ("PUT /v1/agents/001/name", "a%n")] {
        let response = server.send_json(line, json!({"name": name})).await;
        assert_eq!(response.status, 200, "{line}: {response:?}");
    }
    assert_eq!(server.send("POST /agents/insert/quick?agent_name=c%2541").await.status, 200);
    let keys = server.send("GET /v1/export/client-keys").await.text;
    let names: Vec<&str> = keys.lines().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(names, ["a%s", "b%07", "c%41"], "a renamed agent keeps the name in its own key file");
    server.stop().await;
}
