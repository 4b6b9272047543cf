//! Upgrades of agents, and their tasks.

use muster_control::{Change, CommandId, Epoch, Evidence, Receipt, Receipts, ShortText};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server};

/// Starts a server with agents of several versions and platforms, one of them disconnected.
async fn mixed() -> Server {
    let server = Server::start().await;
    for (name, version) in [("old", "Wazuh v4.3.11"), ("new", "Wazuh v4.14.9"), ("ancient", "Wazuh v2.1.1")] {
        server.active(name, 1, version).await;
    }
    server.disconnected("gone", 1).await;
    server
}

async fn say(server: &Server, command: &ApiResponse, evidence: Evidence) {
    let command = CommandId::new(command.header("muster-command").unwrap().parse().unwrap());
    let (agent, epoch) = ("001".parse().unwrap(), Epoch::new(1));
    let receipt = Receipt { agent, epoch, command: Some(command), evidence, attempt: None };
    server.propose(Change::Receipts(Receipts { receipts: vec![receipt] })).await;
}

#[tokio::test]
async fn listed_agents_get_a_task_or_a_reason() {
    let server = mixed().await;
    let response = server.send("PUT /agents/upgrade?agents_list=000,001,002,003,004,999").await;
    assert_eq!((response.items(), response.error()), (vec![json!({"agent": "001", "task_id": 1})], 2));
    let ids = |ids: &[&str]| ids.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>();
    let failed = [(1701, "999"), (1703, "000"), (1707, "004"), (1821, "003"), (1822, "002")];
    assert_eq!(response.failed(), failed.map(|(code, id)| (code, ids(&[id]))));
    let again = server.send("PUT /agents/upgrade?agents_list=001,002&force=true").await;
    assert_eq!(again.items(), [json!({"agent": "002", "task_id": 2})]);
    assert_eq!(again.failed(), [(1820, ids(&["001"]))]);
    let filtered = server.send("PUT /agents/upgrade?agents_list=001&name=other").await;
    assert_eq!((filtered.items(), filtered.failed()), (Vec::new(), vec![(1731, ids(&["001"]))]));
    server.stop().await;
}

#[tokio::test]
async fn upgrade_of_all_lists_only_upgraded_agents() {
    let server = mixed().await;
    let response = server.send("PUT /agents/upgrade?agents_list=all&version=v4.3.11").await;
    assert_eq!((response.items(), response.error()), (vec![json!({"agent": "001", "task_id": 1})], 0));
    let empty = server.send("PUT /agents/upgrade?agents_list=all&name=other").await;
    assert_eq!((empty.items(), empty.error()), (Vec::new(), 0));
    let newer = server.send("PUT /agents/upgrade?agents_list=all&upgrade_version=v4.99.0").await;
    assert_eq!((newer.status.as_u16(), newer.error()), (400, 1823));
    server.stop().await;
}

#[tokio::test]
async fn task_status_follows_the_upgrade() {
    let server = mixed().await;
    assert_eq!(server.send("GET /tasks/status").await.items(), Vec::<Value>::new());
    let none = server.send("GET /agents/upgrade_result?agents_list=001").await;
    assert_eq!(none.failed(), [(1813, vec!["001".to_owned()])]);
    let inactive = server.send("GET /agents/upgrade_result?agents_list=004").await;
    assert_eq!(inactive.failed(), [(1707, vec!["004".to_owned()])]);
    let created = server.send("PUT /agents/upgrade_custom?agents_list=001&file_path=/var/ossec/x.wpk").await;
    assert_eq!(created.items(), [json!({"agent": "001", "task_id": 1})]);
    let task_status = async || {
        let task = server.send("GET /tasks/status").await.items().remove(0);
        let result = server.send("GET /agents/upgrade_result").await.items().remove(0);
        (task, result)
    };
    let (task, result) = task_status().await;
    assert_eq!((&task["status"], &result["status"]), (&json!("Pending"), &json!("In queue")));
    assert_eq!(
        (&task["agent_id"], &task["node"], &task["command"]),
        (&json!("001"), &json!("node01"), &json!("upgrade_custom"))
    );
    say(&server, &created, Evidence::Preparing).await;
    let (task, result) = task_status().await;
    assert_eq!((&task["status"], &result["status"]), (&json!("In progress"), &json!("Updating")));
    say(&server, &created, Evidence::Unprepared(ShortText::truncated("no package x.wpk"))).await;
    let (task, result) = task_status().await;
    assert_eq!((&task["status"], &result["status"]), (&json!("Failed"), &json!("Error")));
    assert_eq!(
        (&task["error_message"], &result["error_msg"]),
        (&json!("no package x.wpk"), &json!("no package x.wpk"))
    );
    server.stop().await;
}

#[tokio::test]
async fn tasks_support_filters_sort_and_paging() {
    let server = Server::start().await;
    for name in ["web-1", "web-2", "web-3"] {
        server.active(name, 1, "Wazuh v4.3.11").await;
    }
    server.send("PUT /agents/upgrade?agents_list=all").await;
    let listed = async |query: &str| {
        let response = server.send(&format!("GET /tasks/status?{query}&select=agent_id")).await;
        response.items().iter().map(|item| item["task_id"].as_u64().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(listed("sort=-agent_id&limit=2").await, [3, 2]);
    assert_eq!(listed("tasks_list=2,9").await, [2]);
    assert_eq!(listed("agents_list=003&status=Pending").await, [3]);
    assert_eq!(listed("q=agent_id<3;command=UPGRADE").await, [1, 2]);
    server.stop().await;
}
