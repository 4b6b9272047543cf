//! Tests that one agent cannot use up a node.

use muster_control::{CommandKind, IssueCommand, Millis, Selector, Stage};
use muster_gateway::limits::AgentRate;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::client::TlsStream;

use super::events::batch;
use crate::support::v5::{Identity, Request, Site};
use crate::support::{TIMEOUT, until};

const NOTIFY: &str = r#"{"type":"notify"}"#;

/// Reads the head of a response, and returns its status. The connection stays open.
async fn status(stream: &mut TlsStream<TcpStream>) -> u16 {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(timeout(TIMEOUT, stream.read_u8()).await.unwrap().unwrap());
    }
    String::from_utf8(head).unwrap().split(' ').nth(1).unwrap().parse().unwrap()
}

/// Announces a body of `length` bytes, and waits until the node wants to read it.
async fn begin(site: &Site, request: &Request, length: usize) -> TlsStream<TcpStream> {
    let mut stream = site.tls.connect(site.address()).await;
    stream.write_all(request.head("expect: 100-continue", length).as_bytes()).await.unwrap();
    assert_eq!(status(&mut stream).await, 100);
    stream
}

fn events_of(site: &Site, agent: &Identity) -> Request {
    Request::post("/wazuh-manager/stateless", &agent.token(site.replica()), b"")
}

fn enrollment() -> Request {
    Request::post("/wazuh-manager/enroll", "", b"").with("authorization", "").with_plain_body(Vec::new())
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_send_nothing_reserve_no_memory() {
    let directory = tempfile::tempdir().unwrap();
    let site = Site::start_forwarding(directory.path().join("queue"), |config| {
        config.event_bytes = 8 << 20;
    })
    .await;
    let (idle, other) = (site.register("idle").await, site.register("other").await);
    let request = events_of(&site, &idle);
    let _open = [begin(&site, &request, 4 << 20).await, begin(&site, &request, 4 << 20).await];
    assert_eq!(site.post(&other, "stateless", &batch(&other, &["1:a:one"])).await.status, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_batches_use_the_share_of_their_agent() {
    let directory = tempfile::tempdir().unwrap();
    let site = Site::start_forwarding(directory.path().join("queue"), |config| {
        (config.agent_event_bytes, config.event_bytes) = (1_000, 2_000);
    })
    .await;
    let (loud, other) = (site.register("loud").await, site.register("other").await);
    let mut unfinished = begin(&site, &events_of(&site, &loud), 1_001).await;
    unfinished.write_all(&[0; 1_000]).await.unwrap();
    let sent = async |agent: &Identity| site.post(agent, "stateless", &batch(agent, &["1:a:one"])).await.status;
    until("the share is used", || async { (sent(&loud).await == 429).then_some(()) }).await;
    assert_eq!(sent(&other).await, 202);
    assert_eq!(site.post(&loud, "control", NOTIFY).await.status, 200, "commands and evidence need no share");
    drop(unfinished);
    until("the share is free", || async { (sent(&loud).await == 202).then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_agent_cannot_hold_all_connections() {
    let site = Site::start_with(1, |config| config.max_connections = 8).await;
    let (greedy, other) = (site.register("greedy").await, site.register("other").await);
    let mut open = Vec::new();
    for _ in 0..12 {
        open.push(begin(&site, &events_of(&site, &greedy), 100).await);
    }
    assert_eq!(site.post(&other, "control", NOTIFY).await.status, 200);
    assert_eq!(site.post(&greedy, "control", NOTIFY).await.status, 429);
    site.until_counted(r#"muster_https_agent_requests_total{route="control",result="too_many"}"#).await;
    drop(open);
    let is_served = || async { (site.post(&greedy, "control", NOTIFY).await.status == 200).then_some(()) };
    until("the connections are free", is_served).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_enrollments_hold_no_connection() {
    let site = Site::start_with(1, |config| config.max_connections = 2).await;
    let (agent, mut open) = (site.register("web-01").await, Vec::new());
    for _ in 0..2 {
        let mut stream = begin(&site, &enrollment(), 2).await;
        stream.write_all(b"{}").await.unwrap();
        assert_eq!(status(&mut stream).await, 400);
        open.push(stream);
    }
    assert_eq!(site.post(&agent, "control", NOTIFY).await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_enrollments_do_not_fill_the_log() {
    let site = Site::start().await;
    let request = |body: serde_json::Value| enrollment().with_plain_body(body.to_string().into_bytes());
    let refused = request(json!({ "name": "web-01", "version": "v5.0.0", "groups": "unknown" }));
    let (first, began) = (site.replica().view().index.get(), Instant::now());
    let expected = site.send(&refused).await;
    for _ in 0..200 {
        assert_eq!(site.send(&refused).await.body, expected.body);
    }
    let entries = site.replica().view().index.get() - first;
    assert!((60..=65 + began.elapsed().as_secs()).contains(&entries), "{entries} entries");
    assert_eq!(site.send(&request(json!({ "name": "web-01", "version": "v5.0.0" }))).await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn changing_agent_info_does_not_fill_the_log() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    let (first, began) = (site.replica().view().index.get(), Instant::now());
    for number in 0..300 {
        let notify = json!({ "type": "notify", "host": { "os": { "name": number.to_string() } } });
        assert_eq!(site.post(&agent, "control", &notify.to_string()).await.status, 200);
    }
    let has_newest = || async {
        let control = site.replica().view().control;
        (control.agents().get(agent.id)?.info.os.name.as_ref()?.as_str() == "299").then_some(())
    };
    until("the newest report is in the log", has_newest).await;
    let entries = site.replica().view().index.get() - first;
    assert!(entries <= u64::from(AgentRate::BURST) + 5 + began.elapsed().as_secs(), "{entries} entries");

    let restart =
        IssueCommand::new(CommandKind::Restart, Selector::Agents(vec![agent.id]), None, Millis::from_secs(600));
    let command = site.issue(&agent, restart).await;
    assert_ne!(site.tasks(&agent, NOTIFY).await, json!([]));
    site.shut_down(&agent).await;
    site.post(&agent, "control", r#"{"type":"startup","version":"v5.0.0"}"#).await;
    site.until_stage(&agent, command, Stage::Confirmed).await;
}
