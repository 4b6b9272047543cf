//! Rules, decoders and lists. The test is the host: `tests/tests/system/manager/ruleset.rs` has real ones.

use std::time::Duration;

use muster_api::ruleset::{EditAction, FileEdit, RulesetEdits};
use muster_control::{
    Change, Generation, HostState, LogIndex, NodeId, Outcome, RulesetChange, RulesetHost, RulesetRefusal, Shared,
    ShortText, TrialReport, Verdict,
};
use muster_http::ApiConfig;
use serde_json::{Value, json};

use crate::cluster::upstream::unreachable_upstream;
use crate::support::server::{ApiResponse, Server, WAIT_TIMEOUT, config};

const RULE: &str = "<group name=\"a,\">\r\n<rule id=\"100001\" level=\"5\"><match>b</match></rule></group>";

/// Starts a cluster in which the other node has a manager. A forwarded request gets the status 502.
async fn start() -> Server {
    let server = Server::start_with(ApiConfig { upstream: Some(unreachable_upstream()), ..config() }).await;
    report(&server, LogIndex::default(), HostState::Loaded).await;
    server
}

async fn report(server: &Server, revision: LogIndex, state: HostState) {
    let host = RulesetHost { node: NodeId::new(2), generation: Generation::new(1), revision, state, messages: vec![] };
    assert_eq!(server.propose(Change::Ruleset(RulesetChange::Report(Shared::new(host)))).await, Outcome::Done);
}

/// Waits for a trial, and ends it.
async fn judge(server: &Server, verdict: Verdict, messages: &[&str]) {
    let on_trial = async {
        loop {
            if let Some(trial) = server.view().await.control.ruleset().trial() {
                return trial.change;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let change = tokio::time::timeout(WAIT_TIMEOUT, on_trial).await.expect("a trial starts");
    let messages = messages.iter().map(|text| ShortText::truncated(text)).collect();
    server
        .propose(Change::Ruleset(RulesetChange::Judge(TrialReport { change, node: NodeId::new(2), verdict, messages })))
        .await;
    if verdict == Verdict::Accepted {
        report(server, change, HostState::Loaded).await;
    }
}

async fn send(server: &Server, line: &str, body: &str) -> ApiResponse {
    let (method, path) = line.split_once(' ').unwrap();
    ApiResponse::of(
        server.request(method, path).header("content-type", "application/octet-stream").body(body.to_owned()),
    )
    .await
}

async fn tried(server: &Server, line: &str, body: &str, verdict: Verdict, messages: &[&str]) -> ApiResponse {
    tokio::join!(send(server, line, body), judge(server, verdict, messages)).0
}

#[tokio::test]
async fn uploaded_file_is_read_from_the_cluster() {
    let server = start().await;
    let line = "PUT /rules/files/a.xml?relative_dirname=etc/rules/web/";
    let uploaded = tried(&server, line, RULE, Verdict::Accepted, &["(7612): duplicate"]).await;
    assert_eq!(
        (uploaded.items(), &uploaded.json()["warnings"]),
        (vec![json!("etc/rules/web/a.xml")], &json!(["(7612): duplicate"]))
    );
    assert_eq!(server.send("GET /rules/files/a.xml?raw=true").await.text, RULE);
    assert_eq!(server.send("GET /v1/ruleset/files/rules/web/a.xml").await.text, RULE);
    assert_eq!(server.send("GET /rules/files/a.xml").await.items()[0]["group"]["rule"]["@id"], "100001");
    assert_eq!(
        server.send("GET /rules/files/0015-ossec_rules.xml").await.status,
        502,
        "the manager has the default rules"
    );
    assert_eq!(send(&server, line, RULE).await.failed(), [(1905, vec!["etc/rules/web/a.xml".to_owned()])]);

    tried(&server, "PUT /lists/files/bad-ips?overwrite=true", "10.0.0.1:\n\"::1\":a\n", Verdict::Accepted, &[]).await;
    assert_eq!(server.send("GET /lists/files/bad-ips").await.items(), [json!({"10.0.0.1": "", "::1": "a"})]);
    let deleted = tried(&server, "DELETE /lists/files/bad-ips", "", Verdict::Accepted, &[]).await;
    assert_eq!((deleted.items(), &deleted.json()["warnings"]), (vec![json!("etc/lists/bad-ips")], &Value::Null));
    assert_eq!(server.send("GET /lists/files/bad-ips").await.failed()[0].0, 1802);
    assert_eq!(server.send("DELETE /lists/files/bad-ips").await.failed()[0].0, 1906);
    server.stop().await;
}

#[tokio::test]
async fn reader_gets_no_secret_from_the_ruleset() {
    let server = start().await;
    let rule = "<group name=\"a,\"><info>sync --token s3cr3t</info></group>";
    tried(&server, "PUT /rules/files/a.xml", rule, Verdict::Accepted, &[]).await;
    tried(&server, "PUT /lists/files/feeds", "a:sync --token s3cr3t\n", Verdict::Accepted, &[]).await;
    let actions: &[&str] = &["rules:read", "decoders:read", "lists:read"];
    let reader =
        server.user_with("reader", &[("allow", actions, &["rule:file:*", "decoder:file:*", "list:file:*"])]).await;
    for line in [
        "GET /rules/files/a.xml",
        "GET /rules/files/a.xml?raw=true",
        "GET /v1/ruleset/files/rules/a.xml",
        "GET /lists/files/feeds",
        "GET /lists",
    ] {
        assert!(server.send(line).await.text.contains("--token s3cr3t"), "{line}");
        let masked = server.send_as(&reader, line).await;
        assert!(masked.text.contains("--token *****") && !masked.text.contains("s3cr3t"), "{line}: {masked:?}");
    }
    let export = server.send_as(&reader, "GET /v1/config/export?only=ruleset&secrets=true").await;
    assert!(export.status == 403 && export.text.contains("holds a secret"), "{export:?}");
    let upload = send(&server, "PUT /rules/files/a.xml?overwrite=true", &rule.replace("s3cr3t", "*****")).await;
    assert!(upload.status == 400 && upload.text.contains("in place of a credential"), "{upload:?}");
    server.stop().await;
}

#[tokio::test]
async fn stored_list_that_wazuhs_api_cannot_parse_stays_readable() {
    let server = start().await;
    let stored = FileEdit::new(EditAction::Create, "lists/a.txt", Some(b"a:b:c\n\n# note\n".as_slice()));
    let edits = json!({"edits": [{"action": "take_over", "path": "lists"}, stored]});
    let (started, ()) =
        tokio::join!(server.send_json("POST /v1/ruleset/changes", edits), judge(&server, Verdict::Accepted, &[]));
    assert_eq!(started.status, 202, "{started:?}");
    let listed = json!({"items": [{"key": "a", "value": "b:c"}], "relative_dirname": "etc/lists", "filename": "a.txt"});
    for line in ["GET /lists", "GET /lists?search=b", "GET /lists?select=items"] {
        assert_eq!(server.send(line).await.items(), std::slice::from_ref(&listed), "{line}");
    }
    let names = server.send("GET /lists?select=filename").await.items();
    assert_eq!(names, [json!({"relative_dirname": "etc/lists", "filename": "a.txt"})]);
    let unknown = server.send("GET /lists?select=filename,nope").await;
    assert_eq!((unknown.status.as_u16(), unknown.error()), (400, 1724), "{unknown:?}");
    assert_eq!(server.send("GET /lists/files/a.txt").await.items(), [json!({"a": "b:c"})]);
    let replaced = tried(&server, "PUT /lists/files/a.txt?overwrite=true", "a:b", Verdict::Accepted, &[]).await;
    assert_eq!(replaced.items(), ["etc/lists/a.txt"]);
    server.stop().await;
}

#[tokio::test]
async fn refused_upload_has_the_code_of_wazuh_and_the_reason() {
    let server = start().await;
    for (line, body, code) in [
        ("PUT /rules/files/a.xml?relative_dirname=ruleset/rules", RULE, 1210),
        ("PUT /rules/files/a.xml?relative_dirname=etc/decoders", RULE, 1209),
        ("DELETE /decoders/files/a.xml?relative_dirname=ruleset/decoders", "", 1506),
        ("PUT /lists/files/a", "a:b\n10.0.0.1\n", 1800),
        ("PUT /lists/files/a", "a:b:c", 1800),
        ("PUT /rules/files/a.xml", "<group>]]></group>", 1113),
        ("PUT /lists/files/a", "a:b\n\nc:d", 1800),
    ] {
        assert_eq!(send(&server, line, body).await.failed()[0].0, code, "{line}");
    }
    for line in [
        "PUT /rules/files/a.txt",
        "PUT /lists/files/a.cdb",
        "PUT /lists/files/a.txt",
        "PUT /rules/files/a.xml?relative_dirname=etc/../x",
    ] {
        assert_eq!(send(&server, line, RULE).await.status, 400, "{line}");
    }
    assert_eq!(send(&server, "PUT /rules/files/a.xml", "").await.error(), 1912);
    for (line, body, refusal, code) in [
        ("PUT /rules/files/a.xml", RULE, RulesetRefusal::Invalid, 1113),
        ("PUT /decoders/files/a.xml", RULE, RulesetRefusal::NotRead, 1505),
        ("DELETE /decoders/files/a.xml", "", RulesetRefusal::Invalid, 1907),
    ] {
        let response = tried(&server, line, body, Verdict::Refused(refusal), &["Invalid option"]).await;
        assert!(response.failed()[0].0 == code && response.text.contains("on node02: Invalid option"), "{response:?}");
    }
    let response = tried(&server, "PUT /rules/files/a.xml", RULE, Verdict::Unable, &["it does not run"]).await;
    assert!(response.status == 503 && response.text.contains("node02: it does not run"), "{response:?}");
    assert_eq!(server.send("GET /v1/ruleset").await.json()["files"], json!([]));
    server.stop().await;
}

#[tokio::test]
async fn change_in_parts_has_a_result_and_hosts_have_a_state() {
    let server = start().await;
    let body = |action, content: &str| {
        json!(RulesetEdits { edits: vec![FileEdit::new(action, "lists/a", Some(content.as_bytes()))] })
    };
    assert_eq!(
        server.send_json("POST /v1/ruleset/parts?import=a&part=0", body(EditAction::Create, "a")).await.status,
        200
    );
    let started = server.send_json("POST /v1/ruleset/changes?import=a&parts=1", body(EditAction::Append, "bc")).await;
    assert_eq!((started.status.as_u16(), &started.json()["state"]), (202, &json!("trying")));
    judge(&server, Verdict::Accepted, &["a warning"]).await;
    let change = started.json()["change"].as_u64().unwrap();
    let expected =
        json!({"change": change, "state": "accepted", "host": "node02", "reason": null, "messages": ["a warning"]});
    assert_eq!(server.send(&format!("GET /v1/ruleset/changes/{change}")).await.json(), expected);
    assert!(
        server.send("GET /v1/ruleset").await.json()["files"][0]["sha256"].as_str().unwrap().starts_with("ba7816bf")
    );

    for (revision, state, word) in [
        (change, HostState::Loaded, "loaded"),
        (change, HostState::Refused, "refused"),
        (1, HostState::Loaded, "loading"),
    ] {
        report(&server, LogIndex::new(revision), state).await;
        assert_eq!(server.send("GET /v1/ruleset").await.json()["hosts"][0]["state"], word);
        let nodes = server.send("GET /cluster/ruleset/synchronization?nodes_list=node02").await.items();
        assert_eq!(nodes[0]["synced"], word == "loaded");
    }
    let outside = json!({"edits": [{"action": "delete", "path": "rules/../ossec.conf"}]});
    for invalid in [json!({"edits": []}), outside, body(EditAction::Delete, "a"), body(EditAction::Create, "a")] {
        assert_eq!(server.send_json("POST /v1/ruleset/changes", invalid).await.status, 400);
    }
    server.stop().await;
}

#[tokio::test]
async fn api_key_sees_only_its_own_change_of_the_ruleset() {
    let server = start().await;
    let (_, author) = server.api_key("author", "1d", json!({"actions": ["lists:update"]})).await;
    let (_, other) = server.api_key("other", "1d", json!({"actions": ["lists:update"]})).await;
    let body = json!(RulesetEdits { edits: vec![FileEdit::new(EditAction::Create, "lists/a", Some("a".as_bytes()))] });
    let started = server.send_json_as(&author, "POST /v1/ruleset/changes", body).await;
    let line = format!("GET /v1/ruleset/changes/{}", started.json()["change"]);
    let statuses = async || [server.send_as(&author, &line).await.status, server.send_as(&other, &line).await.status];
    assert_eq!(statuses().await, [200, 404]);
    judge(&server, Verdict::Accepted, &[]).await;
    assert_eq!(statuses().await, [200, 404]);
    server.stop().await;
}

#[tokio::test]
async fn caller_without_permissions_sees_and_changes_nothing() {
    let mut server = start().await;
    tried(&server, "PUT /rules/files/a.xml", RULE, Verdict::Accepted, &[]).await;
    let change = server.view().await.control.ruleset().revision();
    server
        .send_json("POST /security/users", json!({"username": "guest", "password": crate::support::server::USER.1}))
        .await;
    server.token = server.log_in("guest").await;
    for line in [
        "GET /rules/files/a.xml",
        "GET /v1/ruleset/files/rules/a.xml",
        "PUT /lists/files/a",
        "DELETE /rules/files/a.xml",
    ] {
        assert_eq!(send(&server, line, "{}").await.status, 403, "{line}");
    }
    let status = server.send("GET /v1/ruleset").await.json();
    assert_eq!((&status["files"], &status["hosts"]), (&json!([]), &json!([])));
    assert_eq!(server.send(&format!("GET /v1/ruleset/changes/{change}")).await.status, 404);
    server.stop().await;
}
