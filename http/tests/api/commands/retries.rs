//! The outcome of a command, its progress, and its retry.

use muster_control::{
    AgentId, Change, CloseCause, CloseSession, CloseSessions, CommandId, Epoch, LogIndex, MarkSent, Probe, Send,
};
use serde_json::{Value, json};

use crate::support::server::Server;

/// Disconnects an agent that a rollout does not wait for. After a shutdown, it would have time to return.
async fn disconnect(server: &Server, agent: AgentId) {
    close(server, agent, CloseCause::ConnectionLost).await;
}

async fn close(server: &Server, agent: AgentId, cause: CloseCause) {
    let close = CloseSession { agent, epoch: Epoch::new(1), cause, keepalive_at: None };
    server.propose(Change::CloseSessions(CloseSessions { closes: vec![close] })).await;
}

/// Issues a restart of all agents, one at a time, that stops after the first failure.
async fn restart(server: &Server) -> u64 {
    let body = json!({"kind": "restart", "selector": {"all": true}, "max_in_flight": 1, "stop_after_failures": 1});
    server.send_json("POST /v1/commands", body).await.json()["command"].as_u64().unwrap()
}

async fn get(server: &Server, path: String) -> Value {
    server.send(&format!("GET /v1/commands/{path}")).await.json()
}

/// Returns a command that agent 001 has confirmed, that has failed for 002, and that was cancelled for 003.
async fn partly_failed(server: &Server) -> u64 {
    let (first, second) = (server.silent("first", 1).await, server.silent("second", 1).await);
    server.silent("third", 1).await;
    let id = restart(server).await;
    assert_eq!(get(server, id.to_string()).await["command"].get("outcome"), None);
    let probe = Some(Probe::answered_at(LogIndex::new(id)));
    let send =
        Send { agent: first, epoch: Epoch::new(1), command: CommandId::new(id), attempt: Some(1), heard: None, probe };
    server.propose(Change::MarkSent(MarkSent { sends: vec![send] })).await;
    close(server, first, CloseCause::Shutdown).await;
    server.open(first, 1, true).await;
    disconnect(server, second).await;
    id
}

#[tokio::test]
async fn outcome_tells_failures_from_success() {
    let server = Server::start().await;
    let id = partly_failed(&server).await;
    assert_eq!(get(&server, id.to_string()).await["command"]["outcome"], "partly_failed");
    let id = restart(&server).await;
    server.send(&format!("POST /v1/commands/{id}/cancel")).await;
    assert_eq!(get(&server, id.to_string()).await["command"]["outcome"], "cancelled");
    let third = json!({"kind": "restart", "selector": {"agents": ["003"]}});
    let id = server.send_json("POST /v1/commands", third).await.json()["command"].clone();
    disconnect(&server, "003".parse().unwrap()).await;
    assert_eq!(get(&server, id.to_string()).await["command"]["outcome"], "failed");
    server.stop().await;
}

#[tokio::test]
async fn progress_has_a_letter_for_each_readable_agent() {
    let server = Server::start().await;
    let id = partly_failed(&server).await;
    let progress = get(&server, format!("{id}/progress")).await;
    let stage = |letter: u8| progress["legend"][usize::from(letter - b'a')].as_str().unwrap();
    let stages: Vec<&str> = progress["stages"].as_str().unwrap().bytes().map(stage).collect();
    assert_eq!((&progress["agents"], stages), (&json!([1, 2, 3]), vec!["confirmed", "expired", "cancelled"]));
    let evidence = json!({"stage": "confirmed", "reason": "shutdown_then_startup", "agents": 1});
    assert!(progress["reasons"].as_array().unwrap().contains(&evidence), "{progress}");
    let one = get(&server, format!("{id}?agents_list=002")).await;
    assert_eq!((&one["total"], &one["deliveries"][0]["name"]), (&json!(1), &json!("second")));

    let token = server.user_with("ops", &[("allow", &["agent:read"], &["agent:id:003"])]).await;
    let limited = server.send_as(&token, &format!("GET /v1/commands/{id}/progress")).await.json();
    assert_eq!((&limited["agents"], limited["reasons"].as_array().unwrap().len()), (&json!([3]), 1));
    server.stop().await;
}

#[tokio::test]
async fn retry_repeats_the_plan_for_the_failed_agents() {
    let server = Server::start().await;
    let id = partly_failed(&server).await;
    let retry = async |query: &str| server.send(&format!("POST /v1/commands/{id}/retry{query}")).await.json();
    let offline = retry("?dry_run=true").await;
    assert_eq!((&offline["targets"], &offline["failed_items"][0]["id"]), (&json!(0), &json!(["002"])));
    assert_eq!(retry("?dry_run=true&offline=wait").await["targets"], 1);
    server.open("002".parse().unwrap(), 1, true).await;
    assert_eq!(retry("?dry_run=true&cancelled=true").await["targets"], 2);

    let again = retry("").await["command"].clone();
    let (earlier, new) = (get(&server, id.to_string()).await, get(&server, again.to_string()).await);
    assert_eq!((&new["total"], &new["deliveries"][0]["agent"]), (&json!(1), &json!("002")));
    assert_eq!(new["command"]["rollout"], earlier["command"]["rollout"]);
    assert_eq!(server.send(&format!("POST /v1/commands/{again}/retry")).await.status, 409);
    assert_eq!(server.send("POST /v1/commands/99999/retry").await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn retry_needs_the_permission_of_the_command() {
    let server = Server::start().await;
    let id = partly_failed(&server).await;
    server.open("002".parse().unwrap(), 1, true).await;
    let line = format!("POST /v1/commands/{id}/retry");
    let reader = server.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]).await;
    assert_eq!(server.send_as(&reader, &line).await.status, 403);
    let nobody = server.user_with("nobody", &[]).await;
    assert_eq!(server.send_as(&nobody, &line).await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn command_that_skips_an_offline_agent_has_not_succeeded() {
    let server = Server::start().await;
    let (online, offline) = (server.silent("online", 1).await, server.silent("offline", 1).await);
    server.group("web").await;
    for agent in [online, offline] {
        server.assign(agent, "web").await;
    }
    disconnect(&server, offline).await;
    let limited = server.user_with("ops", &[("allow", &["agent:read"], &["agent:id:001"])]).await;
    let cases = [
        (json!({"agents": ["001", "002"]}), json!(["partly_failed", 1])),
        (json!({"all": true}), json!(["partly_failed", 1])),
        (json!({"groups": ["web"]}), json!(["partly_failed", 1])),
        (json!({"agents": ["001"]}), json!(["succeeded", null])),
    ];
    for (epoch, (selector, expected)) in (1..).map(Epoch::new).zip(cases) {
        let issued = server.send_json("POST /v1/commands", json!({"kind": "restart", "selector": selector})).await;
        let id = issued.json()["command"].as_u64().unwrap();
        let probe = Some(Probe::answered_at(LogIndex::new(id)));
        let send = Send { agent: online, epoch, command: CommandId::new(id), attempt: Some(1), heard: None, probe };
        server.propose(Change::MarkSent(MarkSent { sends: vec![send] })).await;
        let close = CloseSession { agent: online, epoch, cause: CloseCause::Shutdown, keepalive_at: None };
        server.propose(Change::CloseSessions(CloseSessions { closes: vec![close] })).await;
        server.open(online, 1, true).await;
        let command = &get(&server, id.to_string()).await["command"];
        assert_eq!(json!([command["outcome"], command["skipped"]]), expected, "{command}");
        let command = &server.send_as(&limited, &format!("GET /v1/commands/{id}")).await.json()["command"];
        assert_eq!((&command["outcome"], command.get("skipped")), (&expected[0], None), "{command}");
    }
    server.stop().await;
}
