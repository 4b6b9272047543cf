//! Tests of requests that need no group files.

use muster_wazuh::v5::DEFAULT_PREFIX;
use serde_json::json;

use crate::support::until;
use crate::support::v5::{Identity, Request, Site};

const STARTUP: &str = r#"{"type":"startup","version":"v5.0.0"}"#;
const NOTIFY: &str = r#"{"type":"notify","agent":{"version":"v5.0.0"}}"#;

#[tokio::test(flavor = "multi_thread")]
async fn probe_exists_only_below_the_prefix() {
    let site = Site::start().await;
    for path in [DEFAULT_PREFIX.to_owned(), format!("{DEFAULT_PREFIX}/")] {
        let ready = || async { Some(site.send(&Request::get(&path)).await).filter(|reply| reply.status == 200) };
        let reply = until("the node is ready", ready).await;
        assert_eq!(reply.json(), json!({ "status": "ok", "module": "remoted" }));
    }
    let reply = site.send(&Request::get("/")).await;
    assert_eq!((reply.status, reply.json()), (404, json!({ "error": "not_found" })));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_agents_get_the_authority_that_signed_the_certificate() {
    let site = Site::start().await;
    let reply = site.send(&Request::get("/wazuh-manager/cacerts")).await;
    assert_eq!((reply.status, reply.header("wazuh-ca-generation")), (200, Some("0")));
    assert_eq!(reply.body, site.tls.authority.as_bytes());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registered_agent_starts_notifies_and_stops() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    let startup = site.post(&agent, "control", STARTUP).await;
    assert_eq!((startup.status, &startup.json()["agent"]), (200, &json!({ "groups": ["default"] })));
    assert_eq!(startup.json()["cluster"]["name"], "wazuh", "the name of the cluster, not its id");
    let notify = site.post(&agent, "control", NOTIFY).await;
    assert_eq!((notify.status, &notify.json()["tasks"]), (200, &json!([])));
    let shutdown = site.post(&agent, "control", r#"{"type":"shutdown"}"#).await;
    assert_eq!((shutdown.status, shutdown.json()), (200, json!({})));
    let newer = site.post(&agent, "control", r#"{"type":"startup","version":"v6.0.0"}"#).await;
    assert_eq!((newer.status, newer.json()), (409, json!({ "error": "invalid_version" })));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_an_event_receiver_accepts_all_data() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    for (route, status, body) in [
        ("stateless", 202, ""),
        ("stateful", 200, r#"{"status":"ok"}"#),
        ("config", 200, "{}"),
        ("stats", 200, "{}"),
        ("scan/vd", 200, "{}"),
    ] {
        let reply = site.post(&agent, route, "data").await;
        assert_eq!((reply.status, reply.body), (status, body.as_bytes().to_vec()), "{route}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_8_every_response_has_a_date_header() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    let token = agent.token(site.replica());
    for request in [
        Request::get("/wazuh-manager/"),
        Request::get("/"),
        Request::post("/wazuh-manager/control", &token, STARTUP.as_bytes()),
        Request::post("/wazuh-manager/control", "no token", STARTUP.as_bytes()),
    ] {
        let reply = site.send(&request).await;
        assert!(reply.header("date").is_some_and(|date| date.ends_with(" GMT")), "{request:?}: {reply:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_authentication_returns_its_reason() {
    let site = Site::start().await;
    let agent = site.register_at("web-01", "10.0.0.5").await;
    let other = site.register("web-02").await;
    let unknown = site.register("web-03").await;
    site.remove(&unknown).await;
    let wrong_key = Identity { key: "0f".repeat(32).parse().unwrap(), ..other.clone() };
    for (identity, class) in
        [(&agent, "invalid_signature"), (&wrong_key, "invalid_signature"), (&unknown, "unknown_agent")]
    {
        for route in ["control", "stateless"] {
            let reply = site.post(identity, route, STARTUP).await;
            assert_eq!((reply.status, &reply.json()["code"]), (401, &json!(class)), "{identity:?}");
            assert!(reply.header("www-authenticate").is_some_and(|challenge| challenge.contains(class)));
        }
    }
    let request = Request::post("/wazuh-manager/control", "", STARTUP.as_bytes()).with("authorization", "");
    assert_eq!(site.send(&request).await.json()["code"], "invalid_request");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_can_not_be_read_is_refused() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    let token = agent.token(site.replica());
    let startup = Request::post("/wazuh-manager/control", &token, STARTUP.as_bytes());
    for (request, status) in [
        (startup.clone(), 200),
        (startup.clone().with_plain_body(STARTUP.as_bytes().to_vec()), 200),
        (startup.clone().with("protocol-version", ""), 400),
        (startup.clone().with("protocol-version", "2"), 400),
        (startup.clone().with("content-encoding", "gzip"), 415),
        (startup.clone().with_plain_body(STARTUP.as_bytes().to_vec()).with("content-encoding", "zstd"), 400),
        // The agent can read the response although the node does not need its body.
        (startup.clone().with_plain_body(vec![b' '; 5 << 20]), 413),
        (Request::post("/wazuh-manager/control", &token, &vec![b' '; 5 << 20]), 413),
        (Request::post("/wazuh-manager/enroll", &token, b"{}"), 401),
        (Request::post("/wazuh-manager/enroll", &token, b"{}").with("authorization", ""), 400),
    ] {
        let reply = site.send(&request).await;
        assert_eq!(reply.status, status, "{}", String::from_utf8_lossy(&reply.body));
    }
}
