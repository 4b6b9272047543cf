//! The web console, and the operations that it needs.

use muster_control::{AgentInfo, Change, FileContent, FilePath, PutGroupFile, RefusedFiles, Shared, ShortText};
use muster_test_support::load;
use reqwest::{Method, Response, StatusCode};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, agent_info, config_with};

const BROWSER: &str = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";

/// Sends a request without a token. The OpenAPI document does not describe the console.
async fn fetch(server: &Server, method: Method, path: &str, headers: &[(&str, &str)]) -> Response {
    let request = server.client.request(method, server.url(path));
    headers.iter().fold(request, |request, (name, value)| request.header(*name, *value)).send().await.unwrap()
}

fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

#[tokio::test]
async fn manual_needs_no_login_and_runs_no_script() {
    let server = Server::start().await;
    let html = "text/html; charset=utf-8";
    for (path, status, media_type) in [
        ("/manual/docs/README.md", 200, html),
        ("/manual/CHANGELOG.md", 200, html),
        ("/manual/docs/guide/console.png", 200, "image/png"),
        ("/manual/deploy/muster.example.toml", 200, "text/plain; charset=utf-8"),
        ("/manual/console/style/manual.css", 200, "text/css; charset=utf-8"),
        ("/manual/search?q=%ff", 200, html),
        ("/manual/Cargo.toml", 404, html),
        ("/manual/docs/..%2fCargo.toml", 404, html),
    ] {
        let response = fetch(&server, Method::GET, path, &[]).await;
        assert_eq!((response.status().as_u16(), header(&response, "content-type")), (status, media_type), "{path}");
        let policy = header(&response, "content-security-policy");
        assert!(policy.starts_with("default-src 'none';") && !policy.contains("script"), "{policy}");
    }
    let found = fetch(&server, Method::GET, "/manual/search?q=%22%3E%3Cscript%3E+%7Bbody%7D", &[]).await;
    let text = found.text().await.unwrap();
    assert!(text.contains("value=\"&quot;&gt;&lt;script&gt; {body}\"") && !text.contains("<script"), "{text}");
    server.stop().await;
}

#[tokio::test]
async fn root_serves_the_console_only_to_browsers() {
    let server = Server::start().await;
    let page = fetch(&server, Method::GET, "/", &[("accept", BROWSER)]).await;
    assert_eq!((page.status(), header(&page, "content-type")), (StatusCode::OK, "text/html; charset=utf-8"));
    let policy = header(&page, "content-security-policy").to_owned();
    assert!(policy.starts_with("default-src 'none'; script-src 'self';") && !policy.contains("unsafe"), "{policy}");
    let tag = header(&page, "etag").to_owned();
    let text = page.text().await.unwrap();
    let again = fetch(&server, Method::GET, "/", &[("accept", BROWSER), ("if-none-match", &tag)]).await;
    assert_eq!(again.status(), StatusCode::NOT_MODIFIED);

    let files: Vec<&str> = text.split("\"/console/").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert_eq!(files.len(), 3, "{text}");
    for file in files {
        let path = format!("/console/{file}");
        let plain = fetch(&server, Method::GET, &path, &[]).await;
        assert_eq!((plain.status(), header(&plain, "content-encoding")), (StatusCode::OK, ""));
        assert!(header(&plain, "cache-control").ends_with("immutable"), "{plain:?}");
        let plain = plain.bytes().await.unwrap();
        let packed = fetch(&server, Method::GET, &path, &[("accept-encoding", "gzip, br")]).await;
        assert_eq!(header(&packed, "content-encoding"), "gzip");
        assert!(packed.bytes().await.unwrap().len() < plain.len());
    }

    let info = server.send("GET /").await;
    assert_eq!((info.status.as_u16(), info.json()["error"].as_u64()), (200, Some(0)));
    for accepted in ["*/*", "application/json"] {
        let refused = fetch(&server, Method::GET, "/", &[("accept", accepted)]).await;
        assert_eq!(refused.status(), StatusCode::UNAUTHORIZED);
    }
    assert_eq!(fetch(&server, Method::GET, "/console/nope.js", &[]).await.status(), StatusCode::NOT_FOUND);
    server.stop().await;
}

#[tokio::test]
async fn cross_origin_requests_are_allowed_only_from_nodes() {
    let nodes = ["https://node-2.example:55000".parse().unwrap(), "https://node-3.example".parse().unwrap()];
    let server = Server::start_with(config_with(|api| api.console_nodes = nodes.to_vec())).await;
    let send = async |origin: &str, method: Method, more: &[(&str, &str)]| {
        let headers: Vec<_> = [("origin", origin)].into_iter().chain(more.iter().copied()).collect();
        fetch(&server, method, "/v1/commands", &headers).await
    };
    let preflight = [("access-control-request-method", "POST"), ("access-control-request-headers", "authorization")];
    let bearer = format!("Bearer {}", server.token);
    let token = [("authorization", &*bearer)];
    for origin in ["https://node-2.example:55000", "https://node-3.example"] {
        let permission = send(origin, Method::OPTIONS, &preflight).await;
        assert_eq!(permission.status(), StatusCode::NO_CONTENT);
        assert_eq!(header(&permission, "access-control-allow-origin"), origin);
        assert!(header(&permission, "access-control-allow-headers").contains("authorization"));
        let list = send(origin, Method::GET, &token).await;
        assert_eq!((list.status(), header(&list, "access-control-allow-origin")), (StatusCode::OK, origin));
    }
    for origin in ["https://node-2.example", "http://node-3.example", "https://evil.example", "null"] {
        let permission = send(origin, Method::OPTIONS, &preflight).await;
        assert_eq!(permission.status(), StatusCode::METHOD_NOT_ALLOWED);
        assert_eq!(header(&send(origin, Method::GET, &token).await, "access-control-allow-origin"), "", "{origin}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_login_is_renewed_without_the_password_until_it_is_revoked() {
    let server = Server::start().await;
    let renewed = server.send("POST /v1/token").await.json()["token"].as_str().unwrap().to_owned();
    let status = async |token: &str| {
        let request = server.bare("GET", "/agents").bearer_auth(token);
        ApiResponse::of(request).await.status.as_u16()
    };
    assert_eq!(status(&renewed).await, 200);
    assert_eq!(ApiResponse::of(server.bare("POST", "/v1/token")).await.status, 401);
    assert_eq!(server.send("DELETE /security/user/authenticate").await.status, 200);
    assert_eq!(status(&renewed).await, 401);
    assert_eq!(ApiResponse::of(server.bare("POST", "/v1/token").bearer_auth(&renewed)).await.status, 401);
    server.stop().await;
}

#[tokio::test]
async fn an_agent_has_the_deliveries_of_its_commands_newest_first() {
    let server = Server::start().await;
    let agent = server.active("web-01", 1, "Wazuh v4.14.7").await;
    server.active("web-02", 1, "Wazuh v4.14.7").await;
    for path in ["/agents/restart?agents_list=001", "/agents/restart?agents_list=002", "/agents/reconnect"] {
        assert_eq!(server.send(&format!("PUT {path}")).await.status, 200);
    }
    let actual = server.send(&format!("GET /v1/agents/{agent}/deliveries?limit=1")).await.json();
    let newest = &actual["deliveries"][0];
    assert_eq!(
        (&actual["total"], &newest["kind"], &newest["issuer"]),
        (&json!(2), &json!("reconnect"), &json!("wazuh"))
    );
    assert_eq!((&newest["agent"], &newest["stage"]), (&json!("001"), &json!("queued")));
    assert_eq!(server.send("GET /v1/agents/999/deliveries").await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn a_configuration_is_checked_by_line_and_not_stored() {
    let server = Server::start().await;
    let check = async |text: &'static str| {
        let request = server.request("POST", "/v1/agent-conf/check").header("content-type", "application/octet-stream");
        ApiResponse::of(request.body(text)).await.json()
    };
    let wrong = check("<agent_config>\n<syscheck>\n<disabled>maybe</disabled>\n</syscheck>\n</agent_config>").await;
    assert_eq!((&wrong["accepted"], &wrong["findings"][0]["line"]), (&json!(false), &json!(3)), "{wrong}");
    let right = check("<agent_config>\n<syscheck>\n<disabled>no</disabled>\n</syscheck>\n</agent_config>").await;
    assert_eq!((&right["accepted"], &right["findings"]), (&json!(true), &json!([])));
    server.stop().await;
}

#[tokio::test]
async fn problems_name_the_object_that_needs_attention() {
    let server = Server::start().await;
    server.group("web").await;
    let content = FileContent::new("<agent_config>\n<syscheck>\n</agent_config>\n".as_bytes());
    let put = PutGroupFile { group: "web".parse().unwrap(), path: FilePath::agent_conf(), content, keep: false };
    let count = |body: &Value| {
        let listed = body["problems"].as_array().unwrap();
        assert_eq!(body["total"], listed.len());
        listed.iter().filter(|problem| !load::explains(problem["kind"].as_str(), problem["detail"].as_str())).count()
    };
    let before = count(&server.send("GET /v1/problems").await.json());
    server.propose(Change::PutGroupFile(put)).await;
    let steady = server.active("steady", 1, "Wazuh v4.14.7").await;
    let flapping = server.active("flapping", 1, "Wazuh v4.14.7").await;
    for _ in 0..8 {
        server.open(flapping, 1, true).await;
    }
    let actual = server.send("GET /v1/problems").await.json();
    let of = |kind: &str| -> Vec<Value> {
        actual["problems"].as_array().unwrap().iter().filter(|problem| problem["kind"] == kind).cloned().collect()
    };
    let (files, agents) = (of("rejected_file"), of("flapping_agent"));
    assert_eq!((files.len(), &files[0]["group"]), (1, &json!("web")), "{actual}");
    assert!(files[0]["detail"].as_str().unwrap().contains("line 3"), "{actual}");
    assert_eq!((agents.len(), &agents[0]["agent"]), (1, &json!(flapping.to_string())), "{actual} {steady}");
    assert_eq!(count(&actual), before + 2, "{actual}");
    let kinds: Vec<&str> = actual["problems"].as_array().unwrap().iter().filter_map(|it| it["kind"].as_str()).collect();
    assert_eq!(kinds.last(), Some(&"flapping_agent"), "the most serious problems come first: {actual}");
    server.stop().await;
}

#[tokio::test]
async fn agents_that_refused_their_group_files_are_one_problem() {
    let server = Server::start().await;
    for name in ["web-01", "web-02"] {
        let agent = server.never_connected(name).await;
        let epoch = server.open(agent, 1, true).await;
        let info = agent_info("Wazuh v4.14.7");
        let refused =
            RefusedFiles { checksum: info.merged_sum.clone().unwrap(), part: ShortText::truncated("localfile") };
        server.send_agent_info(agent, epoch, AgentInfo { refused_files: Some(Shared::new(refused)), ..info }).await;
    }
    let actual = server.send("GET /v1/problems").await.json();
    let problems = actual["problems"].as_array().unwrap().iter();
    let refused: Vec<&Value> = problems.filter(|problem| problem["kind"] == "refused_files").collect();
    assert_eq!((refused.len(), &refused[0]["agent"]), (1, &json!("001")), "{actual}");
    assert!(refused[0]["detail"].as_str().unwrap().starts_with("2 agents "), "{actual}");
    server.stop().await;
}
