//! What muster reports about a manager: the verdicts, states, logs and settings that the manager has sent.

use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use muster_http::{ApiConfig, LogLevel, LogLine, ProcessLog, UpstreamConfig};
use serde_json::{Value, json};

use super::before;
use super::manager::{Manager, recorded};
use crate::support::layout::Layout;
use crate::support::server::{ApiResponse, Server, config, eventually};

/// Returns the code and the message of the first failed item.
pub(super) fn failure(response: &ApiResponse) -> (u64, String) {
    let error = &response.json()["data"]["failed_items"][0]["error"];
    (error["code"].as_u64().unwrap_or_else(|| panic!("{response:?}")), error["message"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn validation_has_the_verdict_of_the_manager() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let validate = async || server.send("GET /cluster/configuration/validation?nodes_list=node01").await;
    let unreadable = validate().await;
    assert_eq!((unreadable.items(), failure(&unreadable).0), (vec![], 3097), "no verdict is not OK");
    manager.responds("GET /manager/configuration/validation", recorded("valid"));
    assert_eq!(validate().await.items(), [json!({"name": "node01", "status": "OK"})]);
    manager.responds("GET /manager/configuration/validation", recorded("invalid"));
    let (code, message) = failure(&server.send("GET /manager/configuration/validation").await);
    assert!(code == 1908 && message.contains("no_such_element"), "{code}: {message}");
    server.stop().await;
}

#[tokio::test]
async fn validation_outlasts_the_usual_timeouts() {
    let (manager, timeout) = (Manager::start().await, Duration::from_secs(1));
    let server = before(UpstreamConfig { timeout, ..manager.config() }).await;
    manager.state.hangs.store(true, SeqCst);
    let began = Instant::now();
    let (code, message) = failure(&server.send("GET /manager/configuration/validation").await);
    assert!(
        began.elapsed() >= 10 * timeout && code == 3021 && message.contains("upstream.timeout"),
        "{code}: {message}"
    );
    assert_eq!(manager.state.lines(), ["GET /manager/configuration/validation?wait_for_complete=true"]);
    server.stop().await;
}

#[tokio::test]
async fn status_has_the_state_of_the_daemons() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let states = async || {
        let daemons = &server.send("GET /manager/status").await.items()[0];
        ["analysisd", "db", "remoted"].map(|daemon| daemons[format!("wazuh-{daemon}")].as_str().unwrap().to_owned())
    };
    manager.responds("GET /manager/status", recorded("status"));
    assert_eq!(states().await, ["running"; 3]);
    manager.responds("GET /manager/status", recorded("analysisd was killed"));
    assert_eq!(states().await, ["failed", "running", "running"]);
    drop(manager);
    let unreachable = server.send("GET /manager/status").await;
    assert_eq!((unreachable.items(), unreachable.error()), (vec![], 1), "{unreachable:?}");
    server.stop().await;
}

#[tokio::test]
async fn log_has_the_lines_of_the_node_and_of_its_manager() {
    let (manager, log) = (Manager::start().await, ProcessLog::default());
    log.write(LogLine { at_ms: 1_000, level: LogLevel::Info, tag: "muster-raft".to_owned(), text: "old".to_owned() });
    let server = Server::start_with(ApiConfig { upstream: Some(manager.config()), log, ..config() }).await;
    let of_manager = recorded("logs");
    manager.responds("GET /manager/logs", of_manager.clone());
    let texts = |lines: &[Value]| lines.iter().map(|line| line["description"].clone()).collect::<Vec<_>>();
    let expected =
        [texts(of_manager["body"]["data"]["affected_items"].as_array().unwrap()), vec![json!("old")]].concat();
    assert_eq!(texts(&server.send("GET /manager/logs").await.items()), expected);

    manager.responds("GET /manager/logs", recorded("analysisd was killed"));
    let partial = server.send("GET /manager/logs").await;
    assert_eq!((texts(&partial.items()), partial.error()), (vec![json!("old")], 2));
    assert!(failure(&partial).1.contains("ossec.log is missing"), "{partial:?}");
    server.stop().await;
}

#[tokio::test]
async fn node_answers_for_the_daemons_that_it_replaces() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    for path in ["stats/remoted", "configuration/auth/auth", "configuration/request/remote"] {
        let response = server.send(&format!("GET /cluster/node01/{path}")).await;
        assert_eq!((response.items().len(), response.error()), (1, 0), "{response:?}");
    }
    assert_eq!(manager.state.lines(), [""; 0]);
    manager.responds("GET /manager/daemons/stats", recorded("statistics of analysisd"));
    let both = server.send("GET /manager/daemons/stats?daemons_list=wazuh-remoted,wazuh-analysisd").await.items();
    assert_eq!(both.iter().map(|daemon| &daemon["name"]).collect::<Vec<_>>(), ["wazuh-remoted", "wazuh-analysisd"]);
    assert_eq!(manager.state.lines(), ["GET /manager/daemons/stats?daemons_list=wazuh-analysisd"]);
    let both = server.send("GET /manager/daemons/stats?daemons_list=wazuh-analysisd,wazuh-remoted").await.items();
    assert_eq!(both.iter().map(|daemon| &daemon["name"]).collect::<Vec<_>>(), ["wazuh-analysisd", "wazuh-remoted"]);
    server.stop().await;
}

#[tokio::test]
async fn settings_have_the_fields_and_types_of_wazuh() {
    let server = Server::start().await;
    for (section, field, expected) in [
        ("com/cluster", "/node_name", json!("node01")),
        ("request/global", "/global/remoted/agents_disconnection_time", json!(900)),
        ("monitor/global", "/monitord/agents_disconnection_time", json!(900)),
        ("auth/auth", "/auth/force/after_registration_time", json!(3600)),
        ("auth/auth", "/auth/ssl_manager_cert", json!("enrollment.pem")),
        ("request/remote", "/remote/0/queue_size", json!("0")),
    ] {
        let items = server.send(&format!("GET /cluster/node01/configuration/{section}")).await.items();
        assert_eq!(items[0].pointer(field), Some(&expected), "{section}: {items:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn responses_of_the_manager_keep_their_layout() {
    let manager = Manager::start().await;
    let server = before(manager.config()).await;
    let reader = server.user_with("reader", &[("allow", &["cluster:read"], &["node:id:*"])]).await;
    let recorded: Value = serde_json::from_str(include_str!("recorded.json")).unwrap();
    for (name, path) in [
        ("status", "status"),
        ("logs", "logs"),
        ("statistics of analysisd", "daemons/stats"),
        ("cluster section", "configuration"),
    ] {
        let body = &recorded[name]["body"];
        manager.responds(&format!("GET /manager/{path}"), json!({"status": 200, "body": body.to_string()}));
        let response = server.send_as(&reader, &format!("GET /cluster/node01/{path}")).await;
        let differences = Layout::of(&serde_json::from_str(&response.text).unwrap()).differences(&Layout::of(body));
        assert!(!response.items().is_empty() && differences.is_empty(), "{differences:?}: {response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn reader_gets_the_settings_without_secrets() {
    let (own, other) = (Manager::start().await, Manager::start().await);
    let server = before(own.config()).await;
    let api = server.start_other(ApiConfig { upstream: Some(other.config()), ..config() }).await;
    let reader = server.user_with("reader", &[("allow", &["cluster:read"], &["node:id:*"])]).await;
    for (manager, node) in [(&own, "node01"), (&other, "node02")] {
        manager.responds("GET /manager/configuration", recorded("cluster section"));
        let line = format!("GET /cluster/{node}/configuration?section=cluster");
        let (mut whole, masked) = (server.send(&line).await.items(), server.send_as(&reader, &line).await.items());
        assert_eq!(whole[0]["cluster"]["key"].as_str().map(str::len), Some(32));
        whole[0]["cluster"]["key"] = json!("*****");
        assert_eq!(masked, whole);
    }
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn forwarded_change_is_sent_once_and_has_an_audit_record() {
    /// SHA-256 of `abc`.
    const HASH: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    let manager = Manager::start().await;
    let server = before(UpstreamConfig { timeout: Duration::from_secs(3), ..manager.config() }).await;
    let upload = async || {
        let request = server.request("PUT", "/manager/configuration");
        ApiResponse::of(request.header("content-type", "application/octet-stream").body("abc")).await
    };
    for response in ["configuration written", "configuration refused"] {
        manager.responds("PUT /manager/configuration", recorded(response));
        assert_eq!(upload().await.json(), recorded(response)["body"]);
    }
    manager.state.hangs.store(true, SeqCst);
    assert_eq!(upload().await.status, 504);
    let (code, reason) = failure(&server.send("PUT /cluster/analysisd/reload?nodes_list=node01").await);
    assert!(code == 1914 && reason.contains("did not respond within upstream.timeout"), "{reason}");
    assert_eq!((manager.count("PUT /manager/configuration"), manager.count("PUT /manager/analysisd/reload")), (3, 1));

    let read = async || server.send("GET /v1/audit?action=change_manager").await.json()["deeds"].take();
    eventually("each change has a record", async || read().await.as_array().unwrap().len() >= 4).await;
    let records = read().await;
    let of_uploads = records.as_array().unwrap().iter().filter(|record| record.to_string().contains(HASH));
    let mut results: Vec<_> = of_uploads.map(|record| record["result"].as_str().unwrap()).collect();
    results.sort_unstable();
    assert_eq!(results, ["done", "refused", "unknown"], "{records}");
    assert_eq!(records.as_array().unwrap().len(), 4, "the reload has a record too: {records}");
    server.stop().await;
}

#[tokio::test]
async fn scan_starts_on_an_agent_that_has_just_moved() {
    let server = Server::start().await;
    for agent in [server.active("moved", 1, "Wazuh v4.14.7").await, server.never_connected("new").await] {
        server.open(agent, 2, false).await;
    }
    assert_eq!(server.send("GET /agents?status=pending").await.items().len(), 2);
    let named = server.send("PUT /syscheck?agents_list=001,002").await;
    assert_eq!(named.items(), ["001"]);
    assert_eq!(named.failed(), [(1707, vec!["002".to_owned()])]);
    assert_eq!(server.send("PUT /rootcheck").await.items(), ["001"]);
    server.stop().await;
}

#[tokio::test]
async fn scan_starts_on_the_active_agents_that_the_caller_may_scan() {
    let server = Server::start().await;
    server.group("web").await;
    let web = server.active("web-01", 1, "Wazuh v4.14.7").await;
    server.assign(web, "web").await;
    server.active("db-01", 2, "Wazuh v4.14.7").await;
    server.disconnected("db-02", 2).await;
    let named = server.send("PUT /syscheck?agents_list=000,002,003").await;
    assert_eq!(named.items(), ["002"]);
    assert_eq!(named.failed(), [(1703, vec!["000".to_owned()]), (1707, vec!["003".to_owned()])]);
    let token = server.user_with("ops", &[("allow", &["rootcheck:run"], &["agent:group:web"])]).await;
    assert_eq!(server.send_as(&token, "PUT /rootcheck").await.items(), ["001"]);
    assert_eq!(server.send_as(&token, "PUT /syscheck?agents_list=001").await.status, 403);
    assert_eq!(server.view().await.control.commands().count(), 2);
    server.stop().await;
}

#[tokio::test]
async fn managers_reload_one_after_the_other() {
    const TIMEOUT: Duration = Duration::from_secs(3);
    let managers = [Manager::start().await, Manager::start().await];
    let [first, second] = managers.each_ref().map(|manager| UpstreamConfig { timeout: TIMEOUT, ..manager.config() });
    let server = before(first).await;
    let api = server.start_other(ApiConfig { upstream: Some(second), ..config() }).await;
    managers.iter().for_each(|manager| manager.state.hangs.store(true, SeqCst));
    let began = Instant::now();
    let response = server.send("PUT /cluster/analysisd/reload").await;
    assert!(began.elapsed() >= 2 * TIMEOUT, "{response:?}");
    assert_eq!(managers.each_ref().map(|manager| manager.count("PUT /manager/analysisd/reload")), [1, 1]);
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}
