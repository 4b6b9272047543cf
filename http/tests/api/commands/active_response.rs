//! `PUT /active-response`: which agents receive the command, which do not, and the state of the deliveries.

use muster_control::{
    ActiveResponse, AgentId, Change, CommandId, CommandKind, Epoch, Evidence, IssueCommand, MarkSent, MessageFormat,
    Millis, Receipt, Receipts, Selector, Send, Shared, TriggeredMessage, TriggeredResponse, UserName,
};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server};

/// Starts a server with agents of an early and a late version, a disconnected one, and one without a reported version.
async fn mixed() -> Server {
    let server = Server::start().await;
    server.active("new", 1, "Wazuh v4.14.7").await;
    server.active("old", 1, "Wazuh v4.1.5").await;
    server.disconnected("gone", 1).await;
    server.silent("silent", 2).await;
    server
}

async fn run(server: &Server, list: &str, body: Value) -> ApiResponse {
    server.send_json(&format!("PUT /active-response{list}"), body).await
}

#[tokio::test]
async fn inactive_agents_are_reported_without_a_list() {
    let server = mixed().await;
    let response = run(&server, "", json!({"command": "!firewall-drop", "arguments": ["-", "10.0.0.9"]})).await;
    assert_eq!((response.items(), response.error()), (vec![json!("001"), json!("002")], 2));
    assert_eq!(response.failed(), [(1015, vec!["004".to_owned()]), (1707, vec!["003".to_owned()])]);
    assert_eq!(response.json()["message"], "Active response command was not sent to some agents");
    server.stop().await;
}

#[tokio::test]
async fn unreachable_agents_fail_and_the_manager_is_skipped() {
    let server = mixed().await;
    let list = "?agents_list=000,001,003,999,99999999999";
    let response = run(&server, list, json!({"command": "restart-wazuh0", "alert": {"data": {"a": 1}}})).await;
    assert_eq!((response.items(), response.error()), (vec![json!("001")], 2));
    let unknown = ["999", "99999999999"].map(str::to_owned).to_vec();
    assert_eq!(response.failed(), [(1701, unknown), (1707, vec!["003".to_owned()])]);
    let manager = run(&server, "?agents_list=000", json!({"command": "!x"})).await;
    assert_eq!((manager.items(), manager.error()), (Vec::new(), 0));
    assert_eq!(run(&server, "?agents_list=all", json!({"command": "!x"})).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn unknown_command_fails_for_each_agent() {
    let server = mixed().await;
    let response = run(&server, "?agents_list=001,003", json!({"command": "firewall-drop"})).await;
    assert_eq!((response.items(), response.error()), (Vec::new(), 1));
    assert_eq!(response.failed(), [(1652, vec!["001".to_owned()]), (1707, vec!["003".to_owned()])]);
    server.stop().await;
}

#[tokio::test]
async fn command_with_one_timeout_needs_only_its_name() {
    let server = mixed().await;
    let response = run(&server, "?agents_list=001", json!({"command": "restart-wazuh"})).await;
    assert_eq!((response.items(), response.error()), (vec![json!("001")], 0));
    let command = CommandId::new(response.header("muster-command").unwrap().parse().unwrap());
    let head = server.view().await.control.command(command).unwrap().head.clone();
    assert_eq!(head.active_response().unwrap().command.as_str(), "restart-wazuh0");
    server.stop().await;
}

#[tokio::test]
async fn bodies_of_automation_tools_are_stored_unchanged() {
    let server = mixed().await;
    for (arguments, alert) in [
        (json!([]), json!({"step": "block", "address": "192.0.2.7"})),
        (
            json!([]),
            json!({"rule": {"id": "5712", "level": 10}, "agent": {"id": "001"}, "data": {"srcip": "192.0.2.7"}}),
        ),
        (json!([]), json!({"data": {"script": "x".repeat(65_000)}})),
        (json!(["y".repeat(30_000)]), json!({})),
        (json!(["line one\nline two"]), json!({})),
    ] {
        let body = json!({"command": "!note.sh", "arguments": arguments, "alert": alert});
        let response = run(&server, "?agents_list=001", body).await;
        assert_eq!(response.items(), [json!("001")]);
        let command = CommandId::new(response.header("muster-command").unwrap().parse().unwrap());
        let stored = server.view().await.control.command(command).unwrap().head.active_response().cloned().unwrap();
        assert_eq!(Value::from_iter(stored.arguments.iter().map(|argument| argument.as_str())), arguments);
        assert_eq!(stored.alert.as_ref().unwrap().as_str().parse::<Value>().unwrap(), alert);
    }
    server.stop().await;
}

#[tokio::test]
async fn invalid_body_is_refused_and_changes_nothing() {
    let server = mixed().await;
    for body in [
        json!({}),
        json!({"command": ""}),
        json!({"command": "!../../bin/sh"}),
        json!({"command": "!x\u{2028}y"}),
        json!({"command": "!x", "custom": true}),
        json!({"command": "!x", "arguments": ["a\u{0}b"]}),
        json!({"command": "!x", "alert": {"log": "x".repeat(66_000)}}),
        json!(["!x"]),
    ] {
        let response = run(&server, "?agents_list=001", body.clone()).await;
        assert_eq!(response.status, 400, "{body}: {response:?}");
        assert!(response.json().get("error").is_none(), "{response:?}");
    }
    assert_eq!(server.send("PUT /active-response").await.status, 400);
    assert_eq!(server.send("GET /v1/commands").await.json()["total"], 0);
    server.stop().await;
}

#[tokio::test]
async fn delivery_ends_as_written_and_hides_arguments() {
    let server = mixed().await;
    let secret =
        json!({"command": "!firewall-drop", "arguments": ["very-secret"], "alert": {"data": {"a": "as-well"}}});
    let response = run(&server, "?agents_list=002", secret).await;
    let id = response.header("muster-command").unwrap().to_owned();
    let (agent, epoch, command) = ("002".parse().unwrap(), Epoch::new(1), CommandId::new(id.parse().unwrap()));
    server
        .propose(Change::MarkSent(MarkSent {
            sends: vec![Send { agent, epoch, command, attempt: Some(1), heard: None, probe: None }],
        }))
        .await;
    let status = async || server.send(&format!("GET /v1/commands/{id}")).await;
    let sent = status().await;
    assert_eq!(sent.json()["deliveries"][0]["form"], "execd_text");
    let receipt = Receipt { agent, epoch, command: Some(command), evidence: Evidence::Written, attempt: Some(1) };
    server.propose(Change::Receipts(Receipts { receipts: vec![receipt] })).await;
    let written = status().await;
    let head = &written.json()["command"];
    assert_eq!((&head["kind"], &head["active_response"]), (&json!("active_response"), &json!("!firewall-drop")));
    assert_eq!((&head["finished"], &head["stages"]["written"]), (&json!(true), &json!(1)));
    let delivery = &written.json()["deliveries"][0];
    assert_eq!((&delivery["stage"], &delivery["reason"]), (&json!("written"), &json!("no_answer_expected")));
    for response in [sent, written] {
        assert!(!response.text.contains("secret") && !response.text.contains("as-well"), "{response:?}");
    }
    assert_eq!(server.send("GET /v1/commands?kind=active_response").await.json()["total"], 1);
    server.stop().await;
}

#[tokio::test]
async fn more_than_five_hundred_agents_of_a_node_are_reached() {
    let server = Server::start().await;
    let agents = server.many(600, "Wazuh v4.14.7").await;
    let response = run(&server, "", json!({"command": "!firewall-drop"})).await;
    assert_eq!((response.items().len(), response.error()), (agents, 0));
    server.stop().await;
}

/// Returns an active response that a rule triggered on this node.
fn triggered(agent: AgentId, node: &str) -> Change {
    let program = ActiveResponse { command: "firewall-drop0".parse().unwrap(), arguments: Vec::new(), alert: None };
    let message = TriggeredMessage { agent: Some(agent), payload: b"#!-execd firewall-drop0 - 10.0.0.9".to_vec() };
    let response = TriggeredResponse { format: Some(MessageFormat::ExecdJson), messages: vec![message] };
    let daemon = UserName::of_analysis_daemon(&node.parse().unwrap());
    let selector = Selector::Agents(vec![agent]);
    Change::IssueCommand(IssueCommand {
        active_response: Some(Shared::new(program)),
        triggered: Some(Shared::new(response)),
        ..IssueCommand::new(CommandKind::ActiveResponse, selector, Some(daemon), Millis::from_secs(30))
    })
}

#[tokio::test]
async fn triggered_commands_are_listed_separately() {
    let server = Server::start().await;
    let agent = server.active("web-01", 1, "Wazuh v4.14.7").await;
    run(&server, "?agents_list=001", json!({"command": "!by-hand"})).await;
    for _ in 0..3 {
        server.propose(triggered(agent, "node-1")).await;
    }
    let programs = async |query: &str| {
        let list = server.send(&format!("GET /v1/commands{query}")).await.json();
        let program = |command: &Value| {
            assert_eq!(command["kind"], "active_response");
            (command["active_response"].clone(), command["issuer"].clone())
        };
        list["commands"].as_array().unwrap().iter().map(program).collect::<Vec<_>>()
    };
    let (by_rule, by_hand) = ((json!("firewall-drop0"), json!("analysis@node-1")), (json!("!by-hand"), json!("wazuh")));
    assert_eq!(programs("?triggered=true").await, vec![by_rule.clone(); 3]);
    assert_eq!(programs("?triggered=false").await, std::slice::from_ref(&by_hand));
    assert_eq!(programs("").await, [vec![by_rule; 3], vec![by_hand]].concat());
    assert_eq!(server.send("GET /v1/commands?triggered=maybe").await.status, 400);

    let records = server.send("GET /v1/audit?user=analysis%40node-1").await.json();
    assert_eq!(records["total"], 3);
    let record = &records["deeds"][0];
    assert_eq!(
        (&record["change"], &record["target"]),
        (&json!("issue_command"), &json!("active_response firewall-drop0: 001"))
    );

    let token = server.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]).await;
    let list = server.send_as(&token, "GET /v1/commands?triggered=true").await.json();
    assert_eq!(list["commands"][0]["issuer"], "analysis", "the caller may not read the node");
    server.stop().await;
}
