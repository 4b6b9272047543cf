//! Tests of events, and of the processes that receive them.

use std::path::Path;

use muster_control::{AgentId, Timestamp};
use muster_gateway::events::EventsConfig;
use muster_gateway::v5::HttpsGatewayConfig;
use muster_spool::DiskConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixDatagram, UnixListener};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use crate::support::v5::{Identity, Request, SharedConfig, Site};
use crate::support::{TIMEOUT, until};

const STARTUP: &str = r#"{"type":"startup","version":"v5.0.0"}"#;

pub(crate) fn batch(agent: &Identity, events: &[&str]) -> String {
    let events: String = events.iter().map(|event| format!("E {event}\n")).collect();
    format!("H {{\"wazuh\":{{\"agent\":{{\"id\":\"{}\"}}}}}}\n{events}", agent.id)
}

/// Engine that answers each request with the next of these statuses, and then with 200. Returns the requests.
fn engine(socket: &Path, statuses: Vec<u16>) -> UnboundedReceiver<String> {
    let listener = UnixListener::bind(socket).unwrap();
    let (sender, requests) = unbounded_channel();
    tokio::spawn(async move {
        let mut statuses = statuses.into_iter();
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !is_complete(&request) {
                assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0, "the request ended early");
            }
            let status = statuses.next().unwrap_or(200);
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
            _ = sender.send(String::from_utf8(request).unwrap()); // the test may have ended
        }
    });
    requests
}

fn is_complete(request: &[u8]) -> bool {
    let Some((head, body)) = std::str::from_utf8(request).ok().and_then(|text| text.split_once("\r\n\r\n")) else {
        return false;
    };
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).expect("the length is known");
    body.len() == length.parse::<usize>().unwrap()
}

async fn next(requests: &mut UnboundedReceiver<String>) -> String {
    timeout(TIMEOUT, requests.recv()).await.expect("a request before the timeout").expect("the engine runs")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_engine_gets_each_batch_in_parts_that_it_accepts() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let mut requests = engine(&socket, vec![503, 413]);
    let site = Site::start_with(1, |config| config.engine.socket = Some(socket.clone())).await;
    let agent = site.register("web-01").await;
    let whole = batch(&agent, &["1:a:one", "1:a:two"]);
    assert_eq!(site.post(&agent, "stateless", &whole).await.status, 202);
    for why in ["the engine was busy", "it was too large"] {
        let request = next(&mut requests).await;
        let (head, body) = request.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("POST /events/enriched HTTP/1.1\r\n"), "{head}");
        assert!(head.contains("x-wazuh-agent-id: 001") && head.contains("application/x-ndjson"), "{head}");
        assert_eq!(body, whole, "{why}");
    }
    for event in ["1:a:one", "1:a:two"] {
        assert!(next(&mut requests).await.ends_with(&batch(&agent, &[event])));
    }
    let other = batch(&Identity { id: AgentId::new(7), ..agent.clone() }, &["1:a:b"]);
    assert_eq!(site.post(&agent, "stateless", &other).await.status, 400, "it names another agent");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_engine_gets_no_second_header_line() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let mut requests = engine(&socket, Vec::new());
    let site = Site::start_with(1, |config| config.engine.socket = Some(socket.clone())).await;
    let agent = site.register("web-01").await;
    let other = batch(&Identity { id: AgentId::new(7), ..agent.clone() }, &["1:a:two"]);
    assert_eq!(site.post(&agent, "stateless", &(batch(&agent, &["1:a:one"]) + &other)).await.status, 202);
    let request = next(&mut requests).await;
    assert_eq!(request.split_once("\r\n\r\n").unwrap().1, batch(&agent, &["1:a:one", "1:a:two"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_9_batch_is_refused_if_the_engine_backlog_is_full() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let site = Site::start_with(1, |config| {
        config.engine.socket = Some(socket.clone());
        config.engine.backlog = 150;
    })
    .await;
    let agent = site.register("web-01").await;
    let events = batch(&agent, &["1:a:text that is longer than a short one"]);
    assert!(events.len() > 50 && events.len() <= 100);
    let statuses = [site.post(&agent, "stateless", &events).await, site.post(&agent, "stateless", &events).await];
    assert_eq!(statuses.map(|reply| reply.status), [202, 503]);
    let large = batch(&agent, &["1:a:b"; 20]);
    assert_eq!(site.post(&agent, "stateless", &large).await.status, 413, "the agent has to split it");
    let mut requests = engine(&socket, Vec::new());
    next(&mut requests).await;
    let is_accepted = || async { (site.post(&agent, "stateless", &events).await.status == 202).then_some(()) };
    until("there is space again", is_accepted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_engine_spool_refuses_only_the_largest_sender() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let adapt = |config: &mut HttpsGatewayConfig| {
        config.engine.socket = Some(socket.clone());
        let directory = directory.path().join("spool");
        config.engine.spool = Some(DiskConfig { directory, size: Some(1 << 20), disk_reserve: 0 });
    };
    let site = Site::start_with(1, adapt).await;
    let (loud, quiet) = (site.register("loud").await, site.register("quiet").await);
    assert_eq!(site.spool_fault(), None);
    let mut accepted = Vec::new();
    for number in 0..12 {
        let events = batch(&loud, &[&format!("1:a:{number} {}", "x".repeat(100_000))]);
        let status = site.post(&loud, "stateless", &events).await.status;
        assert_eq!(status, if number < 9 { 202 } else { 503 });
        accepted.extend((status == 202).then_some(events));
    }
    let events = batch(&quiet, &["1:a:text"]);
    assert_eq!(site.post(&quiet, "stateless", &events).await.status, 202);
    accepted.insert(1, events); // it passes the backlog
    assert!(site.spool_fault().unwrap().contains("the engine is full, and agent 001"));
    site.stop().await;
    let mut requests = engine(&socket, Vec::new());
    let _restarted = Site::start_with(1, adapt).await;
    for events in accepted {
        assert!(next(&mut requests).await.ends_with(&events));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_batch_reaches_no_receiver() {
    let directory = tempfile::tempdir().unwrap();
    let (socket, queue) = (directory.path().join("engine.sock"), directory.path().join("queue"));
    let mut requests = engine(&socket, Vec::new());
    let events = EventsConfig { socket: Some(queue.clone()), backlog: 1_000, ..EventsConfig::default() };
    let shared = SharedConfig { events, ..SharedConfig::default() };
    let site = Site::start_sharing(1, shared, |config| config.engine.socket = Some(socket.clone())).await;
    let agent = site.register("web-01").await;
    let [first, refused, last] = ["f", "r", "l"].map(|letter| batch(&agent, &[&format!("1:a:{}", letter.repeat(600))]));
    assert_eq!(site.post(&agent, "stateless", &first).await.status, 202);
    assert_eq!(site.post(&agent, "stateless", &refused).await.status, 503, "the first one waits for the daemon");
    let daemon = UnixDatagram::bind(queue).unwrap();
    assert!(next_event(&daemon).await.ends_with('f'));
    let is_accepted = || async { (site.post(&agent, "stateless", &last).await.status == 202).then_some(()) };
    until("there is space again", is_accepted).await;
    assert!(next_event(&daemon).await.ends_with('l'));
    for events in [first, last] {
        assert!(next(&mut requests).await.ends_with(&events));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_that_the_engine_rejects_does_not_block_others() {
    const ATTEMPTS: usize = 10;
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let mut requests = engine(&socket, vec![500; ATTEMPTS]);
    let site = Site::start_with(1, |config| config.engine.socket = Some(socket.clone())).await;
    let agent = site.register("web-01").await;
    let [bad, good] = ["1:a:bad", "1:a:good"].map(|event| batch(&agent, &[event]));
    for events in [&bad, &good] {
        assert_eq!(site.post(&agent, "stateless", events).await.status, 202);
    }
    for _ in 0..ATTEMPTS {
        assert!(next(&mut requests).await.ends_with(&bad));
    }
    assert!(next(&mut requests).await.ends_with(&good));
}

/// Returns the next event that the analysis daemon gets.
pub(crate) async fn next_event(daemon: &UnixDatagram) -> String {
    let mut bytes = [0; 1024];
    let length = timeout(TIMEOUT, daemon.recv(&mut bytes)).await.expect("an event before the timeout").unwrap();
    String::from_utf8(bytes[..length].to_vec()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_analysis_daemon_gets_single_events() {
    let directory = tempfile::tempdir().unwrap();
    let queue = directory.path().join("queue");
    let daemon = UnixDatagram::bind(&queue).unwrap();
    let site = Site::start_forwarding(queue, |_| {}).await;
    let agent = site.register("web-01").await;
    let events = batch(&agent, &["1:a:one\n line", "1:a:two"]);
    assert_eq!(site.post(&agent, "stateless", &events).await.status, 202);
    for text in ["one\nline", "two"] {
        assert_eq!(next_event(&daemon).await, format!("1:[001] (web-01) any->a:{text}"));
    }
    let unreadable = Request::post("/wazuh-manager/stateless", &agent.token(site.replica()), b"");
    assert_eq!(site.send(&unreadable.with("content-encoding", "gzip")).await.status, 415);
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_9_batch_is_refused_if_the_receive_buffers_are_full() {
    let directory = tempfile::tempdir().unwrap();
    let queue = directory.path().join("queue");
    let daemon = UnixDatagram::bind(&queue).unwrap();
    let site = Site::start_forwarding(queue, |config| config.event_bytes = 10).await;
    let agent = site.register("web-01").await;
    assert_eq!(site.post(&agent, "stateless", &batch(&agent, &["1:a:one"])).await.status, 503);
    assert!(daemon.try_recv(&mut [0; 1]).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn start_time_of_the_agent_process_is_committed() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.post(&agent, "control", STARTUP).await;
    let polling = || {
        let control = site.replica().view().control;
        control.agents().get(agent.id).and_then(|agent| agent.polling.as_deref().cloned())
    };
    until("the agent has a session", || async { polling() }).await;
    let start = r#"1:wazuh-agent:{"event.action":"agent-start","event.start":"2027-01-15T07:59:58Z"}"#;
    assert_eq!(site.post(&agent, "stateless", &batch(&agent, &[start])).await.status, 202);
    let started_at = until("the start is known", || async { polling()?.process_started_at }).await;
    assert_eq!(started_at, Timestamp::from_secs(1_799_999_998));
}
