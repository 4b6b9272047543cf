//! Audit records, and the history of agents.

use muster_control::{
    Change, CloseCause, CloseSession, CloseSessions, Epoch, RecordLiveness, RefusedStartup, ShortText, StatusCode,
};
use serde_json::{Value, json};

use crate::support::server::{Server, config};

#[tokio::test]
async fn audit_lists_user_action_and_result_newest_first() {
    let server = Server::start().await;
    server.group("web").await;
    server.send_json("POST /groups", json!({"group_id": "web"})).await;
    server.send("PUT /agents/restart?agents_list=001").await;
    let body = server.send("GET /v1/audit?limit=3").await.json();
    let summary = |record: &Value| (record["change"].clone(), record["target"].clone(), record["refused"].is_null());
    let deeds: Vec<_> = body["deeds"].as_array().unwrap().iter().map(summary).collect();
    let expected =
        [("issue_command", "restart: 001", false), ("create_group", "web", false), ("create_group", "web", true)];
    assert_eq!(deeds, expected.map(|(change, target, is_done)| (json!(change), json!(target), is_done)));
    assert_eq!((&body["deeds"][0]["user"], &body["deeds"][0]["run_as"]), (&json!("wazuh"), &json!(false)));
    assert!(body["deeds"][0]["index"].as_u64() > body["deeds"][1]["index"].as_u64());
    assert_eq!(server.send("GET /v1/audit?user=other").await.json()["total"], 0);
    server.stop().await;
}

#[tokio::test]
async fn records_are_selected_by_time_and_by_the_object_that_they_name() {
    let server = Server::start().await;
    server.group("web").await;
    server.group("db").await;
    server.send("PUT /agents/restart?agents_list=001").await;
    let total = async |query: &str| server.send(&format!("GET /v1/audit?{query}")).await.json()["total"].clone();
    assert_eq!(total("object=group+web").await, 1);
    assert_eq!(total("object=agent%20001&user=wazuh&since=1h").await, 1);
    assert_eq!(total("object=agent%20001&user=other").await, 0);
    assert_eq!(total("since=2020-01-01&until=2999-01-01T00:00:00Z").await, total("").await);
    for nothing in ["until=1h", "since=2999-01-01", "object=user%20nobody"] {
        assert_eq!(total(nothing).await, 0, "{nothing}");
    }
    for mistake in ["since=yesterday", "until=7", "object=web", "object=", "after=1h"] {
        assert_eq!(server.send(&format!("GET /v1/audit?{mistake}")).await.status, 400, "{mistake}");
    }
    server.stop().await;
}

#[tokio::test]
async fn history_returns_the_session_at_a_timestamp() {
    let server = Server::start().await;
    let agent = server.active("web-01", 2, "Wazuh v4.14.7").await;
    let close = CloseSession { agent, epoch: Epoch::new(1), cause: CloseCause::Shutdown, keepalive_at: None };
    server.propose(Change::CloseSessions(CloseSessions { closes: vec![close] })).await;
    let body = server.send("GET /v1/agents/001/history").await.json();
    let history = body["history"].as_array().unwrap();
    let statuses: Vec<_> = history.iter().map(|summary| summary["status"].as_str().unwrap()).collect();
    assert_eq!((statuses.last(), &body["complete"]), (Some(&"disconnected"), &json!(true)), "{body}");
    assert!(history.iter().any(|summary| summary["status"] == "active" && summary["node"] == "node02"), "{body}");
    let reasons: Vec<_> = history.iter().filter_map(|summary| summary["reason"].as_str()).collect();
    assert_eq!(reasons, ["shutdown"], "{body}");
    let at = async |timestamp: &str| server.send(&format!("GET /v1/agents/001/history?at={timestamp}")).await;
    assert_eq!(at("2020-01-01T00:00:00Z").await.json()["history"], json!([]));
    let last = at("2999-01-01T00:00:00Z").await.json()["history"].clone();
    assert_eq!(last, json!([history.last().unwrap()]));
    assert_eq!(at("yesterday").await.status, 400);
    assert_eq!(server.send("GET /v1/agents/999/history").await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn key_conflict_appears_in_the_agent_history() {
    let server = Server::quiet(config()).await;
    let agent = server.active("web-01", 2, "Wazuh v4.14.7").await;
    let conflict = async || server.send("GET /v1/agents/001/history").await.json()["key_conflict"].clone();
    assert_eq!(conflict().await, json!(null));
    let rival = Some(ShortText::truncated("10.0.0.9:40000"));
    let refused = Some(vec![RefusedStartup { agent, code: StatusCode::None, conflict_address: rival }]);
    server.propose(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused })).await;
    let conflict = conflict().await;
    assert_eq!(conflict["refused_peer"], "10.0.0.9:40000", "{conflict}");
    assert_eq!(conflict["since"], conflict["last_refused_at"], "{conflict}");
    let summary = server.send("GET /v1/problems").await.json();
    let mut problems = summary["problems"].as_array().unwrap().iter();
    assert!(problems.any(|problem| problem["kind"] == "key_conflict" && problem["agent"] == "001"), "{summary}");
    server.stop().await;
}
