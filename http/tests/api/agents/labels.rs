//! Labels of agents in lists, filters and counts.

use muster_control::{AgentInfo, LabelLines};
use serde_json::json;

use crate::support::server::{Server, agent_info};

/// Starts a server with the agents 001 to 004. Agent 003 has only a hidden label.
async fn fleet() -> Server {
    let server = Server::start().await;
    let reports =
        ["\"env\":prod\n\"site\":Köln, 2\n!\"pin\":secret", "\"env\":production", "!\"env\":prod", "\"env\":prod"];
    for (number, labels) in reports.into_iter().enumerate() {
        let agent = server.never_connected(&format!("web-{number}")).await;
        let epoch = server.open(agent, 1, true).await;
        let info = AgentInfo { labels: Some(LabelLines::from(labels)), ..agent_info("Wazuh v4.14.7") };
        server.send_agent_info(agent, epoch, info).await;
    }
    server
}

#[tokio::test]
async fn labels_are_returned_only_on_request() {
    let server = fleet().await;
    let labels = json!({"env": "prod", "site": "Köln, 2"});
    let mut usual = server.send("GET /agents?agents_list=001").await.items().remove(0);
    assert_eq!(usual.get("labels"), None);
    usual["labels"] = labels.clone();
    assert_eq!(server.send("GET /agents?agents_list=001&select=all").await.items(), [usual.clone()]);
    assert_eq!(server.send("GET /v1/agents/001/history").await.json()["record"], usual);
    let selected = server.send("GET /agents?agents_list=000,001,003&select=labels").await.items();
    assert_eq!(selected, [json!({"id": "000"}), json!({"id": "001", "labels": labels}), json!({"id": "003"})]);
    assert_eq!(server.send("GET /agents/stats/distinct?q=id=1").await.items()[0].get("labels"), None);
    server.stop().await;
}

#[tokio::test]
async fn only_visible_labels_select_agents() {
    let server = fleet().await;
    for (query, expected) in [
        ("label=ENV=prod", &["001", "004"][..]),
        ("label=env", &["001", "002", "004"]),
        ("label=env=prod&label=site=Köln,+2", &["001"]),
        ("label=pin", &[]),
        ("q=labels=env=prod", &["001", "004"]),
        ("q=labels=`site=Köln, 2`", &["001"]),
        ("q=labels!=env=prod", &["002"]),
        ("q=labels~duct", &["002"]),
        ("q=labels=null", &["000", "003"]),
        ("q=labels~secret", &[]),
        ("contains=v=prod&contains_in=labels", &["001", "002", "004"]),
        ("contains=secret&contains_in=labels", &[]),
        ("search=production", &[]),
        ("search=production&select=labels", &["002"]),
        ("search=secret&select=labels", &[]),
        ("sort=-labels&limit=3", &["002", "001", "004"]),
    ] {
        let response = server.send(&format!("GET /agents?{query}")).await;
        assert_eq!(response.status, 200, "{query}: {response:?}");
        let items = response.items();
        assert_eq!(items.iter().map(|agent| agent["id"].as_str().unwrap()).collect::<Vec<_>>(), expected, "{query}");
    }
    assert_eq!(server.send("GET /agents?label=").await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn labels_are_counted_in_small_and_large_fleets() {
    let server = fleet().await;
    let label = |key, value, agents| json!({"key": key, "value": value, "agents": agents});
    let all = json!([label("env", "prod", 2), label("env", "production", 1), label("site", "Köln, 2", 1)]);
    assert_eq!(server.send("GET /v1/agents/labels").await.json()["labels"], all);
    // Above 2,000 agents, the index has the counts.
    server.many(2_001, "Wazuh v4.14.7").await;
    assert_eq!(server.send("GET /v1/agents/labels").await.json()["labels"], all);
    let page = server.send("GET /v1/agents/labels?contains=ENV=&offset=1").await.json();
    assert_eq!((&page["labels"], &page["total"]), (&json!([all[1]]), &json!(2)));
    let unprivileged = server.user_with("nobody", &[]).await;
    assert_eq!(server.send_as(&unprivileged, "GET /v1/agents/labels").await.json()["labels"], json!([]));
    server.stop().await;
}
