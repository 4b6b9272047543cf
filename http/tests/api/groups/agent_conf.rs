//! The `agent.conf` of a group through the API. The files of `crates/wazuh/tests/agent_conf` have the results of Wazuh 4.14.7.

use std::fs;
use std::path::Path;

use muster_wazuh::agent_conf::MAX_LEVELS;
use reqwest::header;
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server};

const CONFIGURATION: &str = "/groups/default/configuration";
const FILE: &str = "/v1/groups/default/files/agent.conf";
const CHECK: &str = "muster-configuration-check";

fn read(name: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/wazuh/tests/agent_conf").join(name);
    fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

async fn put(server: &Server, path: &str, body: impl Into<Vec<u8>>) -> ApiResponse {
    let request = server.request("PUT", path).header(header::CONTENT_TYPE, "application/xml");
    ApiResponse::of(request.body(body.into())).await
}

async fn put_anyway(server: &Server, path: &str, body: impl Into<Vec<u8>>) -> ApiResponse {
    ApiResponse::of(server.request("PUT", path).header(CHECK, "warn").body(body.into())).await
}

async fn raw(server: &Server) -> ApiResponse {
    server.send("GET /groups/default/files/agent.conf?raw=true").await
}

/// Returns the error code of an upload, and 0 if the file must be stored.
fn upload_error(vector: &Value) -> u64 {
    match &vector["upload"] {
        upload if upload["stored"].is_string() => 0,
        // muster accepts text that agents can read, although it is not XML.
        _ if vector["verify"] == "ok" => 0,
        upload => upload["error"].as_u64().unwrap_or(1115), // Wazuh does not answer
    }
}

#[tokio::test]
async fn all_vectors_have_the_result_of_wazuh_as_an_upload() {
    let server = Server::quiet(crate::support::server::config()).await;
    let vectors: Value = serde_json::from_slice(&read("vectors/vectors.json")).unwrap();
    let vectors = vectors.as_object().unwrap();
    assert_eq!(vectors.len(), 75);
    for (name, vector) in vectors {
        let response = put(&server, CONFIGURATION, read(&format!("vectors/{name}.conf"))).await;
        assert_eq!(response.error(), upload_error(vector), "{name}: {response:?}");
        let json = vector.get("json").or(vector.get("json_after_upload"));
        if let (0, Some(json), None) = (response.error(), json, vector.get("json_left_out")) {
            assert_eq!(json!(server.send(&format!("GET {CONFIGURATION}")).await.items()), *json, "{name}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn all_vectors_have_the_result_of_agents_as_a_file() {
    let server = Server::quiet(crate::support::server::config()).await;
    let vectors: Value = serde_json::from_slice(&read("vectors/vectors.json")).unwrap();
    for (name, vector) in vectors.as_object().unwrap() {
        let bytes = read(&format!("vectors/{name}.conf"));
        let response = put(&server, FILE, bytes.clone()).await;
        let anyway = put_anyway(&server, FILE, bytes.clone()).await;
        let expected = match (vector["reader"].as_str().unwrap(), vector["verify"].as_str().unwrap()) {
            (_, "ok") => (0, 0),
            ("refused", _) => (1113, 1113),
            (_, "refused") => (1114, 0),
            _ => (1115, 1115),
        };
        assert_eq!((response.error(), anyway.error()), expected, "{name}: {response:?}, {anyway:?}");
        if anyway.error() == 0 {
            assert_eq!(raw(&server).await.text, String::from_utf8(bytes).unwrap(), "{name}");
        }
        if expected == (1114, 0) {
            let warning = anyway.json()["warnings"][0].as_str().unwrap().to_owned();
            assert!(warning.starts_with("line "), "{name}: {warning}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn real_files_are_stored_and_returned_as_json() {
    let server = Server::quiet(crate::support::server::config()).await;
    for name in ["usual", "eventchannel"] {
        assert_eq!(put(&server, CONFIGURATION, read(&format!("cases/{name}.conf"))).await.error(), 0);
        let expected: Value = serde_json::from_slice(&read(&format!("cases/{name}.json"))).unwrap();
        assert_eq!(json!(server.send(&format!("GET {CONFIGURATION}")).await.items()), expected, "{name}");
        let file = server.send("GET /groups/default/files/agent.conf").await;
        assert_eq!(file.json()["data"]["affected_items"], expected, "{name}");
    }
    let upload = String::from_utf8(read("cases/ampersand-upload.conf")).unwrap();
    assert_eq!(put(&server, CONFIGURATION, upload.clone()).await.error(), 0);
    assert_eq!(raw(&server).await.text, upload.replace("2>&amp;1", "2>&1"));
    let stored = read("cases/ampersand-stored.conf");
    assert_eq!(put(&server, FILE, stored.clone()).await.error(), 0);
    assert_eq!(raw(&server).await.text.as_bytes(), stored);
    server.stop().await;
}

#[tokio::test]
async fn file_that_agents_reject_needs_an_override() {
    let server = Server::quiet(crate::support::server::config()).await;
    let wrong = "<agent_config>\n  <localfile>\n    <log_format>syslogg</log_format>\n    <location>/a</location>\n\
                 </localfile>\n</agent_config>\n";
    let finding = "line 3, localfile/log_format: 'syslogg' is not valid: write 'syslog' (agents reject the whole file)";
    let before = raw(&server).await.text;
    for path in [CONFIGURATION, FILE] {
        let refused = put(&server, path, wrong).await;
        assert_eq!((refused.status.as_u16(), refused.error()), (400, 1114), "{refused:?}");
        assert_eq!(refused.json()["detail"], finding);
        assert_eq!(raw(&server).await.text, before);
        let stored = put_anyway(&server, path, wrong).await;
        assert_eq!((stored.status.as_u16(), stored.json()["warnings"].clone()), (200, json!([finding])), "{stored:?}");
        assert_eq!(raw(&server).await.text, wrong);
        assert_eq!(put(&server, FILE, before.clone()).await.error(), 0);
        let unclear = ApiResponse::of(server.request("PUT", path).header(CHECK, "yes").body(wrong)).await;
        assert_eq!(unclear.status, 400, "{unclear:?}");
    }
    let many = format!("<agent_config>{}</agent_config>", "<syscheck><disabled>1</disabled></syscheck>".repeat(12));
    let detail = put(&server, CONFIGURATION, many).await.json()["detail"].as_str().unwrap().to_owned();
    assert!(detail.matches("line 1, syscheck/disabled").count() == 10 && detail.ends_with("; 2 more"), "{detail}");
    let colour = "<agent_config><syscheck><colour>red</colour></syscheck></agent_config>";
    let ignored = put(&server, CONFIGURATION, colour).await;
    assert_eq!(ignored.status, 200, "{ignored:?}");
    assert_eq!(ignored.json()["warnings"].as_array().unwrap().len(), 1, "{ignored:?}");
    server.stop().await;
}

#[tokio::test]
async fn text_files_name_their_charset_if_they_are_in_utf_8() {
    let server = Server::quiet(crate::support::server::config()).await;
    let latin_1 = b"<agent_config><labels><label key=\"ort\">K\xf6ln</label></labels></agent_config>";
    for (path, body, expected) in [
        ("agent.conf", "<agent_config/> Köln".as_bytes(), "application/xml; charset=utf-8"),
        ("agent.conf", latin_1, "application/xml"),
        ("rules.txt", "Köln".as_bytes(), "text/plain; charset=utf-8"),
        ("rules.txt", b"K\xf6ln", "text/plain"),
    ] {
        assert_eq!(put(&server, &format!("/v1/groups/default/files/{path}"), body).await.error(), 0);
        let response = server.send(&format!("GET /groups/default/files/{path}?raw=true")).await;
        assert_eq!(response.header("content-type"), Some(expected), "{path}");
    }
    server.stop().await;
}

#[tokio::test]
async fn an_empty_file_replaces_no_configuration() {
    let server = Server::quiet(crate::support::server::config()).await;
    let usual = read("cases/usual.conf");
    assert_eq!(put(&server, FILE, usual.clone()).await.error(), 0);
    for path in [CONFIGURATION, FILE, &format!("{FILE}?import=one&part=0")] {
        for empty in ["", " \r\n", "\u{feff}", "\u{feff}\n"] {
            let refused = put_anyway(&server, path, empty).await;
            assert_eq!((refused.status.as_u16(), refused.error()), (400, 1912), "{path}, {empty:?}: {refused:?}");
        }
    }
    assert_eq!(put(&server, FILE, *b"\xff\xfe\r\0\n\0").await.error(), 1912);
    assert_ne!(put(&server, &format!("{FILE}?keep=true"), "").await.status, 200);
    assert_eq!(raw(&server).await.text.as_bytes(), usual);
    assert_eq!(put(&server, "/v1/groups/default/files/list.txt", "").await.status, 200, "other files may be empty");
    server.stop().await;
}

#[tokio::test]
async fn deepest_file_is_returned_as_json() {
    let server = Server::quiet(crate::support::server::config()).await;
    let levels = MAX_LEVELS - 2;
    let option = ["<a>".repeat(levels), "1".to_owned(), "</a>".repeat(levels)].concat();
    let stored = put_anyway(&server, FILE, format!("<agent_config><syscheck>{option}</syscheck></agent_config>")).await;
    assert_eq!(stored.error(), 0, "{stored:?}");
    for path in [CONFIGURATION, "/groups/default/files/agent.conf"] {
        // serde_json does not parse this many levels.
        let text = server.request("GET", path).send().await.unwrap().text().await.unwrap();
        assert_eq!(text.matches("\"a\"").count(), levels, "{path}: {text:.200}");
    }
    server.stop().await;
}
