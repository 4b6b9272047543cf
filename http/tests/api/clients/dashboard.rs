//! Requests of the Wazuh dashboard and of other clients that expect a whole Wazuh manager.

use std::time::Duration;

use muster_http::{ApiConfig, ManagerSettings};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::protocol::limits::tls;
use crate::security::permissions::assert_denied;
use crate::support::server::{ApiResponse, Server, USER, config};

/// Returns the first item of a successful response.
async fn item(server: &Server, token: &str, path: &str) -> Value {
    let response = server.send_as(token, &format!("GET {path}")).await;
    assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{path}: {response:?}");
    response.items().into_iter().next().unwrap_or_default()
}

fn with_password() -> ApiConfig {
    let enrollment_password = Some("let-me-in".into());
    ApiConfig { manager: ManagerSettings { enrollment_password, ..ManagerSettings::default() }, ..config() }
}

#[tokio::test]
async fn deploy_page_finds_ports_protocols_and_password() {
    let server = Server::start_with(with_password()).await;
    let settings = ManagerSettings { udp: false, ..ManagerSettings::default() };
    let api = server.start_other(ApiConfig { manager: settings, ..config() }).await;
    let reader = server.user_with("reader", &[("allow", &["cluster:read"], &["node:id:*"])]).await;
    for node in ["cluster/node01", "manager"] {
        let remote = item(&server, &reader, &format!("/{node}/configuration/request/remote")).await;
        assert_eq!(
            (&remote["remote"][0]["connection"], &remote["remote"][0]["port"]),
            (&json!("secure"), &json!("1514"))
        );
        assert_eq!(remote["remote"][0]["protocol"], json!(["TCP", "UDP"]));
        let auth = item(&server, &server.token, &format!("/{node}/configuration/auth/auth")).await;
        assert_eq!((&auth["auth"]["use_password"], &auth["authd.pass"]), (&json!("yes"), &json!("let-me-in")));
        let masked = item(&server, &reader, &format!("/{node}/configuration/auth/auth")).await;
        assert_eq!(masked["authd.pass"], "*****", "the reader may not change the configuration");
    }
    let reads = server.send("GET /v1/audit?action=read_enrollment_password").await.text;
    assert!(reads.contains(r#""read_enrollment_password""#), "{reads}");
    let remote = item(&server, &reader, "/cluster/node02/configuration/request/remote").await;
    assert_eq!(remote["remote"][0]["protocol"], json!(["TCP"]), "the other node answers for itself");
    let auth = item(&server, &server.token, "/cluster/node02/configuration/auth/auth").await;
    assert_eq!((&auth["auth"]["use_password"], auth.get("authd.pass")), (&json!("no"), None));

    let all = server.send("GET /cluster/api/config").await;
    let mut names: Vec<_> = all.items().iter().map(|item| item["node_name"].clone()).collect();
    names.sort_by_key(Value::to_string);
    assert_eq!((names, all.error()), (vec![json!("node01"), json!("node02")], 0));
    api.stop(Duration::from_millis(500)).await;
    server.stop().await;
}

#[tokio::test]
async fn manager_settings_are_read_only() {
    let server = Server::start_with(with_password()).await;
    let whole = item(&server, &server.token, "/manager/configuration").await;
    assert_eq!((&whole["cluster"]["node_name"], &whole["cluster"]["key"]), (&json!("node01"), &json!("*****")));
    assert_eq!(
        item(&server, &server.token, "/manager/configuration?section=auth&field=port").await,
        json!({"auth": {"port": 1515}})
    );
    let file = server.send("GET /cluster/node01/configuration?raw=true").await;
    assert!(file.header("content-type").unwrap().starts_with("application/xml"), "{file:?}");
    assert!(file.text.contains("<port>1514</port>") && !file.text.contains("let-me-in"), "{file:?}");
    assert_eq!(item(&server, &server.token, "/manager/configuration/monitor/internal").await, json!({}));
    let node = || vec!["node01".to_owned()];
    for (line, code) in [
        ("GET /manager/configuration?section=nope", 1106),
        ("GET /manager/configuration?section=auth&field=nope", 1103),
        ("GET /manager/configuration/analysis/global", 1117),
        ("PUT /manager/configuration", 1126),
        ("PUT /cluster/node01/configuration", 1126),
        ("PUT /manager/analysisd/reload", 1914),
    ] {
        let response = server.send(line).await;
        assert_eq!((response.status.as_u16(), response.failed()), (200, vec![(code, node())]), "{line}: {response:?}");
    }
    for (line, status) in [
        ("GET /manager/configuration/auth/remote", 400),
        ("GET /manager/configuration/nope/nope", 400),
        ("GET /manager/configuration?nope=1", 400),
        ("GET /cluster/node01/stats?date=today", 400),
        ("POST /manager/configuration", 405),
    ] {
        assert_eq!(server.send(line).await.status, status, "{line}");
    }
    assert_eq!(server.send("GET /cluster/nope/configuration").await.failed(), [(1730, vec!["nope".to_owned()])]);
    server.stop().await;
}

#[tokio::test]
async fn statistics_cover_muster_but_not_analysis() {
    let server = Server::start().await;
    let daemons = server.send("GET /manager/daemons/stats?daemons_list=wazuh-remoted").await;
    let received = &daemons.items()[0];
    assert_eq!((&received["name"], &received["metrics"]["tcp_sessions"]), (&json!("wazuh-remoted"), &json!(0)));
    assert_eq!(server.send("GET /cluster/node01/daemons/stats").await.error(), 2, "muster has one of three daemons");
    assert_eq!(item(&server, &server.token, "/manager/stats/remoted").await["evt_count"], 0.0);
    assert_eq!(item(&server, &server.token, "/manager/stats/analysisd").await["total_events_decoded"], 0.0);
    assert_eq!(item(&server, &server.token, "/manager/stats/hourly").await["averages"].as_array().unwrap().len(), 24);
    assert_eq!(server.send("GET /manager/stats/weekly").await.items().len(), 7);
    assert_eq!(server.send("GET /manager/stats?date=2026-01-01").await.items(), [json!(null); 0]);
    server.stop().await;
}

/// Read operations of an analysis engine.
const ANALYSIS: [&str; 9] = [
    "/sca/001",
    "/sca/001/checks/cis_debian12?limit=10",
    "/syscheck/001",
    "/rootcheck/001",
    "/syscollector/001/packages",
    "/ciscat/001/results",
    "/rules?search=web",
    "/decoders",
    "/mitre/techniques",
];

#[tokio::test]
async fn missing_analysis_daemon_gives_empty_results() {
    let server = Server::start().await;
    server.silent("agent1", 2).await;
    for path in ANALYSIS {
        let response = server.send(&format!("GET {path}")).await;
        assert_eq!(
            (response.status.as_u16(), response.items(), response.error()),
            (200, vec![], 0),
            "{path}: {response:?}"
        );
        assert!(
            response.json()["message"].as_str().unwrap().contains("muster does not analyze events"),
            "{response:?}"
        );
    }
    let scan = item(&server, &server.token, "/syscheck/001/last_scan").await;
    assert_eq!(scan, json!({"start": null, "end": null}));
    assert_eq!(server.send("GET /sca/999").await.failed()[0].0, 1701);
    for line in ["PUT /logtest", "DELETE /syscheck/001", "PUT /rules/files/a.xml"] {
        let absent = server.send(line).await;
        assert_eq!(
            (absent.status.as_u16(), &absent.json()["type"]),
            (501, &json!("/problems/not-implemented")),
            "{line}"
        );
    }
    let unprivileged = server.user_with("nobody", &[]).await;
    let node = ["/manager/stats", "/cluster/node02/configuration", "/manager/configuration/auth/auth"];
    for path in ANALYSIS.into_iter().filter(|path| !path.starts_with("/lists") && !path.ends_with("/files")).chain(node)
    {
        assert_denied(&server.send_as(&unprivileged, &format!("GET {path}")).await, path);
    }
    for line in ["PUT /syscheck?agents_list=001", "PUT /logtest", "DELETE /syscheck/001", "PUT /manager/configuration"]
    {
        assert_denied(&server.send_as(&unprivileged, line).await, line);
    }
    assert_eq!(ApiResponse::of(server.bare("GET", "/rules")).await.status, 401);
    for line in ["GET /ruleset", "GET /rules/x"] {
        assert_eq!(server.send(line).await.status, 404, "{line}");
    }
    server.stop().await;
}

#[tokio::test]
async fn results_of_an_upstream_manager_are_not_hidden() {
    let manager = ManagerSettings { has_analysis: true, ..ManagerSettings::default() };
    let server = Server::start_with(ApiConfig { manager, ..config() }).await;
    server.silent("agent1", 1).await;
    for (path, id) in [("/sca/001", "001"), ("/rules", "node01"), ("/manager/stats/analysisd", "node01")] {
        let response = server.send(&format!("GET {path}")).await;
        assert_eq!((response.status.as_u16(), response.failed()), (200, vec![(3098, vec![id.to_owned()])]), "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_slash_before_the_query_changes_nothing() {
    let server = Server::start().await;
    let created = server.send_json("POST /security/roles/", json!({"name": "web"})).await;
    assert_eq!(created.items()[0]["id"], 100, "{created:?}");
    assert_eq!(server.send("DELETE /security/roles/?role_ids=100").await.items().len(), 1);
    for line in ["GET /agents/", "GET /groups/default/files/?limit=1", "GET /v1/cluster/", "GET /?pretty=true"] {
        assert_eq!(server.send(line).await.status, 200, "{line}");
    }
    for line in ["GET /agents//", "GET //agents", "GET /nosuch/"] {
        assert_eq!(server.send(line).await.status, 404, "{line}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_query_needs_no_percent_encoding_for_comparisons() {
    let server = Server::start().await;
    for name in ["web-1", "web-2"] {
        server.silent(name, 1).await;
    }
    let mut stream = tls(&server).await;
    // All requests use one connection.
    for (target, expected) in
        [("/agents?q=id>0&select=id", 2), ("/agents?q=id<2;id!=0&select=id", 1), ("/agents?q=name=\"eb-1&select=id", 1)]
    {
        let token = &server.token;
        let request =
            format!("GET {target} HTTP/1.1\r\nhost: x\r\nreferer: /?a=\"<>\"\r\nauthorization: Bearer {token}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        while !response.contains("\"error\":") {
            let mut bytes = [0; 4096];
            let read = stream.read(&mut bytes).await.unwrap();
            assert_ne!(read, 0, "{target}: {response}");
            response.push_str(std::str::from_utf8(&bytes[..read]).unwrap());
        }
        assert_eq!(response.matches("\"id\":").count(), expected, "{target}: {response}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_refused_login_or_token_names_the_credentials_to_use() {
    let server = Server::start().await;
    let login = ApiResponse::of(server.bare("POST", "/security/user/authenticate").basic_auth("x", Some("y"))).await;
    assert_eq!(
        (login.status.as_u16(), login.header("www-authenticate")),
        (401, Some("Basic realm=\"muster\", charset=\"UTF-8\""))
    );
    let missing = ApiResponse::of(server.bare("GET", "/agents")).await;
    assert_eq!((missing.status.as_u16(), missing.header("www-authenticate")), (401, Some("Bearer realm=\"muster\"")));
    let invalid = ApiResponse::of(server.bare("GET", "/v1/cluster").bearer_auth("x.y.z")).await;
    let expected = "Bearer realm=\"muster\", error=\"invalid_token\"";
    assert_eq!((invalid.status.as_u16(), invalid.header("www-authenticate")), (401, Some(expected)));
    server.stop().await;
}

#[tokio::test]
async fn the_reported_version_decides_which_agents_are_outdated() {
    let manager_version = "4.13.1".parse().unwrap();
    let server = Server::start_with(ApiConfig { manager_version, ..config() }).await;
    for (name, version) in [("old", "Wazuh v4.9.2"), ("same", "Wazuh v4.13.1"), ("newer", "Wazuh v4.13.2")] {
        server.active(name, 1, version).await;
    }
    assert_eq!(server.send("GET /").await.json()["data"]["api_version"], "4.13.1");
    assert_eq!(server.send("GET /agents?agents_list=000&select=version").await.items()[0]["version"], "Wazuh v4.13.1");
    assert_eq!(server.send("GET /agents/outdated?select=id").await.items(), [json!({"id": "001"})]);
    let upgrade = server.send("PUT /agents/upgrade?agents_list=001,002").await;
    assert_eq!((upgrade.items().len(), upgrade.failed()), (1, vec![(1822, vec!["002".to_owned()])]));
    assert_eq!(server.send("PUT /agents/upgrade?agents_list=003&upgrade_version=4.14.0").await.error(), 1823);
    server.stop().await;
}

#[tokio::test]
async fn write_with_an_idempotency_key_is_applied_once() {
    let server = Server::start().await;
    for name in ["one", "two"] {
        server.active(name, 1, "Wazuh v4.9.2").await;
    }
    let keyed = async |key: &'static str, line: &str, body: Value| {
        let (method, path) = line.split_once(' ').unwrap();
        let request = server.request(method, path).header("idempotency-key", key);
        ApiResponse::of(if body.is_null() { request } else { request.json(&body) }).await
    };
    for (key, line, body) in [
        ("restart", "PUT /agents/restart", json!(null)),
        ("listed", "PUT /agents/reconnect?agents_list=001,999", json!({})),
        ("upgrade", "PUT /agents/upgrade?agents_list=all&version=4.9.2", json!(null)),
        ("agent", "POST /agents", json!({"name": "three"})),
        ("user", "POST /security/users", json!({"username": "auditor", "password": "Secret.Password.2"})),
        ("group", "POST /groups", json!({"group_id": "web"})),
        ("removal", "DELETE /agents?agents_list=001&status=all&older_than=0s&name=one", json!(null)),
    ] {
        let first = keyed(key, line, body.clone()).await;
        let again = keyed(key, line, body).await;
        assert_eq!((first.status.as_u16(), &first.text), (200, &again.text), "{line}: {first:?}");
        assert_eq!(first.header("muster-command"), again.header("muster-command"));
    }
    assert_eq!(server.send("GET /v1/commands").await.json()["total"], 3);
    for password in ["Secret.Password.3", USER.1] {
        let changed = keyed("password", "PUT /security/users/100", json!({"password": password})).await;
        assert_eq!((changed.status.as_u16(), changed.error()), (200, 0), "{changed:?}");
    }
    server.log_in("auditor").await;
    let other = keyed("restart", "PUT /agents/restart?agents_list=002", json!(null)).await;
    assert_eq!(other.status, 409, "the key belongs to another request: {other:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_refusal_names_the_cause() {
    let server = Server::start().await;
    server.silent("agent1", 1).await;
    assert_eq!(server.send("GET /agents?agents_list=000,%20001&select=id&sort=+id").await.items().len(), 2);
    let long = "g".repeat(129);
    for (line, body, cause) in [
        ("GET /agents?agents_list=1", json!(null), "'1' is not a valid agent id (at least 3 digits"),
        ("GET /agents?older_than=1w", json!(null), "'1w' is not a valid duration"),
        ("GET /agents?limit=1&limit=2", json!(null), "with different values"),
        ("POST /groups", json!({"group_id": long}), "has 129 characters"),
        ("POST /agents", json!({"name": ["x"]}), "body: name: invalid type: sequence, expected a string"),
        (
            "POST /v1/commands",
            json!({"kind": "restart", "selector": {"all": true}, "offline": true}),
            "body: offline: expected \"fail\" or \"wait\", found true",
        ),
    ] {
        let response = if body.is_null() { server.send(line).await } else { server.send_json(line, body).await };
        let json = response.json();
        assert_eq!(response.status, 400, "{line}");
        assert!(json["detail"].as_str().unwrap().contains(cause), "{line}: {response:?}");
    }
    server.stop().await;
}
