//! Conventions that apply to all requests and responses.

use serde_json::json;

use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, USER};

#[tokio::test]
async fn unknown_routes_are_refused_before_authentication() {
    let server = Server::start().await;
    assert_like("unknown_route", &server.send("GET /nosuch").await, &[]);
    assert_like("unknown_route", &ApiResponse::of(server.bare("GET", "/nosuch")).await, &[]);
    assert_like("method_not_allowed", &server.send("PATCH /agents").await, &[]);
    for line in ["OPTIONS /agents", "PATCH /", "PUT /groups", "POST /agents/restart", "PUT /security/user/authenticate"]
    {
        let (method, path) = line.split_once(' ').unwrap();
        assert_eq!(ApiResponse::of(server.bare(method, path)).await.status, 405, "{line}");
    }
    server.stop().await;
}

#[tokio::test]
async fn head_responds_like_get_without_a_body() {
    let server = Server::start().await;
    let head = ApiResponse::of(server.request("HEAD", "/agents")).await;
    assert_eq!((head.status.as_u16(), head.text.as_str()), (200, ""));
    let refused = ApiResponse::of(server.bare("HEAD", "/agents")).await;
    assert_eq!((refused.status.as_u16(), refused.text.as_str()), (401, ""));
    assert_eq!(server.send("GET /agents").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn responses_have_fixed_headers_and_the_log_index() {
    let server = Server::start().await;
    let index = |response: &ApiResponse| response.header("muster-index").unwrap().parse::<u64>().unwrap();
    for line in ["GET /agents", "GET /nosuch", "PATCH /agents", "GET /agents?nope=1", "GET /groups/nope/agents"] {
        let response = server.send(line).await;
        for (name, value) in [
            ("server", "Wazuh"),
            ("content-security-policy", "none"),
            ("x-frame-options", "deny"),
            ("x-content-type-options", "nosniff"),
            ("x-xss-protection", "0"),
            ("cache-control", "no-store"),
        ] {
            assert_eq!(response.header(name), Some(value), "{line}: {name}");
        }
        assert!(response.header("strict-transport-security").is_some() && response.header("referrer-policy").is_some());
    }
    let before = index(&server.send("GET /agents").await);
    let written = index(&server.send_json("POST /groups", json!({"group_id": "g1"})).await);
    let refused = index(&server.send_json("POST /groups", json!({"group_id": "g1"})).await);
    let after = index(&server.send("GET /groups/nope/agents").await);
    assert!(before < written && written < refused && refused <= after, "{before} {written} {refused} {after}");
    server.stop().await;
}

#[tokio::test]
async fn pretty_indents_responses_and_errors() {
    let server = Server::start().await;
    let pretty = server.send("GET /groups?pretty=true").await;
    assert!(pretty.text.starts_with("{\n   \"data\": {\n      \"affected_items\": ["), "{}", pretty.text);
    assert_eq!(pretty.json(), server.send("GET /groups?pretty=false").await.json());
    let refused = server.send("GET /groups?nope=1&pretty=True").await;
    assert!(refused.status == 400 && refused.text.starts_with("{\n   \"title\""), "{refused:?}");
    assert_eq!(server.send("GET /agents?wait_for_complete=true").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn secrets_and_logins_refuse_stale_reads() {
    let server = Server::start().await;
    server.active("agent1", 1, "Wazuh v4.14.7").await;
    let put = server.request("PUT", "/v1/groups/default/files/agent.conf").body("<agent_config/>");
    assert_eq!(ApiResponse::of(put).await.status, 200);
    for path in [
        "/agents/001/key",
        "/v1/cluster/snapshot",
        "/v1/export/client-keys",
        "/v1/export/group-files",
        "/groups/default/configuration",
        "/groups/default/files/agent.conf",
        "/groups/default/files/merged.mg?raw=true",
    ] {
        let read = |how: &'static str| ApiResponse::of(server.request("GET", path).header("muster-consistency", how));
        assert_eq!(read("linearizable").await.status, 200, "{path}");
        assert_eq!(read("stale").await.status, 400, "{path}");
    }
    let login = server.bare("GET", "/security/user/authenticate").basic_auth(USER.0, Some(USER.1));
    assert_eq!(ApiResponse::of(login.header("muster-consistency", "stale")).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn only_reads_accept_stale_consistency() {
    let server = Server::start().await;
    let with = |method, path, value| ApiResponse::of(server.request(method, path).header("muster-consistency", value));
    assert_eq!(with("GET", "/agents", "stale").await.status, 200);
    assert_eq!(with("GET", "/agents", "linearizable").await.status, 200);
    assert_eq!(with("PUT", "/agents/restart", "linearizable").await.status, 200);
    assert_eq!(with("PUT", "/agents/restart", "stale").await.status, 400);
    assert_eq!(with("GET", "/cluster/status", "stale").await.json()["data"]["running"], "yes");
    assert_eq!(with("GET", "/agents", "fast").await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn body_type_size_and_depth_are_checked() {
    let server = Server::start().await;
    let post = |body: Vec<u8>, media_type: &'static str| {
        ApiResponse::of(server.request("POST", "/agents").header("content-type", media_type).body(body))
    };
    let json = "application/json";
    for text in [&b"{not json"[..], b"{\"name\": \"\xff\"}"] {
        assert_like("body_not_json", &post(text.to_vec(), json).await, &[]);
    }
    assert_like("wrong_content_type", &post(b"{}".to_vec(), "text/plain").await, &[]);
    let unknown = server.send_json("POST /agents", json!({"name": "x1", "foo": 1})).await;
    assert_like("body_unknown_field", &unknown, &[]);
    assert_like("body_too_large", &post(vec![b' '; 11 << 20], json).await, &[]);
    let deep = post(format!("{{\"name\":{}", "[".repeat(100_000)).into_bytes(), json).await;
    assert_eq!((deep.status.as_u16(), deep.json()["title"].as_str()), (400, Some("JSON nested too deep")));
    assert!(deep.json().get("error").is_none());
    assert_eq!(post(Vec::new(), json).await.status, 400);
    assert_eq!(post(br#"{"name": 7}"#.to_vec(), json).await.status, 400);
    assert_eq!(post(br#"{"name": "a1", "name": "b1"}"#.to_vec(), json).await.status, 400);
    let untyped = server.request("POST", "/agents").body(r#"{"name": "untyped"}"#);
    assert_eq!(ApiResponse::of(untyped).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn unsupported_expect_header_is_refused() {
    let server = Server::start().await;
    let nonsense = ApiResponse::of(server.request("GET", "/agents").header("expect", "nonsense")).await;
    assert_like("expectation_failed", &nonsense, &[]);
    let request = server.request("POST", "/groups").header("expect", "100-continue").json(&json!({"group_id": "g1"}));
    assert_eq!(ApiResponse::of(request).await.status, 200);
    server.stop().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn no_parameter_causes_a_server_error() {
    let server = Server::start().await;
    server.disconnected("agent1", 1).await;
    let lines = [
        "GET /agents",
        "DELETE /agents",
        "PUT /agents/restart",
        "PUT /agents/group",
        "DELETE /agents/group",
        "GET /groups",
        "GET /groups/default/agents",
        "DELETE /groups",
        "GET /cluster/nodes",
        "GET /cluster/healthcheck",
        "GET /v1/commands",
        "GET /agents/001/key",
        "GET /agents/001/config/agent/client",
        "GET /agents/001/stats/agent",
        "GET /agents/001/daemons/stats",
        "GET /",
    ];
    let names = [
        "agents_list",
        "groups_list",
        "nodes_list",
        "group_id",
        "status",
        "older_than",
        "limit",
        "offset",
        "sort",
        "search",
        "select",
        "distinct",
        "q",
        "type",
        "version",
        "group",
        "name",
        "pretty",
        "kind",
        "",
    ];
    let values =
        ["", "all", "001", "-1", "99999999999999999999999", "%00", "%25%27%5f", "a,b,,c", "%F0%9F%A6%80", "-name"];
    for (number, line) in lines.iter().enumerate() {
        for (name, value) in
            names.iter().flat_map(|name| values.iter().skip(number % 2).step_by(2).map(move |v| (name, v)))
        {
            let response = server.send(&format!("{line}?{name}={value}")).await;
            assert!(response.status.as_u16() < 500, "{line}?{name}={value}: {response:?}");
        }
    }
    server.stop().await;
}
