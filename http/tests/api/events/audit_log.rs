//! Logins, reads of keys, typed fields, shares and the hash chain of the audit log.

use std::net::Ipv4Addr;

use muster_api::audit::AuditRecord;
use muster_control::AuditHash;
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, USER, client_at, config, eventually};

async fn records(server: &Server, query: &str) -> Vec<Value> {
    let response = server.send(&format!("GET /v1/audit?{query}")).await;
    assert_eq!(response.status, 200, "{response:?}");
    let records = response.json()["deeds"].as_array().unwrap().clone();
    for record in &records {
        let typed: AuditRecord = serde_json::from_value(record.clone()).unwrap();
        assert_eq!(&json!(typed), record, "the type of the API has the fields that the state machine writes");
    }
    records
}

/// Creates a user without roles, and returns its token.
async fn idle_user(server: &Server) -> String {
    server.send_json("POST /security/users", json!({"username": "idle", "password": USER.1})).await;
    server.log_in("idle").await
}

#[tokio::test]
async fn a_user_without_roles_fills_neither_log() {
    let server = Server::start().await;
    server.group("web").await;
    let token = idle_user(&server).await;
    let (before, index) = (records(&server, "user=wazuh").await, server.view().await.index.get());
    let remove = async || ApiResponse::of(server.bare("DELETE", "/groups?groups_list=all").bearer_auth(&token)).await;
    let first = remove().await;
    for _ in 0..300 {
        let again = remove().await;
        assert_eq!((again.status, &again.text), (first.status, &first.text));
    }
    assert!(server.view().await.index.get() < index + 60, "most requests have no entry");
    assert_eq!(records(&server, "user=wazuh").await, before);
    let own = records(&server, "user=idle&action=remove_groups").await;
    assert!((20..60).contains(&own.len()), "{}", own.len());
    assert!(own.iter().all(|record| record["result"] == "unchanged" && record["refused"].is_string()), "{own:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_denied_upload_and_a_logout_are_recorded() {
    let server = Server::start().await;
    let token = idle_user(&server).await;
    let upload = server.bare("PUT", "/v1/groups/default/files/a.txt").bearer_auth(&token).body("a".repeat(8_000));
    assert_eq!(ApiResponse::of(upload).await.status, 403);
    assert_eq!(ApiResponse::of(server.bare("DELETE", "/v1/token").bearer_auth(&token)).await.status, 200);
    assert_eq!(records(&server, "user=idle&action=logout&result=done").await.len(), 1);
    let denied = "user=idle&result=refused&address=127.0.0.1&object=file%20default/a.txt";
    eventually("the upload has a record", async || records(&server, denied).await.len() == 1).await;
    server.stop().await;
}

#[tokio::test]
async fn logins_are_recorded_with_their_address() {
    let server = Server::start().await;
    let client = client_at(Ipv4Addr::new(127, 0, 0, 7));
    let log_in = async |user: &str, password: &str| {
        ApiResponse::of(client.post(server.url("/security/user/authenticate")).basic_auth(user, Some(password)))
            .await
            .status
    };
    for _ in 0..3 {
        assert_eq!(log_in("other", USER.1).await, 200);
        assert_eq!([log_in("other", "wrong").await, log_in("Typed.Password.1", "").await], [401, 401]);
    }
    let failed = async || records(&server, "action=login&result=refused&address=127.0.0.7").await;
    eventually("the failed logins have records", async || failed().await.len() == 2).await;
    let users: Vec<Value> = failed().await.iter().map(|record| record["user"].clone()).collect();
    assert_eq!(users, ["audit@unknown", "other"], "repeated ones are counted, and unknown names are not stored");
    let done = records(&server, "action=login&result=done&user=other").await;
    assert!(done.len() == 1 && done[0]["address"] == "127.0.0.7", "{done:?}");
    // Status 400 confirms the password.
    let probe = client.post(server.url("/security/user/authenticate?unknown=1")).basic_auth("other", Some(USER.1));
    assert_eq!(ApiResponse::of(probe).await.status, 400);
    eventually("the probe has a record", async || failed().await.len() == 3).await;
    server.stop().await;
}

#[tokio::test]
async fn a_stopping_node_records_its_counts() {
    let server = Server::start().await;
    let other = server.start_other(config()).await;
    let url = format!("https://{}/security/user/authenticate", other.addresses().next().unwrap());
    for _ in 0..4 {
        assert_eq!(
            ApiResponse::of(crate::support::server::client().post(&url).basic_auth("other", Some(USER.1))).await.status,
            200
        );
    }
    other.stop(std::time::Duration::ZERO).await;
    let counts =
        async || records(&server, "user=other").await.iter().map(|record| record["count"].clone()).collect::<Vec<_>>();
    eventually("the count is committed", async || counts().await == [3, 1]).await;
    server.stop().await;
}

#[tokio::test]
async fn keys_snapshots_and_members_are_recorded() {
    let server = Server::alone(config()).await;
    server.never_connected("db-01").await;
    let token = idle_user(&server).await;
    for (line, action, result) in [
        ("GET /agents/001/key", "read_key", "done"),
        ("GET /v1/export/client-keys", "export_keys", "done"),
        ("GET /v1/cluster/snapshot", "save_snapshot", "done"),
        ("DELETE /v1/cluster/members/9", "remove_node", "done"),
        ("PUT /v1/cluster/members/8/vote", "promote_node", "refused"),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        server.request(method, path).send().await.unwrap().bytes().await.unwrap();
        assert_eq!(ApiResponse::of(server.bare(method, path).bearer_auth(&token)).await.status, 403, "{line}");
        let found = async || records(&server, &format!("action={action}&address=127.0.0.1")).await;
        eventually("both requests have a record", async || found().await.len() == 2).await;
        let actual: Vec<_> = found().await.iter().map(|record| json!([record["user"], record["result"]])).collect();
        assert_eq!(actual, [json!(["idle", "refused"]), json!(["wazuh", result])], "{line}");
    }
    assert_eq!(records(&server, "object=agent%20db-01&action=read_key&result=done").await.len(), 1);
    assert_eq!(records(&server, "object=node%209&result=done").await.len(), 1);
    server.stop().await;
}

#[tokio::test]
async fn command_names_the_group_of_its_listed_agents() {
    let server = Server::start().await;
    for group in ["db", "web"] {
        server.group(group).await;
    }
    let agent = server.active("db-01", 1, "Wazuh v4.14.7").await;
    server.assign(agent, "db").await;
    let without_groups = server.user_with("reader", &[("allow", &["agent:read"][..], &["agent:id:*"][..])]).await;
    // The agent is not in the group web, so that statement of the client is false.
    for (stated, expected) in [("(group=db)", json!(["db"])), ("(group=web)", json!(null))] {
        let listed = server.request("POST", "/v1/commands").header("muster-selection", stated);
        let issued = ApiResponse::of(listed.json(&json!({"kind": "restart", "selector": {"agents": ["001"]}}))).await;
        let read = format!("GET /v1/commands/{}", issued.json()["command"]);
        assert_eq!(server.send(&read).await.json()["command"]["from_groups"], expected, "{stated}");
        let restricted = server.send_as(&without_groups, &read).await.json();
        assert_eq!(restricted["command"]["selector"], json!({"agents": 1}));
        assert_eq!(restricted["command"].get("from_groups"), None);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_restart_of_a_group_names_the_group() {
    let server = Server::start().await;
    server.group("db").await;
    let agent = server.active("db-01", 1, "Wazuh v4.14.7").await;
    server.assign(agent, "db").await;
    server.send("PUT /agents/group/db/restart").await;
    server.send_json("POST /v1/commands", json!({"kind": "restart", "selector": {"q": "group=db"}})).await;
    let listed = server.request("POST", "/v1/commands").header("muster-selection", "(group=db)");
    ApiResponse::of(listed.json(&json!({"kind": "restart", "selector": {"agents": ["001"]}}))).await;
    server.send("PUT /agents/restart?agents_list=001").await;
    let found = records(&server, "action=restart&selector=group&object=group%20db").await;
    assert_eq!(found.iter().map(|record| &record["target"]).collect::<Vec<_>>(), ["restart: group db"; 3]);
    assert_eq!(found[1]["selector"], json!({"kind": "group", "query": "group=db"}));
    assert_eq!(found[0]["objects"][2], json!({"kind": "agent", "id": "001", "name": "db-01", "skipped": false}));
    assert_eq!(records(&server, "action=restart&object=agent%20db-01").await.len(), 4);
    for mistake in ["result=fine", "selector=some", "address=here"] {
        assert_eq!(server.send(&format!("GET /v1/audit?{mistake}")).await.status, 400, "{mistake}");
    }
    server.stop().await;
}

#[tokio::test]
async fn each_hash_is_that_of_the_sorted_json() {
    let server = Server::start().await;
    server.send_json("PUT /v1/audit/retention", json!({"days": 400, "size_mib": 64})).await;
    server.send("DELETE /agents?agents_list=all&status=all&older_than=0s&q=name%3D%22%C3%A9%5C").await;
    server.send("DELETE /agents?agents_list=all&status=all&older_than=0s").await;
    let page = server.send("GET /v1/audit/chain").await.json();
    let mut previous = json!(AuditHash::default().to_string());
    for (mut record, sequence) in page["records"].as_array().unwrap().iter().cloned().zip(1..) {
        assert_eq!((&record["previous"], &record["sequence"]), (&previous, &json!(sequence)));
        previous = record.as_object_mut().unwrap().remove("hash").unwrap();
        record.sort_all_objects();
        assert_eq!(previous, AuditHash::of(&record.to_string()).to_string(), "{record}");
    }
    assert!(page["last_hash"] == previous && page["last_sequence"].as_u64() >= Some(3), "{page}");
    let retention = server.send("GET /v1/audit/retention").await.json();
    assert_eq!([&retention["days"], &retention["size_mib"], &retention["removed_early"]], [400, 64, 0]);
    assert_eq!(server.send_json("PUT /v1/audit/retention", json!({"days": 0, "size_mib": 64})).await.status, 400);
    server.stop().await;
}
