//! Tests with a stand-in for a Wazuh 5.0 manager beside the node.

use std::time::Duration;

use muster_gateway::v5::ManagerConfig;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::until;
use crate::support::v5::{Identity, Request, Site, StandIn};

const NOTIFY: &str = r#"{"type":"notify"}"#;

/// Starts a node whose manager has its sockets in `directory`.
async fn node(directory: &TempDir, adapt: impl Fn(&mut ManagerConfig)) -> (Site, Identity) {
    let mut manager = ManagerConfig::new(directory.path().to_owned(), directory.path().join("tasks"));
    adapt(&mut manager);
    let site = Site::start_with(1, |config| config.manager = Some(manager.clone())).await;
    let agent = site.register("web-01").await;
    (site, agent)
}

fn manager() -> (TempDir, StandIn) {
    let directory = tempfile::tempdir().unwrap();
    let manager = StandIn::start(directory.path());
    (directory, manager)
}

fn session(site: &Site, agent: &Identity, body: &[u8]) -> Request {
    Request::post("/wazuh-manager/stateful", &agent.token(site.replica()), body)
}

async fn until_fault(site: &Site) -> String {
    until("the manager has a fault", || async { site.manager_status()?.err() }).await
}

async fn until_tasks(site: &Site, agent: &Identity) -> Value {
    until("the agent gets tasks", || async { Some(site.tasks(agent, NOTIFY).await).filter(|all| *all != json!([])) })
        .await
}

fn task(id: &str, kind: &str) -> Value {
    json!({ "task_id": id, "task_type": kind, "payload": { "source": { "ip": "192.0.2.7" } } })
}

#[tokio::test(flavor = "multi_thread")]
async fn state_arrives_unchanged_with_the_authenticated_id() {
    let (directory, manager) = manager();
    let (site, agent) = node(&directory, |_| {}).await;
    // The second one is larger than an ordinary session.
    for body in [vec![0, 255, 13, 10], vec![7; 9 << 20]] {
        let request = session(&site, &agent, &body).with("x-wazuh-agent-id", "002").with("x-session-id", "fim-1");
        let reply = site.send(&request).await;
        assert_eq!((reply.status, reply.json()), (200, json!({ "status": "ok" })));
        let received = manager.received("/stateful").pop().unwrap();
        assert!(received.body == body);
        let length = format!("Content-Length: {}", body.len());
        let kind = "Content-Type: application/octet-stream";
        assert_eq!(received.headers, ["Connection: close", &length, kind, "Host: localhost", "X-Wazuh-Agent-Id: 001"]);
    }
    assert_eq!(site.send(&session(&site, &agent, b"").with_plain_body(Vec::new())).await.status, 400);
    assert_eq!(site.send(&session(&site, &agent, b"x").with("authorization", "")).await.status, 401);
    assert_eq!(manager.received("/stateful").len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_gets_the_response_of_the_manager_to_its_state() {
    let (directory, manager) = manager();
    let (site, agent) = node(&directory, |_| {}).await;
    for status in [200, 400, 403, 409, 413, 500, 503] {
        let body = json!({ "of": status });
        manager.respond(status, "Retry-After: 7\r\n", &body.to_string());
        let reply = site.post(&agent, "stateful", "rows").await;
        assert_eq!((reply.status, reply.json()), (status, body));
        assert_eq!(reply.header("retry-after"), (status == 503).then_some("7"));
    }
    let long = "x".repeat(64 << 10);
    for (status, body) in [(202, ""), (401, ""), (404, ""), (503, ""), (200, long.as_str())] {
        manager.respond(status, "Retry-After: 1234567\r\n", body);
        let reply = site.post(&agent, "stateful", "rows").await;
        assert_eq!((reply.status, reply.header("retry-after")), (503, None), "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_are_passed_on() {
    let (directory, manager) = manager();
    let (site, agent) = node(&directory, |_| {}).await;
    for route in ["config", "stats"] {
        for (status, expected) in [(202, 200), (400, 400), (413, 413), (403, 503), (500, 503)] {
            manager.respond(status, "", "");
            assert_eq!(site.post(&agent, route, r#"{"modules":{}}"#).await.status, expected);
        }
        let received = manager.received(&format!("/{route}")).remove(0);
        assert_eq!(received.body, br#"{"modules":{}}"#);
        assert!(received.headers.iter().any(|line| line == "Content-Type: application/json"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn absent_manager_is_a_fault_and_agents_keep_their_state() {
    let directory = tempfile::tempdir().unwrap();
    let (site, agent) = node(&directory, |_| {}).await;
    for route in ["stateful", "config", "stats"] {
        assert_eq!(site.post(&agent, route, "{}").await.status, 503);
    }
    assert_eq!(site.tasks(&agent, NOTIFY).await, json!([]));
    assert!(until_fault(&site).await.contains("Start the manager"));
    StandIn::start(directory.path());
    until("the fault ends", || async { site.manager_status()?.ok() }).await;
    assert_eq!(site.post(&agent, "stateful", "rows").await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn manager_with_another_cluster_name_is_a_fault() {
    let (directory, manager) = manager();
    let (site, agent) = node(&directory, |_| {}).await;
    for _ in 0..3 {
        manager.respond(403, "", "{}");
        assert_eq!(site.post(&agent, "stateful", "rows").await.status, 403);
    }
    assert!(until_fault(&site).await.contains("cluster.name"));
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_manager_times_out_and_frees_the_slot() {
    let (directory, manager) = manager();
    let limits =
        |config: &mut ManagerConfig| (config.state_within, config.max_requests) = (Duration::from_millis(50), 1);
    let (site, agent) = node(&directory, limits).await;
    let _pause = manager.pause().await;
    for _ in 0..3 {
        let reply = site.post(&agent, "stateful", "rows").await;
        assert_eq!((reply.status, reply.header("retry-after")), (503, Some("20")));
    }
    assert!(until_fault(&site).await.contains("no response in time"));
}

#[tokio::test(flavor = "multi_thread")]
async fn state_that_waits_is_limited_in_number_and_size() {
    for (max_requests, state_bytes) in [(1, 1 << 20), (10, 15_000)] {
        let (directory, manager) = manager();
        let limits =
            |config: &mut ManagerConfig| (config.max_requests, config.state_bytes) = (max_requests, state_bytes);
        let (site, agent) = node(&directory, limits).await;
        let (other, rows, pause) = (site.register("web-02").await, "r".repeat(10_000), manager.pause().await);
        let second = async {
            until("the first session waits", || async { manager.received("/stateful").pop() }).await;
            assert_eq!(site.post(&other, "stateful", &rows).await.status, 503);
            drop(pause);
        };
        let (first, ()) = tokio::join!(site.post(&agent, "stateful", &rows), second);
        assert_eq!((first.status, manager.received("/stateful").len()), (200, 1));
        assert_eq!(site.post(&other, "stateful", &rows).await.status, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_get_the_feed_offset_and_request_scans() {
    let (directory, manager) = manager();
    manager.set_offset(42);
    let (site, agent) = node(&directory, |_| {}).await;
    let has_offset =
        || async { (site.post(&agent, "control", NOTIFY).await.json()["vd_feed_offset"] == 42).then_some(()) };
    until("the agent gets the offset", has_offset).await;
    let update = |offset: u64| json!({ "type": "feed_update", "feed_offset": offset }).to_string();
    let stale = site.post(&agent, "scan/vd", &update(41)).await;
    assert_eq!((stale.status, stale.json()), (409, json!({ "error": "version_mismatch", "current_version": 42 })));
    let current = site.post(&agent, "scan/vd", &update(42)).await;
    assert_eq!((current.status, current.json()), (200, json!({})));
    let scans = manager.received("/vulnerability-detector/scan");
    assert_eq!((scans.len(), &scans[0].body[..]), (1, &br#"{"agent_id":"1"}"#[..]));

    std::fs::remove_file(directory.path().join("vd-http.sock")).unwrap();
    assert_eq!(site.post(&agent, "scan/vd", &update(42)).await.status, 503);
    assert!(until_fault(&site).await.contains("vulnerability feed"));
    assert_eq!(has_offset().await, Some(()), "the last offset stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn active_response_survives_a_lost_response_and_a_restart() {
    let (directory, manager) = manager();
    let response = task("a", "active_response");
    manager.add_tasks("001", vec![task("b", "agent_restart"), response.clone(), task("c", "remote_upgrade")]);
    let (site, agent) = node(&directory, |_| {}).await;
    assert_eq!(until_tasks(&site, &agent).await, json!([response]));
    assert_eq!(site.tasks(&agent, NOTIFY).await, json!([response]), "the manager hands it out only once");
    assert_eq!(site.tasks(&site.register("web-02").await, NOTIFY).await, json!([]));
    site.stop().await;
    let (site, agent) = node(&directory, |_| {}).await;
    assert_eq!(site.tasks(&agent, NOTIFY).await, json!([response]));
}

#[tokio::test(flavor = "multi_thread")]
async fn late_active_response_is_in_a_later_response() {
    let (directory, manager) = manager();
    manager.add_tasks("001", vec![task("a", "active_response")]);
    let (site, agent) = node(&directory, |_| {}).await;
    let pause = manager.pause().await;
    assert_eq!(site.tasks(&agent, NOTIFY).await, json!([]));
    until("the manager has handed it out", || async { manager.received("/v1/tasks/pending").pop() }).await;
    assert_eq!(site.tasks(&agent, NOTIFY).await, json!([]));
    assert_eq!(manager.received("/v1/tasks/pending").len(), 1, "an agent has one open request");
    drop(pause);
    assert_eq!(until_tasks(&site, &agent).await, json!([task("a", "active_response")]));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_manager_state_is_confirmed_and_dropped() {
    let site = Site::start().await;
    let reply = site.post(&site.register("web-01").await, "stateful", "rows").await;
    assert_eq!((reply.status, reply.json(), site.manager_status()), (200, json!({ "status": "ok" }), None));
}
