//! History of the files of a group, and the merged configuration of an agent.

use serde_json::{Value, json};

use super::staging::{VERSIONS, change, conf, fleet, get, ok};
use crate::security::permissions::assert_denied;
use crate::support::server::{ApiResponse, Server, eventually};

async fn with_group() -> Server {
    let server = Server::start().await;
    server.group("web").await;
    server
}

/// Returns one field of each item of a list.
fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

#[tokio::test]
async fn versions_have_author_message_and_difference() {
    let server = with_group().await;
    let files = json!([{"path": "sca/a.yml", "text": "one\n"}, {"path": "latin", "base64": "5A=="}]);
    let created = ok(&server.send_json(VERSIONS, json!({"files": files, "message": "add policies"})).await);
    assert_eq!(
        (&created["version"], &created["staged"], &created["changed"]),
        (&json!(2), &json!(false), &json!(true))
    );
    let files = json!([{"path": "sca/a.yml", "text": "two\n"}, {"path": "latin", "remove": true}]);
    ok(&server.send_json(VERSIONS, json!({"files": files})).await);
    let repeated = ok(&server.send_json(VERSIONS, json!({"files": files})).await);
    assert_eq!((&repeated["version"], &repeated["changed"]), (&json!(3), &json!(false)));

    let versions = get(&server, "/v1/groups/web/versions").await["versions"].clone();
    assert_eq!(column(&versions, "state"), json!(["current", "superseded", "superseded"]));
    assert_eq!((&versions[1]["author"], &versions[1]["message"]), (&json!("wazuh"), &json!("add policies")));
    assert!(versions[1]["at"].is_string(), "{versions}");
    let files = get(&server, "/v1/groups/web/versions/2").await["files"].clone();
    assert_eq!(column(&files, "path"), json!(["agent.conf", "latin", "sca/a.yml"]));
    assert_eq!(server.send("GET /v1/groups/web/versions/2/files/sca/a.yml").await.text, "one\n");
    let expected = json!([
        {"path": "latin", "change": "removed", "old_bytes": 1, "omitted": "binary"},
        {
            "path": "sca/a.yml", "change": "changed", "old_bytes": 4, "new_bytes": 4,
            "diff": "--- a/sca/a.yml\n+++ b/sca/a.yml\n@@ -1 +1 @@\n-one\n+two\n",
        },
    ]);
    assert_eq!(get(&server, "/v1/groups/web/versions/3/diff").await["changes"], expected);
    let since_first = get(&server, "/v1/groups/web/versions/3/diff?against=1").await;
    assert_eq!(column(&since_first["changes"], "change"), json!(["added"]));
    assert_eq!(get(&server, "/v1/groups/web/versions/1/diff").await["has_base"], false);
    for path in ["web/versions/4", "web/versions/3/diff?against=4", "web/versions/3/files/latin", "nowhere/versions"] {
        assert_eq!(server.send(&format!("GET /v1/groups/{path}")).await.status, 404, "{path}");
    }

    ok(&server.send_json("POST /v1/groups/web/versions/2/restore", json!({"message": "back"})).await);
    assert_eq!(get(&server, "/v1/groups/web/versions/4").await["version"]["restores"], 2);
    assert_eq!(get(&server, "/v1/groups/web/versions/4/diff?against=2").await["changes"], json!([]));
    let audit = server.send("GET /v1/audit").await.text;
    assert!(audit.contains("web: restore version 2") && audit.contains("web: sca/a.yml latin"), "{audit}");
    server.stop().await;
}

#[tokio::test]
async fn dry_run_shows_the_change_and_stores_nothing() {
    let (server, _) = fleet().await;
    let body = change("new", json!({"rollout": {"max_in_flight": 5}}));
    let preview = ok(&server.send_json(&format!("{VERSIONS}?dry_run=true"), body).await);
    assert_eq!((&preview["staged"], &preview["targets"], &preview["based_on"]), (&json!(true), &json!(2), &json!(1)));
    assert_eq!((&preview["rollout"]["max_in_flight"], &preview["command"]), (&json!(5), &Value::Null));
    assert!(preview["changes"][0]["diff"].as_str().unwrap().contains("\n+<labels>"), "{preview}");
    assert_eq!(get(&server, "/v1/groups/web/versions").await["total"], 1);
    assert_eq!(get(&server, "/v1/commands").await["total"], 0);
    let merged = get(&server, "/v1/agents/001/group-files").await;
    assert_eq!(merged["checksum"], merged["reported_checksum"]);

    ok(&server.send_json(VERSIONS, change("other", json!({}))).await);
    for query in ["", "?dry_run=true"] {
        let outdated = server.send_json(&format!("{VERSIONS}{query}"), change("new", json!({"based_on": 1}))).await;
        assert_eq!(outdated.status, 409, "{outdated:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn repeated_request_creates_one_version() {
    let server = with_group().await;
    let send = async |site: &str| {
        let request = server.request("POST", "/v1/groups/web/versions").header("idempotency-key", "one");
        ApiResponse::of(request.json(&change(site, json!({"based_on": 1})))).await
    };
    let (first, second) = (ok(&send("new").await), ok(&send("new").await));
    assert_eq!((&first["index"], &second["version"], &second["changed"]), (&second["index"], &json!(2), &json!(true)));
    assert!(send("other").await.status.is_client_error(), "the key belongs to another request");
    assert_eq!(get(&server, "/v1/groups/web/versions").await["total"], 2);
    server.stop().await;
}

#[tokio::test]
async fn invalid_changes_are_refused_with_their_cause() {
    let server = with_group().await;
    let one = |file: Value| json!({"files": [file]});
    let rejected = "<agent_config>\n<syscheck>\n<disabled>maybe</disabled>\n</syscheck>\n</agent_config>";
    let many: Vec<Value> = (0..1_001).map(|number| json!({"path": format!("f{number}"), "text": ""})).collect();
    for (body, cause) in [
        (json!({"files": []}), "1 to 1000 items"),
        (json!({"files": many}), "1 to 1000 items"),
        (one(json!({"path": "../a", "text": ""})), "files[0]: not a path"),
        (one(json!({"path": "a"})), "exactly one of"),
        (one(json!({"path": "a", "text": "", "remove": true})), "exactly one of"),
        (one(json!({"path": "a", "base64": "?"})), "files[0]: base64"),
        (one(json!({"path": "agent.conf", "text": " "})), "the file is empty"),
        (one(json!({"path": "agent.conf", "text": rejected})), "line 3"),
        (json!({"files": [{"path": "agent.conf", "remove": true}, {"path": "agent.conf", "text": rejected}]}), "path"),
        (change("new", json!({"message": "x".repeat(1_025)})), "at most 1024 bytes"),
        (change("new", json!({"rollout": {"stop_after_failures": 0}})), "stop_after_failures"),
    ] {
        let response = server.send_json(VERSIONS, body).await;
        assert!(response.status == 400 && response.text.contains(cause), "{cause}: {response:?}");
    }
    assert_eq!(server.send("GET /v1/groups/web/versions/4294967296").await.status, 400);
    assert_eq!(server.send_json("POST /v1/groups/web/versions/2/restore", json!({})).await.status, 404);
    assert_eq!(server.send_json("POST /v1/groups/nowhere/versions", change("new", json!({}))).await.status, 404);
    assert_eq!(get(&server, "/v1/groups/web/versions").await["total"], 1);

    let request = server.request("POST", "/v1/groups/web/versions").header("muster-configuration-check", "warn");
    let warned = ok(&ApiResponse::of(request.json(&one(json!({"path": "agent.conf", "text": rejected})))).await);
    assert!(warned["warnings"][0].as_str().unwrap().contains("line 3"), "{warned}");
    server.stop().await;
}

#[tokio::test]
async fn history_needs_the_permissions_of_its_group() {
    let server = with_group().await;
    let reader = server.user_with("reader", &[("allow", &["group:read"], &["group:id:web"])]).await;
    let writer = server.user_with("writer", &[("allow", &["group:update_config"], &["group:id:web"])]).await;
    for path in ["staging", "versions", "versions/1", "versions/1/diff", "versions/1/files/agent.conf"] {
        assert_eq!(server.send_as(&reader, &format!("GET /v1/groups/web/{path}")).await.status, 200, "{path}");
        assert_denied(&server.send_as(&writer, &format!("GET /v1/groups/web/{path}")).await, path);
        assert_denied(&server.send_as(&reader, &format!("GET /v1/groups/nowhere/{path}")).await, path);
    }
    for (line, body) in [(VERSIONS, change("new", json!({}))), ("POST /v1/groups/web/versions/1/restore", json!({}))] {
        assert_denied(&server.send_json_as(&reader, line, body.clone()).await, line);
        for token in [&reader, &writer] {
            assert_denied(&server.send_json_as(token, &format!("{line}?dry_run=true"), body.clone()).await, line);
        }
        assert_eq!(ok(&server.send_json_as(&writer, line, body).await)["changes"], json!([]));
    }
    let is_recorded = async || get(&server, "/v1/audit?user=reader&result=refused").await["total"].as_u64() >= Some(2);
    eventually("both denied changes have an audit record", is_recorded).await;
    server.stop().await;
}

#[tokio::test]
async fn merged_configuration_names_the_source_of_each_part() {
    let (server, _) = fleet().await;
    for (group, own) in [("default", "base"), ("web", "sca/web.yml")] {
        let files = [("agent.conf", conf(group)), ("shared", group.to_owned()), (own, String::new())];
        let files = files.map(|(path, text)| json!({"path": path, "text": text}));
        ok(&server.send_json(&format!("POST /v1/groups/{group}/versions"), json!({"files": files})).await);
    }
    let merged = get(&server, "/v1/agents/001/group-files").await;
    assert_eq!(column(&merged["agent_conf"], "text"), json!([conf("default"), conf("web")]));
    assert_eq!(column(&merged["files"], "group"), json!(["default", "web", "web"]));
    let shared = json!({"path": "shared", "group": "web", "version": 2, "bytes": 3, "overrides": ["default"]});
    assert_eq!(merged["files"][2], shared);
    assert_ne!(merged["checksum"], merged["reported_checksum"]);

    let policies =
        [("allow", &["agent:read"][..], &["agent:id:001"][..]), ("allow", &["group:read"], &["group:id:default"])];
    let token = server.user_with("reader", &policies).await;
    let partial = ok(&server.send_as(&token, "GET /v1/agents/001/group-files").await);
    assert_eq!(partial["groups"][1], json!({"group": "web", "staged": false, "readable": false}));
    assert_eq!(column(&partial["agent_conf"], "group"), json!(["default"]));
    assert_eq!(column(&partial["files"], "path"), json!(["base"]), "the agent does not get `shared` of this group");
    assert_denied(&server.send_as(&token, "GET /v1/agents/002/group-files").await, "another agent");
    assert_eq!(server.send("GET /v1/agents/999/group-files").await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn export_has_the_current_files_of_readable_groups() {
    let (server, _) = fleet().await;
    ok(&server.send_json(VERSIONS, change("current", json!({}))).await);
    ok(&server.send_json(VERSIONS, change("staged", json!({"rollout": {}}))).await);
    let archive = server.send("GET /v1/export/group-files").await.text;
    assert!(archive.contains("default/agent.conf") && archive.contains("web/agent.conf"), "{archive}");
    assert!(archive.contains(&conf("current")) && !archive.contains(&conf("staged")), "{archive}");
    let token = server.user_with("reader", &[("allow", &["group:read"][..], &["group:id:default"][..])]).await;
    let partial = server.send_as(&token, "GET /v1/export/group-files").await.text;
    assert!(partial.contains("default/agent.conf") && !partial.contains("web/"), "{partial}");
    server.stop().await;
}
