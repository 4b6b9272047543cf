//! Credentials in the files of a group are masked, unless the caller may change this group.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use crate::support::server::{ApiResponse, Server};

const RAW: &str = "GET /groups/web/files/agent.conf?raw=true";

fn conf(secret: &str) -> String {
    format!(
        "<agent_config>\n<wodle name=\"aws-s3\"><bucket type=\"cloudtrail\"><name>acme</name>\n\
         <secret_key>{secret}</secret_key></bucket></wodle>\n\
         <integration><name>acme</name><api_key>{secret}</api_key></integration>\n\
         <localfile><log_format>command</log_format><command>{secret}</command></localfile>\n</agent_config>\n"
    )
}

async fn configure(server: &Server, text: String) -> ApiResponse {
    let request = server.request("PUT", "/groups/web/configuration").header("muster-configuration-check", "warn");
    ApiResponse::of(request.header("content-type", "application/xml").body(text)).await
}

/// Returns the token of a user that may read everything, and change one group.
async fn editor_of(server: &Server, group: &str) -> String {
    let resource = format!("group:id:{group}");
    let reads = ("allow", &["group:read", "agent:read"][..], &["group:id:*", "agent:id:*", &resource][..]);
    server.user_with(group, &[reads, ("allow", &["group:update_config"], &[&resource])]).await
}

#[tokio::test]
async fn only_an_editor_of_the_group_sees_its_credentials() {
    let server = Server::start().await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    server.group("web").await;
    server.assign(agent, "web").await;
    server.send(&format!("DELETE /agents/{agent}/group/default")).await;
    configure(&server, conf("hunter1")).await;
    let change = configure(&server, conf("hunter2")).await.header("muster-index").unwrap().to_owned();
    let reported = json!({"wmodules": [
        {"aws-s3": {"buckets": [{"name": "acme", "secret_key": "hunter2"}]}},
        {"command": {"command": "check.exe /login admin hunter2"}},
    ]});
    server.agents.set_reply(Ok(&reported.to_string()));

    let (editor, reader) = (editor_of(&server, "web").await, editor_of(&server, "default").await);
    for line in [
        RAW,
        "GET /groups/web/files/agent.conf",
        "GET /groups/web/files/merged.mg?raw=true",
        "GET /groups/web/configuration",
        "GET /v1/groups/web/versions/2/files/agent.conf",
        "GET /v1/groups/web/versions/2/diff",
        "GET /v1/groups/web/versions/3/diff?against=1",
        "GET /v1/config/export?only=groups&secrets=true",
        &format!("GET /v1/group-changes/{change}/previous/web/agent.conf"),
        &format!("GET /v1/agents/{agent}/group-files"),
        &format!("GET /agents/{agent}/config/wmodules/wmodules"),
    ] {
        let (whole, masked) = (server.send_as(&editor, line).await.text, server.send_as(&reader, line).await.text);
        assert!(whole.contains("hunter") && !whole.contains("*****"), "{line}: {whole}");
        assert!(!masked.contains("hunter") && masked.contains("*****") && masked.contains("acme"), "{line}: {masked}");
    }
    assert_eq!(server.send_as(&reader, RAW).await.text, conf("*****"));
    let merged = server.send_as(&reader, "GET /groups/web/files/merged.mg?raw=true").await.text;
    assert!(merged.ends_with(&format!("!{} agent.conf\n{}", conf("*****").len(), conf("*****"))), "{merged}");
    server.stop().await;
}

#[tokio::test]
async fn reader_gets_no_secret_that_an_export_leaves_out() {
    let server = Server::start().await;
    let reader = editor_of(&server, "default").await;
    let google =
        r#"{"project_id": "acme", "private_key": "-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----\n"}"#;
    for (group, text) in [
        ("google", google),
        ("azure", "application_id = acme\napplication_key = hunter2\n"),
        ("pem", "acme\n-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----\n"),
        ("script", "acme.exe /login admin hunter2\n"),
    ] {
        server.group(group).await;
        let put = async |text: String| {
            ApiResponse::of(server.request("PUT", &format!("/v1/groups/{group}/files/key")).body(text)).await
        };
        put(text.replace("hunter2", "hunter1")).await;
        let change = put(text.to_owned()).await.header("muster-index").unwrap().to_owned();
        let raw = format!("GET /groups/{group}/files/key?raw=true");
        for line in [
            &raw,
            &format!("GET /groups/{group}/files/merged.mg?raw=true"),
            &format!("GET /v1/groups/{group}/versions/2/files/key"),
            &format!("GET /v1/groups/{group}/versions/2/diff"),
            &format!("GET /v1/groups/{group}/versions/3/diff?against=1"),
            &format!("GET /v1/group-changes/{change}/previous/{group}/key"),
            "GET /v1/config/export?only=groups&secrets=true",
        ] {
            let (whole, masked) = (server.send(line).await.text, server.send_as(&reader, line).await.text);
            assert!(whole.contains("hunter") && !whole.contains("*****"), "{line}: {whole}");
            assert!(!masked.contains("hunter") && masked.contains("*****"), "{masked}");
        }
        assert!(!server.send_as(&reader, "GET /v1/config/export?only=groups").await.text.contains("hunter"));
        let export = server.send("GET /v1/config/export?only=groups").await.text;
        assert_eq!(export.contains("hunter"), group == "script", "an editor's export lacks only known secrets");
        let response = put(server.send_as(&reader, &raw).await.text).await;
        assert!(response.status == 400 && response.text.contains("has ***** in place of"), "{response:?}");
        assert_eq!(server.send(&raw).await.text, text);
    }
    server.stop().await;
}

#[tokio::test]
async fn masked_file_never_replaces_the_credentials() {
    let server = Server::start().await;
    server.group("web").await;
    configure(&server, conf("hunter2")).await;
    let masked = conf("*****");
    let mut responses = vec![configure(&server, masked.clone()).await];
    for path in ["agent.conf", "agent.conf.bak"] {
        let request = server.request("PUT", &format!("/v1/groups/web/files/{path}"));
        responses.push(ApiResponse::of(request.body(masked.clone())).await);
        let version = json!({"files": [{"path": path, "text": masked}]});
        responses.push(server.send_json("POST /v1/groups/web/versions", version).await);
    }
    let files = [
        ("muster-config.toml", "format = 1\nparts = [\"groups\"]\n"),
        ("groups.toml", "[web]\n"),
        ("groups/web/agent.conf", &masked),
    ];
    let files = files.map(|(path, text)| json!({"path": path, "content_base64": STANDARD.encode(text)}));
    responses
        .push(server.send_json("POST /v1/config/apply", json!({"files": files, "plan": "-", "force": true})).await);
    for response in responses {
        assert!(response.status == 400 && response.text.contains("line 3 has ***** in place of"), "{response:?}");
    }
    assert_eq!(server.send(RAW).await.text, conf("hunter2"));
    server.stop().await;
}

#[tokio::test]
async fn plan_shows_a_script_only_to_an_editor() {
    let server = Server::start().await;
    server.group("web").await;
    ApiResponse::of(server.request("PUT", "/v1/groups/web/files/run.cmd").body("login admin hunter2\n")).await;
    let files = [
        ("muster-config.toml", "format = 1\nparts = [\"groups\"]\n"),
        ("groups.toml", "[web]\n"),
        ("groups/web/run.cmd", "guess\n"),
    ];
    let files = files.map(|(path, text)| json!({"path": path, "content_base64": STANDARD.encode(text)}));
    for (group, is_shown) in [("web", true), ("default", false)] {
        let token = editor_of(&server, group).await;
        let request = server.bare("POST", "/v1/config/plan").bearer_auth(token).json(&json!({"files": files}));
        let plan = ApiResponse::of(request).await;
        assert!(plan.status == 200 && plan.text.contains("web/run.cmd"), "{plan:?}");
        assert_eq!(plan.text.contains("hunter2"), is_shown, "{plan:?}");
    }
    server.stop().await;
}
