//! Tests of events, and of the processes that receive them.

use std::path::Path;
use std::sync::{Arc, Mutex};

use muster_control::{Agent, AgentId, Timestamp};
use muster_gateway::v5::{EventReceiver, HttpsGatewayConfig};
use muster_spool::{DiskConfig, Refusal};
use muster_wazuh::v5::Event;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use super::support::{Identity, Request, Site, TIMEOUT, until};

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
    let site = Site::start_with(1, |config| config.events.engine_socket = Some(socket.clone())).await;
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
    let site = Site::start_with(1, |config| config.events.engine_socket = Some(socket.clone())).await;
    let agent = site.register("web-01").await;
    let other = batch(&Identity { id: AgentId::new(7), ..agent.clone() }, &["1:a:two"]);
    assert_eq!(site.post(&agent, "stateless", &(batch(&agent, &["1:a:one"]) + &other)).await.status, 202);
    let request = next(&mut requests).await;
    assert_eq!(request.split_once("\r\n\r\n").unwrap().1, batch(&agent, &["1:a:one", "1:a:two"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_9_agents_keep_their_events_if_too_much_waits_for_the_engine() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let site = Site::start_with(1, |config| {
        config.events.engine_socket = Some(socket.clone());
        config.events.engine_backlog = 150;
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
async fn spool_of_the_engine_refuses_only_the_loudest() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let adapt = |config: &mut HttpsGatewayConfig| {
        config.events.engine_socket = Some(socket.clone());
        let directory = directory.path().join("spool");
        config.events.engine_spool = Some(DiskConfig { directory, size: 1 << 20, disk_reserve: 0 });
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
    accepted.push(events);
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
    let socket = directory.path().join("engine.sock");
    let mut requests = engine(&socket, Vec::new());
    let site = Site::start_with(1, |config| {
        config.events.engine_socket = Some(socket.clone());
        config.events.analysis = Some(Arc::new(Analysis::default()));
    })
    .await;
    let agent = site.register("web-01").await;
    let [refused, accepted] = ["1:a:no space", "1:a:text"].map(|event| batch(&agent, &[event]));
    assert_eq!(site.post(&agent, "stateless", &refused).await.status, 503);
    assert_eq!(site.post(&agent, "stateless", &accepted).await.status, 202);
    assert!(next(&mut requests).await.ends_with(&accepted));
}

#[tokio::test(flavor = "multi_thread")]
async fn events_that_the_engine_cannot_process_do_not_hold_up_others() {
    const ATTEMPTS: usize = 10;
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("engine.sock");
    let mut requests = engine(&socket, vec![500; ATTEMPTS]);
    let site = Site::start_with(1, |config| config.events.engine_socket = Some(socket.clone())).await;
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

/// Analysis daemon that stores the events of agents.
#[derive(Debug, Default)]
pub(crate) struct Analysis(Mutex<Vec<(AgentId, String)>>);

impl EventReceiver for Analysis {
    fn receive(&self, agent: &Agent, events: &[Event<'_>]) -> Result<(), Refusal> {
        if events.iter().any(|event| *event.message == *b"no space") {
            return Err(Refusal::Full);
        }
        let text = |event: &Event<'_>| (agent.id, String::from_utf8_lossy(&event.message).into_owned());
        self.0.lock().unwrap().extend(events.iter().map(text));
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_analysis_daemon_gets_single_events() {
    let analysis = Arc::new(Analysis::default());
    let site = Site::start_with(1, |config| config.events.analysis = Some(analysis.clone())).await;
    let agent = site.register("web-01").await;
    let events = batch(&agent, &["1:a:one\n line", "1:a:two"]);
    assert_eq!(site.post(&agent, "stateless", &events).await.status, 202);
    let expected = ["one\nline", "two"].map(|text| (agent.id, text.to_owned()));
    assert_eq!(*analysis.0.lock().unwrap(), expected);
    let unreadable = Request::post("/wazuh-manager/stateless", &agent.token(site.replica()), b"");
    assert_eq!(site.send(&unreadable.with("content-encoding", "gzip")).await.status, 415);
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_9_agents_keep_their_events_if_too_many_send_at_once() {
    let analysis = Arc::new(Analysis::default());
    let site = Site::start_with(1, |config| {
        config.events.analysis = Some(analysis.clone());
        config.event_bytes = 10;
    })
    .await;
    let agent = site.register("web-01").await;
    assert_eq!(site.post(&agent, "stateless", &batch(&agent, &["1:a:one"])).await.status, 503);
    assert!(analysis.0.lock().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_knows_when_the_process_of_an_agent_started() {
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
