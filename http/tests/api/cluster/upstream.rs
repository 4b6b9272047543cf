//! The upstream manager: permissions of callers, forwarded requests, and errors of the manager.

mod answers;
mod listings;
mod manager;
mod restarts;
mod scan_results;

use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use muster_http::{Api, ApiConfig, StartError, TlsIdentity, UpstreamConfig};
use prometheus_client::registry::Registry;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

pub(crate) use manager::unreachable_upstream;
use manager::{Manager, PART};

use crate::protocol::limits::tls;
use crate::protocol::shares::begin;
use crate::security::permissions::{PolicySpec, assert_denied};
use crate::support::server::{ApiResponse, Server, WAIT_TIMEOUT, client, config, eventually};

async fn before(upstream: UpstreamConfig) -> Server {
    Server::start_with(ApiConfig { upstream: Some(upstream), ..config() }).await
}

#[track_caller]
fn assert_problem(response: &ApiResponse, status: u16, kind: &str) {
    assert_eq!((response.status.as_u16(), &response.json()["type"]), (status, &json!(kind)), "{response:?}");
    assert!(response.header("content-type").unwrap().starts_with("application/problem+json"));
}

#[tokio::test]
async fn request_and_response_are_forwarded_unchanged() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let list = server.send("GET /rules?limit=3&q=id%3E5;level=3&pretty=true").await;
    assert_eq!((list.status.as_u16(), &*list.text), (200, "{\n   \"data\": {}\n}"));
    assert_eq!(list.header("content-type"), Some("application/json"));
    assert_eq!((list.header("server"), list.header("cache-control")), (Some("Wazuh"), Some("no-store")));
    let upload = server.request("PUT", "/rules/files/a.xml?overwrite=true");
    let upload = upload.header("content-type", "application/octet-stream").header("cookie", "a=b").body("<group/>");
    let upload = ApiResponse::of(upload).await;
    assert_eq!((upload.status.as_u16(), upload.header("content-type")), (418, Some("text/odd")));
    assert_eq!(upload.text, "as it is");

    let received = std::mem::take(&mut *manager.state.received.lock().unwrap());
    let lines: Vec<_> = received.iter().map(|received| &*received.line).collect();
    assert_eq!(lines, ["GET /rules?limit=3&q=id%3E5;level=3&pretty=true", "PUT /rules/files/a.xml?overwrite=true"]);
    assert_eq!(&*received[1].body, b"<group/>");
    assert_eq!(received[1].headers["content-type"], "application/octet-stream");
    for received in received {
        assert!(!format!("{received:?}").contains(&server.token), "the caller's token left muster: {received:?}");
        assert!(!received.headers.contains_key("cookie"), "{received:?}");
    }
    assert_eq!(manager.state.logins.load(SeqCst), 1, "one login for all");
    server.stop().await;
}

#[tokio::test]
async fn long_response_is_streamed_with_backpressure() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    manager.state.parts.add_permits(1);
    let mut response = server.request("GET", "/rules/files/long.xml").send().await.unwrap();
    let mut first = 0;
    while first < PART {
        first += response.chunk().await.unwrap().unwrap().len();
    }
    assert_eq!(
        (first, manager.state.made.load(SeqCst)),
        (PART, 1),
        "the first part arrives before the second one exists"
    );

    const MANY: usize = 4096;
    manager.state.parts.add_permits(MANY);
    let (mut seen, mut rests) = (0, 0);
    eventually("without a reader, no more parts are created", async || {
        let made = manager.state.made.load(SeqCst);
        rests = if made == seen { rests + 1 } else { 0 };
        seen = made;
        rests == 50
    })
    .await;
    assert!(seen < MANY / 2, "{seen} parts of {MANY} were buffered without a reader");
    drop(response);
    server.stop().await;
}

#[tokio::test]
async fn upstream_token_is_renewed_on_expiry_or_rejection() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let state = &manager.state;
    assert_eq!(server.send("GET /rules").await.status, 200);
    state.forgets.store(true, SeqCst);
    assert_eq!(server.send("GET /rules").await.status, 200);
    assert_eq!((state.logins.load(SeqCst), state.lines().len()), (2, 3), "the request is repeated with a new token");

    state.life.store(0, SeqCst);
    state.forgets.store(true, SeqCst);
    for _ in 0..2 {
        assert_eq!(server.send("GET /rules").await.status, 200);
    }
    assert_eq!((state.logins.load(SeqCst), state.lines().len()), (4, 3), "an expiring token is not sent");

    state.refuses.store(true, SeqCst);
    for _ in 0..5 {
        assert_problem(&server.send("GET /rules").await, 502, "/problems/upstream");
    }
    assert_eq!(state.logins.load(SeqCst), 5, "a manager blocks users after too many failed logins");
    server.stop().await;
}

#[tokio::test]
async fn denied_request_is_not_forwarded() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    server.group("web").await;
    for name in ["agent1", "agent2"] {
        server.silent(name, 1).await;
    }
    server.assign("001".parse().unwrap(), "web").await;
    let statements: &[PolicySpec<'_>] = &[
        ("allow", &["rules:read", "rules:delete"], &["rule:file:mine.xml"]),
        ("allow", &["rules:update", "task:status"], &["*:*:*"]),
        ("allow", &["lists:read"], &["list:file:*", "list:file:open"]),
        ("deny", &["lists:read"], &["list:file:secret"]),
        ("allow", &["syscheck:read"], &["agent:group:web"]),
        ("allow", &["cluster:read"], &["node:id:node01"]),
    ];
    let token = server.user_with("ops", statements).await;
    for line in [
        "GET /rules?filename=other.xml",
        "GET /rules/files/other.xml",
        "DELETE /rules/files/other.xml",
        "PUT /rules/files/other.xml?overwrite=true",
        "GET /decoders",
        "GET /decoders/files/mine.xml",
        "GET /lists?filename=secret",
        "GET /lists/files/secret",
        "GET /syscheck/002",
        "GET /syscheck/999",
        "DELETE /syscheck/001",
        "GET /syscollector/001/os",
        "GET /mitre/groups",
        "PUT /logtest",
        "POST /events",
        "PUT /manager/configuration",
        "PUT /manager/analysisd/reload",
        "GET /cluster/node02/configuration",
    ] {
        assert_denied(&server.send_as(&token, line).await, line);
    }
    assert_eq!(ApiResponse::of(server.bare("GET", "/rules")).await.status, 401);
    let stale = server.request("GET", "/rules").header("muster-consistency", "stale");
    assert_eq!(ApiResponse::of(stale).await.status, 400, "permissions require the current state");
    assert_eq!((manager.state.lines(), manager.state.logins.load(SeqCst)), (vec![], 0));

    let may = [
        ("GET /rules/files/mine.xml", "GET /rules/files/mine.xml"),
        ("PUT /rules/files/mine.xml?overwrite=true", "PUT /rules/files/mine.xml?overwrite=true"),
        ("PUT /rules/files/other.xml", "PUT /rules/files/other.xml"),
        ("GET /lists/files/open", "GET /lists/files/open"),
        ("GET /syscheck/001/last_scan", "GET /syscheck/001/last_scan"),
        ("GET /manager/stats/hourly", "GET /manager/stats/hourly"),
        ("GET /cluster/node01/stats?date=2026-01-01", "GET /manager/stats?date=2026-01-01"),
    ];
    for (line, received) in may {
        assert_eq!(server.send_as(&token, line).await.status, 418, "{line}");
        assert_eq!(manager.state.lines(), [received]);
    }
    server.stop().await;
}

#[tokio::test]
async fn cluster_and_agent_operations_are_not_forwarded() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let of_node = async |name: &str| server.send(&format!("GET /cluster/{name}/configuration")).await.failed();
    assert_eq!(of_node("node02").await, [(3099, vec!["node02".into()])]);
    assert_eq!(of_node("nobody").await, [(1730, vec!["nobody".into()])]);
    server.silent("agent1", 2).await;
    assert_eq!(server.send("GET /syscheck/001").await.failed(), [(3099, vec!["node02".into()])]);
    // Managers still have data of removed agents.
    assert_eq!(server.send("GET /rootcheck/002").await.status, 404);
    for line in [
        "GET /sca/002",
        "GET /syscollector/002/os",
        "GET /ciscat/002/results",
        "DELETE /syscheck/002",
        "DELETE /rootcheck/002",
    ] {
        let response = server.send(line).await;
        assert_eq!((response.status.as_u16(), response.failed()), (200, vec![(1701, vec!["002".into()])]), "{line}");
    }
    for line in ["PUT /syscheck", "PUT /rootcheck"] {
        assert_eq!(server.send(line).await.items(), ["001"], "{line}");
    }
    assert_eq!(server.send("GET /rules/x").await.status, 404, "Wazuh has no such path");
    assert_eq!(server.send("PUT /rules").await.status, 405);
    assert_eq!(manager.state.lines(), [""; 0]);
    server.stop().await;
}

#[tokio::test]
async fn request_for_another_node_goes_to_its_manager() {
    let (own, other) = (Manager::start().await, Manager::start().await);
    let server = before(own.config()).await;
    let api = server.start_other(ApiConfig { upstream: Some(other.config()), ..config() }).await;
    server.silent("agent1", 2).await;
    for (line, received) in [
        ("GET /cluster/node02/configuration?section=auth", "GET /manager/configuration?section=auth"),
        ("GET /cluster/node02/stats/hourly", "GET /manager/stats/hourly"),
        ("PUT /cluster/node02/configuration", "PUT /manager/configuration"),
        ("GET /sca/001?limit=3", "GET /sca/001?limit=3"),
    ] {
        let response = server.send(line).await;
        assert_eq!((response.status.as_u16(), &*response.text), (418, "as it is"), "{line}: {response:?}");
        assert_eq!((other.state.lines(), own.state.lines()), (vec![received.to_owned()], vec![]), "{line}");
    }
    // The reply is longer than a message between nodes.
    let long = server.send("GET /syscheck/001?long=true").await;
    assert_eq!((long.status.as_u16(), long.text.len()), (200, 9 * PART));

    // So is this body.
    let body: Vec<u8> = (0..9 * PART).map(|at| (at % 251) as u8).collect();
    let upload = server.request("PUT", "/cluster/node02/configuration").body(body.clone());
    assert_eq!(ApiResponse::of(upload).await.status, 418);
    assert!(other.state.received.lock().unwrap().pop().unwrap().body == body);

    other.state.refuses.store(true, SeqCst);
    other.state.forgets.store(true, SeqCst);
    assert_problem(&server.send("GET /cluster/node02/stats").await, 502, "/problems/upstream");
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn read_waits_for_the_api_of_a_node_that_has_just_started() {
    let server = Server::start().await;
    let start = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        server.start_other(config()).await
    };
    let (response, api) = tokio::join!(server.send("GET /cluster/configuration/validation"), start);
    assert_eq!((response.items().len(), response.failed()), (2, vec![]));
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn rule_test_goes_to_the_first_host_whose_manager_responds() {
    let (own, other) = (Manager::start().await, Manager::start().await);
    let server = before(own.config()).await;
    let api = server.start_other(ApiConfig { upstream: Some(other.config()), ..config() }).await;
    let url = format!("https://{}/logtest", api.addresses().next().unwrap());
    let through_other = async || ApiResponse::of(client().put(&url).bearer_auth(&server.token)).await.status;
    assert_eq!((server.send("PUT /logtest").await.status.as_u16(), through_other().await.as_u16()), (418, 418));
    assert_eq!((own.state.lines().len(), other.state.lines().len()), (2, 0));
    own.responds("PUT /logtest", json!({"status": 500, "body": {}}));
    assert_eq!((server.send("PUT /logtest").await.status.as_u16(), through_other().await.as_u16()), (418, 418));
    assert_eq!(other.state.lines(), ["PUT /logtest"; 2]);
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn only_one_rule_test_waits_for_a_hung_manager() {
    let (own, other) = (Manager::start().await, Manager::start().await);
    let server = before(UpstreamConfig { timeout: Duration::from_secs(3), ..own.config() }).await;
    let api = server.start_other(ApiConfig { upstream: Some(other.config()), ..config() }).await;
    own.responds("PUT /logtest", json!({"status": 200, "body": {}}));
    own.state.hangs.store(true, SeqCst);
    for _ in 0..6 {
        assert_eq!(server.send("PUT /logtest").await.status, 418);
    }
    assert!(own.count("PUT /logtest") < 6, "each test has waited for the hung manager");
    own.state.hangs.store(false, SeqCst);
    eventually("tests return to the first host", async || server.send("PUT /logtest").await.status == 200).await;
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn ambiguous_path_never_reaches_the_manager() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    for path in [
        "/rules/../security/users",
        "/rules/files/..",
        "/rules/files/%2e%2e",
        "/rules/files/.%2E/../../security/users",
        "/rules/files/..%2f..%2fsecurity%2fusers",
        "/rules//files",
        "//rules",
        "/rules/files/a.xml%00",
        "/rules/files/a.xml%0d%0ax:y",
        "/rules/files/a.xml;b",
        "/rules\\..\\security",
        "/cluster/%2e%2e/configuration",
        "/syscheck/001%2flast_scan",
    ] {
        let mut stream = tls(&server).await;
        let head = format!(
            "GET {path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {}\r\nconnection: close\r\n\r\n",
            server.token
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut response = Vec::new();
        _ = stream.read_to_end(&mut response).await; // the connection may end without a TLS close message
        let response = String::from_utf8(response).unwrap();
        assert!(response.starts_with("HTTP/1.1 40"), "{path}: {response}");
        assert_eq!(manager.state.lines(), [""; 0], "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn hanging_manager_times_out_and_blocks_no_others() {
    let manager = Manager::start().await;
    let limits = UpstreamConfig { timeout: Duration::from_secs(5), max_requests: 1, ..manager.config() };
    let server = before(limits).await;
    assert_eq!(server.send("GET /rules").await.status, 200);
    manager.state.hangs.store(true, SeqCst);
    let start = Instant::now();
    let hanging = async || (server.send("GET /rules").await, start.elapsed());
    let other = async {
        eventually("a request hangs", async || manager.state.received.lock().unwrap().len() >= 2).await;
        (server.send("GET /agents").await, start.elapsed())
    };
    let ((first, first_end), (second, second_end), (other, other_end)) = tokio::join!(hanging(), hanging(), other);
    assert_eq!(other.status, 200);
    assert!(other_end < first_end.min(second_end), "the other request waited for the manager: {other_end:?}");
    let mut kinds = [&first, &second].map(|response| response.json()["type"].as_str().unwrap().to_owned());
    kinds.sort();
    // The second request started when the first one timed out, or it did not start at all.
    assert!(kinds.iter().all(|kind| ["/problems/upstream-timeout", "/problems/unavailable"].contains(&&**kind)));
    assert!(kinds.contains(&"/problems/upstream-timeout".to_owned()), "{kinds:?}");
    assert_problem(&server.send("DELETE /rules/files/a.xml").await, 504, "/problems/outcome-unknown");
    assert!(start.elapsed() < WAIT_TIMEOUT, "{:?}", start.elapsed());
    manager.state.hangs.store(false, SeqCst);
    assert_eq!(server.send("GET /rules").await.status, 200, "no permit was lost");
    assert_problem(&server.send("GET /mitre/tactics").await, 502, "/problems/upstream");
    server.stop().await;
}

#[tokio::test]
async fn one_user_has_half_of_the_requests_to_the_manager() {
    let manager = Manager::start().await;
    let server = before(UpstreamConfig { timeout: WAIT_TIMEOUT * 10, max_requests: 2, ..manager.config() }).await;
    let busy = server.log_in("other").await;
    manager.state.hangs.store(true, SeqCst);
    let mut held = Vec::new();
    for _ in 0..3 {
        held.push(begin(&server, &busy, "GET /rules", "").await);
    }
    let has_received = |count| manager.state.received.lock().unwrap().len() >= count;
    eventually("the first request reaches the manager", async || has_received(1)).await;
    held.push(begin(&server, &server.token, "GET /decoders", "").await);
    eventually("a second request reaches the manager", async || has_received(2)).await;
    assert_eq!(manager.state.lines(), ["GET /rules", "GET /decoders"]);
    server.stop().await;
}

#[tokio::test]
async fn unreachable_and_untrusted_managers_differ_in_error() {
    let (manager, other) = (Manager::start().await, Manager::start().await);
    let untrusted = UpstreamConfig { certificates_pem: other.certificate_pem.clone(), ..manager.config() };
    for (upstream, word) in [(untrusted, "upstream.ca"), (unreachable_upstream(), "upstream.url")] {
        let server = before(upstream).await;
        let response = server.send("GET /rules").await;
        assert_problem(&response, 502, "/problems/upstream");
        assert!(response.json()["detail"].as_str().unwrap().contains(word), "{response:?}");
        server.stop().await;
    }
    assert_eq!(manager.state.logins.load(SeqCst), 0, "an unknown server receives no password");
}

#[tokio::test]
async fn invalid_upstream_config_fails_at_startup() {
    let manager = Manager::start().await;
    let server = Server::start().await;
    for upstream in [
        UpstreamConfig { url: "http://127.0.0.1".to_owned(), ..manager.config() },
        UpstreamConfig { certificates_pem: "no certificate".to_owned(), ..manager.config() },
    ] {
        let config = ApiConfig { upstream: Some(upstream), ..config() };
        let identity = TlsIdentity::self_signed(vec![]).unwrap();
        let started = Api::start(
            config,
            server.replica().clone(),
            server.agents.clone(),
            &identity.load().unwrap(),
            Registry::default(),
        );
        assert!(matches!(started, Err(StartError::Upstream(_))));
    }
    server.stop().await;
}
