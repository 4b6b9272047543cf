//! `/openapi.json` and `/docs`. `openapi_conformance.rs` compares the responses of all tests with the document.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::process::Command;

use crate::support::openapi_conformance::{DOCUMENT, paths_of};
use crate::support::server::{ApiResponse, Server, USER, config_with};

/// Returns the path with example values for its variables.
pub(crate) fn filled_in(path: &str, methods: &Value) -> String {
    let parameters =
        methods.as_object().unwrap().values().flat_map(|operation| operation["parameters"].as_array().unwrap());
    let variables = parameters.filter(|parameter| parameter["in"] == "path");
    variables.fold(path.to_owned(), |path, variable| {
        let (name, schema) = (variable["name"].as_str().unwrap(), &variable["schema"]);
        let value =
            [&schema["examples"][0], &schema["enum"][0], &schema["minimum"]].into_iter().find(|it| !it.is_null());
        let value = value.map_or("x".to_owned(), |value| value.as_str().map_or(value.to_string(), str::to_owned));
        path.replace(&format!("{{{name}}}"), &value)
    })
}

#[tokio::test]
async fn document_lists_exactly_the_served_operations() {
    let server = Server::start().await;
    let served = ApiResponse::of(server.bare("GET", "/openapi.json")).await;
    assert_eq!(served.json(), *DOCUMENT);
    for (path, methods) in DOCUMENT["paths"].as_object().unwrap() {
        let path = filled_in(path, methods);
        let response = ApiResponse::of(server.bare("PATCH", &path)).await;
        assert_eq!(response.status, 405, "{path}: {response:?}");
        let served: BTreeSet<String> = response.header("allow").unwrap().split(',').map(str::to_lowercase).collect();
        let documented: BTreeSet<String> = methods.as_object().unwrap().keys().cloned().collect();
        assert!(documented.is_subset(&served), "{path} accepts {served:?}, not {documented:?}");
        // One route can serve several documented paths.
        let is_elsewhere = |method: &str| paths_of(&path).iter().any(|(_, methods)| methods[method].is_object());
        for method in served.difference(&documented).filter(|method| *method != "head" && !is_elsewhere(method)) {
            let response = server.send(&format!("{} {path}", method.to_uppercase())).await;
            assert_eq!(
                (response.status.as_u16(), response.header("allow")),
                (405, Some("PUT,DELETE")),
                "{method} {path}"
            );
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn docs_page_is_complete_and_self_contained() {
    let server = Server::start().await;
    let page = ApiResponse::of(server.bare("GET", "/docs")).await;
    assert_eq!((page.status.as_u16(), page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    for (path, methods) in DOCUMENT["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let id = operation["operationId"].as_str().unwrap();
            assert_eq!(page.text.matches(&format!("id=\"{id}\"")).count(), 1, "{method} {path}");
        }
    }
    for (name, _) in DOCUMENT["components"]["schemas"].as_object().unwrap() {
        assert!(page.text.contains(&format!("id=\"schema-{name}\"")), "{name}");
    }
    for outside in ["<script", "src=", "@import", "url(", "href=\"http", "href=\"//"] {
        assert!(!page.text.contains(outside), "{outside}");
    }
    server.stop().await;
}

/// Creates objects of each kind, so that some requests find their object.
async fn populate(server: &Server) {
    let active = server.active("active", 1, "Wazuh v4.14.7").await;
    server.silent("silent", 2).await;
    server.disconnected("disconnected", 1).await;
    server.never_connected("new").await;
    server.agents.set_reply(Ok(r#"{"error": 0, "data": {"status": "connected"}}"#));
    server.group("web").await;
    server.assign(active, "web").await;
    let policy = json!({"actions": ["agent:read"], "resources": ["agent:group:web"], "effect": "allow"});
    for (line, body) in [
        ("PUT /v1/groups/web/files/rules.txt", json!({})),
        ("POST /security/users", json!({"username": "auditor", "password": USER.1})),
        ("POST /security/roles", json!({"name": "web"})),
        ("POST /security/policies", json!({"name": "web", "policy": policy})),
        ("POST /security/rules", json!({"name": "web", "rule": {"FIND": {"team": "web"}}})),
        ("POST /v1/commands", json!({"kind": "restart", "selector": {"all": true}, "offline": "wait"})),
    ] {
        let response = server.send_json(line, body).await;
        assert_eq!(response.status, 200, "{line}: {response:?}");
    }
    let configured = server.request("PUT", "/groups/web/configuration").header("content-type", "application/xml");
    let response = ApiResponse::of(configured.body("<agent_config><syscheck/></agent_config>")).await;
    assert_eq!(response.status, 200, "{response:?}");
}

fn clients() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/clients")
}

/// Installs the Python packages of a file in [`clients`], and returns their directory.
async fn install(requirements: &str) -> String {
    let script = clients().join("../../tools/python-clients");
    let installed = Command::new(script).arg(clients().join(requirements)).output().await.unwrap();
    assert!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
    String::from_utf8(installed.stdout).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs pip"]
async fn generated_python_client_restarts_an_agent() {
    let packages = install("generator.txt").await;
    let server = Server::start().await;
    server.active("web-01", 1, "Wazuh v4.14.7").await;
    let document = ApiResponse::of(server.bare("GET", "/openapi.json")).await.text;
    std::fs::write(server.directory().join("openapi.json"), document).unwrap();
    let ended = Command::new("python3")
        .arg(clients().join("generated_client_works.py"))
        .args([server.url(""), server.log_in(USER.0).await])
        .env("PYTHONPATH", packages)
        .env("no_proxy", "127.0.0.1")
        .current_dir(server.directory())
        .output()
        .await
        .unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    assert_eq!(server.send("GET /v1/agents/001/deliveries").await.json()["deliveries"][0]["kind"], "restart");
    server.stop().await;
}

/// Checks that the operation IDs in `schemathesis.toml` exist. After a rename, schemathesis would send the requests that
/// the file excludes.
fn assert_excluded_operations_exist() {
    let paths = DOCUMENT["paths"].as_object().unwrap().values();
    let operations = paths.flat_map(|methods| methods.as_object().unwrap().values());
    let known: BTreeSet<&str> = operations.map(|operation| operation["operationId"].as_str().unwrap()).collect();
    let config = std::fs::read_to_string(clients().join("schemathesis.toml")).unwrap();
    for list in config.lines().filter_map(|line| line.strip_prefix("include-operation-id = ")) {
        for id in serde_json::from_str::<Vec<String>>(list).unwrap() {
            assert!(known.contains(id.as_str()), "schemathesis.toml names the unknown operation {id}");
        }
    }
}

/// `tests/clients/schemathesis.toml` selects the checks, and explains which ones are off.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs pip"]
async fn schemathesis_finds_no_error_or_undocumented_response() {
    assert_excluded_operations_exist();
    // Shorter than the timeout of schemathesis. Some requests wait for nodes that do not exist.
    let server = Server::start_with(config_with(|api| api.request_timeout = Duration::from_secs(10))).await;
    populate(&server).await;
    let (clients, packages) = (clients(), install("schemathesis.txt").await);
    let ended = Command::new("python3")
        .args(["-W", "ignore", "-m", "schemathesis.cli", "--config-file"])
        .arg(clients.join("schemathesis.toml"))
        .args(["run", &server.url("/openapi.json")])
        .env("PYTHONPATH", format!("{packages}:{}", clients.display()))
        .env("MUSTER_URL", server.url(""))
        .envs([("MUSTER_USER", USER.0), ("MUSTER_PASSWORD", USER.1)])
        .current_dir(server.directory())
        .output()
        .await
        .unwrap();
    let stdout = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.status.success(), "{stdout}{}", String::from_utf8_lossy(&ended.stderr));
    let is_cut_short = ["Time limit reached", "No tests were run"].iter().any(|text| stdout.contains(text));
    assert!(!is_cut_short, "the time was over before all operations and phases had run: {stdout}");
    println!("{stdout}");
    server.stop().await;
}
