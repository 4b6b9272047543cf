//! Files of groups, and their effect on agents.

use muster_control::{AgentId, AgentInfo, EMPTY_AGENT_CONF, Epoch, ShortText};
use reqwest::header;
use serde_json::json;

use crate::support::server::{ApiResponse, Server};

const CONF: &str = "<agent_config os=\"Linux\">\n  <localfile><log_format>syslog</log_format><location>/a</location>\
                    </localfile>\n</agent_config>\n";

async fn put(server: &Server, path: &str, body: impl Into<reqwest::Body>) -> ApiResponse {
    ApiResponse::of(server.request("PUT", path).body(body)).await
}

async fn configure(server: &Server, group: &str, media_type: &str, body: impl Into<reqwest::Body>) -> ApiResponse {
    let request = server.request("PUT", &format!("/groups/{group}/configuration"));
    ApiResponse::of(request.header(header::CONTENT_TYPE, media_type).body(body)).await
}

async fn names(server: &Server, path: &str) -> Vec<String> {
    let items = server.send(path).await.items();
    items.iter().map(|item| item["filename"].as_str().unwrap().to_owned()).collect()
}

async fn synced(server: &Server) -> (serde_json::Value, serde_json::Value) {
    let agents = server.send("GET /agents?select=group_config_status&agents_list=001").await;
    let summary = server.send("GET /agents/summary/status").await;
    (agents.items()[0]["group_config_status"].clone(), summary.json()["data"]["configuration"].clone())
}

#[tokio::test]
async fn uploaded_configuration_is_returned_as_json() {
    let server = Server::start().await;
    server.group("web").await;
    let other = json!({"filters": {}, "config": {}});
    let new = server.send("GET /groups/web/configuration").await;
    assert_eq!(new.items(), std::slice::from_ref(&other), "a new group has an empty one");
    let response = configure(&server, "web", "application/xml; charset=utf-8", format!("{CONF}<agent_config/>")).await;
    assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{response:?}");
    let localfile = json!([{"log_format": "syslog", "location": "/a"}]);
    let block = json!({"filters": {"os": "Linux"}, "config": {"localfile": localfile}});
    let actual = server.send("GET /groups/web/configuration").await.json();
    assert_eq!(actual, json!({"data": {"total_affected_items": 2, "affected_items": [block, other]}, "error": 0}));
    let page = server.send("GET /groups/web/configuration?offset=1&limit=1").await.json();
    assert_eq!(page["data"], json!({"total_affected_items": 2, "affected_items": [other]}));
    let unknown = server.send("GET /groups/nope/configuration").await;
    assert_eq!((unknown.status.as_u16(), unknown.error()), (404, 1710));
    for body in [CONF, "<agent_config>"] {
        let unknown = configure(&server, "nope", "application/xml", body).await;
        assert_eq!((unknown.status.as_u16(), unknown.error()), (404, 1710), "{body}");
        let unknown = put(&server, "/v1/groups/nope/files/agent.conf", body).await;
        assert_eq!((unknown.status.as_u16(), unknown.error()), (404, 1710), "{body}");
    }
    server.stop().await;
}

#[tokio::test]
async fn invalid_configuration_is_refused() {
    let server = Server::start().await;
    for (media_type, body, status, error) in [
        ("application/json", CONF.as_bytes().to_vec(), 415, None),
        ("application/xml", vec![], 400, Some(1912)),
        ("application/xml", b"<agent_config>\xff</agent_config>".to_vec(), 400, Some(1911)),
        ("application/xml", b"<agent_config>".to_vec(), 400, Some(1113)),
        ("application/xml", b"<ossec_config/>".to_vec(), 400, Some(1114)),
        (
            "application/xml",
            format!("--x\r\nContent-Disposition: form-data\r\n\r\n{CONF}\r\n--x--").into(),
            400,
            Some(1113),
        ),
    ] {
        let response = configure(&server, "default", media_type, body).await;
        assert_eq!(response.status, status, "{response:?}");
        assert_eq!(response.json()["error"].as_u64(), error, "{response:?}");
    }
    let broken = put(&server, "/v1/groups/default/files/agent.conf", "<agent_config>").await;
    assert_eq!((broken.status.as_u16(), broken.error()), (400, 1113));
    let stored = server.send("GET /groups/default/files/agent.conf?raw=true").await;
    assert_eq!(stored.text, EMPTY_AGENT_CONF);
    server.stop().await;
}

#[tokio::test]
async fn expensive_configuration_is_refused() {
    let server = Server::start().await;
    let unprivileged = server.user_with("nobody", &[]).await;
    let attributes: String = (0..900_000).map(|number| format!(" a{number}=''")).collect();
    let body = bytes::Bytes::from(format!("<agent_config{attributes}/>"));
    for (path, refused) in [("/groups/default/configuration", 1114), ("/v1/groups/default/files/agent.conf", 1113)] {
        for (token, status, error) in [(&unprivileged, 403, 4000), (&server.token, 400, refused)] {
            let request = server.bare("PUT", path).bearer_auth(token).header(header::CONTENT_TYPE, "application/xml");
            let response = ApiResponse::of(request.body(body.clone())).await;
            assert_eq!((response.status.as_u16(), response.error()), (status, error), "{path}: {response:?}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn any_file_is_put_listed_read_and_removed() {
    let server = Server::start().await;
    server.group("web").await;
    for (path, body) in [("rules/local.txt", "a rule"), ("agent.conf", CONF)] {
        let response = put(&server, &format!("/v1/groups/web/files/{path}"), body).await;
        assert_eq!(response.status, 200, "{response:?}");
    }
    let all = ["agent.conf", "ar.conf", "merged.mg", "rules/local.txt"];
    assert_eq!(names(&server, "GET /groups/web/files").await, all);
    assert_eq!(names(&server, "GET /groups/web/files?search=rules&hash=sha3_512").await, ["rules/local.txt"]);
    let listed = server.send("GET /groups/web/files?hash=sha1&search=rules").await;
    // SHA-1 of "a rule"
    assert_eq!(listed.items()[0]["hash"], "6b304faf34e8b8802c9963f205f0e2cf5207465c", "{listed:?}");
    let unknown = server.send("GET /groups/nope/files").await;
    assert_eq!((unknown.status.as_u16(), unknown.failed()), (200, vec![(1710, vec!["nope".to_owned()])]));

    let raw = server.send("GET /groups/web/files/agent.conf?raw=true&raw=true").await;
    assert_eq!((raw.text.as_str(), raw.header("content-type").unwrap()), (CONF, "application/xml; charset=utf-8"));
    let raw = server.send("GET /groups/web/files/rules%2Flocal.txt?raw=true").await;
    assert_eq!((raw.text.as_str(), raw.header("content-type").unwrap()), ("a rule", "text/plain; charset=utf-8"));
    let merged = server.send("GET /groups/web/files/merged.mg?raw=true").await;
    assert_eq!(merged.header("content-length"), Some(merged.text.len().to_string().as_str()));
    let merged = merged.text;
    assert!(merged.starts_with("#web\n!228 ar.conf\n") && merged.ends_with("!6 rules/local.txt\na rule"), "{merged}");
    let actual = server.send("GET /groups/web/files/agent.conf?type=conf").await;
    assert_eq!(actual.json()["data"]["total_affected_items"], 1);
    for (file, field, expected) in [
        ("merged.mg", "/2/file_content", json!("a rule")),
        ("rules%2Flocal.txt", "/controls", json!([{}])),
        ("agent.conf?type=rootkit_files", "", json!([])),
        ("ar.conf", "/0", json!("restart-ossec0 - restart-ossec.sh - 0")),
    ] {
        let parsed = server.send(&format!("GET /groups/web/files/{file}")).await;
        assert_eq!(parsed.json()["data"].pointer(field), Some(&expected), "{parsed:?}");
    }
    for (line, status, error) in [
        ("GET /groups/web/files/nope", 400, 1006),
        ("GET /groups/nope/files/agent.conf", 404, 1710),
        ("GET /groups/web/files/ar.conf?type=conf", 400, 1101),
        ("DELETE /v1/groups/web/files/nope", 400, 1006),
        ("DELETE /v1/groups/nope/files/a", 404, 1710),
    ] {
        let response = server.send(line).await;
        assert_eq!((response.status.as_u16(), response.error()), (status, error), "{line}: {response:?}");
    }
    assert_eq!(put(&server, "/v1/groups/web/files/rules/local.txt", "a!b!\n".repeat(20_001)).await.status, 200);
    assert_eq!(server.send("GET /groups/web/files/rules%2Flocal.txt?type=rootkit_trojans").await.error(), 1101);
    assert_eq!(server.send("DELETE /v1/groups/web/files/rules/local.txt").await.status, 200);
    assert_eq!(names(&server, "GET /groups/web/files").await, all[..3]);
    server.stop().await;
}

#[tokio::test]
async fn path_traversal_and_undeliverable_files_are_refused() {
    let server = Server::start().await;
    for path in ["..%2F..%2Fetc%2Fpasswd", ".hidden", "a//b", "merged.mg", "ar.conf", "a%00b", "a%0Ab", "c:%5Ca"] {
        let response = put(&server, &format!("/v1/groups/default/files/{path}"), "x").await;
        assert_eq!(response.status, 400, "{path}: {response:?}");
    }
    let binary = put(&server, "/v1/groups/default/files/a", "x\0y").await;
    assert_eq!((binary.status.as_u16(), binary.error()), (400, 1104));
    let limit = muster_control::GroupFiles::FILE_BYTES_LIMIT;
    assert_eq!(put(&server, "/v1/groups/default/files/a", vec![b'x'; limit]).await.status, 200, "10 MiB are accepted");
    assert_eq!(put(&server, "/v1/groups/default/files/a", vec![b'x'; limit + 1]).await.status, 413);
    let beside = put(&server, "/v1/groups/default/files/a/b", "x").await;
    assert_eq!((beside.status.as_u16(), beside.error()), (400, 1005));
    let kept = put(&server, "/v1/groups/default/files/a?keep=true", "x").await;
    assert_eq!((kept.status.as_u16(), kept.error()), (400, 1005));
    assert_eq!(put(&server, "/v1/groups/default/files/b?keep=true", "x").await.status, 200);
    assert_eq!(
        put(&server, "/v1/groups/default/files/b?keep=true", "x").await.status,
        200,
        "the existing file is unchanged"
    );
    server.stop().await;
}

#[tokio::test]
async fn groups_report_the_checksums_of_their_files() {
    let server = Server::start().await;
    server.group("web").await;
    put(&server, "/v1/groups/web/files/a", "1").await;
    let sums = async |query: &str| {
        let group = server.send(&format!("GET /groups?groups_list=web{query}")).await.items().remove(0);
        (group["mergedSum"].clone(), group["configSum"].clone())
    };
    let (merged, config) = sums("").await;
    assert_eq!([&merged, &config].map(|sum| sum.as_str().unwrap().len()), [32, 32]);
    configure(&server, "web", "application/xml", CONF).await;
    let changed = sums("").await;
    assert!(changed.0 != merged && changed.1 != config);
    let (merged, config) = sums("&hash=sha512").await;
    assert_eq!([merged, config].map(|sum| sum.as_str().unwrap().len()), [128, 128]);
    server.stop().await;
}

#[tokio::test]
async fn agents_are_synced_while_their_checksum_matches() {
    let server = Server::start().await;
    let agent = server.never_connected("agent1").await;
    assert_eq!(agent, AgentId::new(1));
    let counted = |synced: u32| json!({"synced": synced, "not_synced": 1 - synced, "total": 1});
    assert_eq!(synced(&server).await, (json!("not synced"), counted(0)));
    let epoch: Epoch = server.open(agent, 1, true).await;
    assert_eq!(synced(&server).await, (json!("not synced"), counted(0)), "it has reported no files");
    server.sync(agent).await;
    assert_eq!(synced(&server).await, (json!("synced"), counted(1)));
    configure(&server, "default", "application/xml", CONF).await;
    assert_eq!(synced(&server).await, (json!("not synced"), counted(0)));
    let sum = server.send("GET /groups?groups_list=default").await.items()[0]["mergedSum"].clone();
    let merged_sum = Some(ShortText::truncated(sum.as_str().unwrap()));
    server.send_agent_info(agent, epoch, AgentInfo { merged_sum, ..AgentInfo::default() }).await;
    assert_eq!(synced(&server).await, (json!("synced"), counted(1)));
    let agents = server.send("GET /agents?select=mergedSum&agents_list=001").await;
    assert_eq!(agents.items()[0]["mergedSum"], sum);
    put(&server, "/v1/groups/default/files/a", "1").await;
    assert_eq!(synced(&server).await, (json!("not synced"), counted(0)));
    server.stop().await;
}

#[tokio::test]
async fn file_names_allow_spaces_brackets_and_accents() {
    let server = Server::start().await;
    for (name, encoded) in [
        ("Sysmon Config.xml", "Sysmon%20Config.xml"),
        ("baseline (1).yml", "baseline%20(1).yml"),
        ("política.yml", "pol%C3%ADtica.yml"),
        ("own rules/#1 [100%41].yml", "own%20rules%2F%231%20%5B100%2541%5D.yml"),
    ] {
        let path = format!("/v1/groups/default/files/{encoded}");
        assert_eq!(put(&server, &path, name).await.status, 200, "{name}");
        assert_eq!(names(&server, &format!("GET /groups/default/files?q=filename={encoded}")).await, [name]);
        assert_eq!(server.send(&format!("GET /groups/default/files/{encoded}?raw=true")).await.text, name);
        let bundle = server.send("GET /groups/default/files/merged.mg?raw=true").await.text;
        assert!(bundle.contains(&format!("!{} {name}\n{name}", name.len())), "{bundle}");
        assert_eq!(server.send(&format!("DELETE {path}")).await.status, 200);
    }
    for (encoded, cause) in [("pol%EDtica.yml", "not UTF-8"), ("a%0D%0A!1%20b", "U+000D"), ("ar.conf%20", "a blank")] {
        let response = put(&server, &format!("/v1/groups/default/files/{encoded}"), "x").await;
        assert!(response.status == 400 && response.text.contains(cause), "{response:?}");
    }
    server.stop().await;
}
