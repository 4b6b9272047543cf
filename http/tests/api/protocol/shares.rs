//! Shares of users: one of them cannot use up the memory, connections or watches of a node.

use std::path::Path;

use muster_control::{Action, LogIndex, Refusal};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::protocol::limits::{crowd, tls};
use crate::security::permissions::{AGENT_001, assert_denied};
use crate::support::server::{ApiResponse, Server, USER, WAIT_TIMEOUT, client, config_with, eventually};

/// Opens a connection, and sends the head of a request. `headers` end with a line break.
pub(crate) async fn begin(server: &Server, token: &str, line: &str, headers: &str) -> TlsStream<TcpStream> {
    let mut stream = tls(server).await;
    let head = format!("{line} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {token}\r\n{headers}\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    stream
}

/// Returns the status of the first response.
async fn status(stream: &mut TlsStream<TcpStream>) -> u16 {
    let mut start = [0; 12];
    tokio::time::timeout(WAIT_TIMEOUT, stream.read_exact(&mut start)).await.expect("the node responds").unwrap();
    std::str::from_utf8(&start[9..]).unwrap().parse().unwrap()
}

/// Returns the headers of a request that waits for status 100 before it sends its body.
fn announces(bytes: usize) -> String {
    format!("content-length: {bytes}\r\nexpect: 100-continue\r\n")
}

/// Waits until the audit log has a record after this index in which the user `ops` lacked this permission.
async fn wait_for_denial(server: &Server, after: LogIndex, action: Action) {
    eventually(&format!("the audit log has the denial of {}", action.as_str()), async || {
        let view = server.view().await;
        let records = view.control.audit_after(after).records;
        records.iter().any(|record| record.user.as_str() == "ops" && record.refusal == Some(Refusal::Denied(action)))
    })
    .await;
}

/// Returns the size of all files below a directory, in bytes.
fn size_of_files(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size_of_files(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

#[tokio::test]
async fn unfinished_bodies_use_only_the_share_of_their_user() {
    let server = Server::start().await;
    let unprivileged = server.user_with("nobody", &[]).await;
    let mut held = Vec::new();
    for (mib, expected) in [(10, 413), (3, 100), (3, 100), (3, 429)] {
        let mut stream = begin(&server, &unprivileged, "POST /groups", &announces(mib << 20)).await;
        assert_eq!(status(&mut stream).await, expected, "{mib} MiB");
        held.push(stream);
    }
    let upload = server.request("PUT", "/v1/groups/default/files/large").body(vec![b'x'; 9 << 20]);
    assert_eq!(ApiResponse::of(upload).await.status, 200, "an administrator has another share");
    drop(held);
    eventually("closed connections return their memory", async || {
        status(&mut begin(&server, &unprivileged, "POST /groups", &announces(7 << 20)).await).await == 100
    })
    .await;
    server.stop().await;
}

#[tokio::test]
async fn parsed_values_count_for_the_share() {
    let server = Server::start().await;
    let unprivileged = server.user_with("nobody", &[]).await;
    let rule = json!({"name": "wide", "rule": {"FIND": vec![0; 200_000]}});
    let refused = server.send_json_as(&unprivileged, "POST /security/rules", rule).await;
    assert!(refused.status == 413 && refused.text.contains("more than 8 MiB of memory"), "{refused:?}");
    for (tags, status) in [(100, 200), (100_000, 413)] {
        let check = server.bare("POST", "/v1/agent-conf/check").bearer_auth(&unprivileged).body("<a/>".repeat(tags));
        assert_eq!(ApiResponse::of(check).await.status, status);
    }
    server.stop().await;
}

#[tokio::test]
async fn an_upload_is_denied_before_its_body_is_read() {
    let server = Server::start().await;
    server.group("web").await;
    let ops = server.user_with("ops", &[("allow", &["group:update_config"], &["group:id:web"])]).await;
    for (line, action) in [
        ("PUT /v1/groups/default/files/large", Action::GroupUpdateConfig),
        ("PUT /v1/groups/web/files/large?import=moving&part=0", Action::AgentImport),
        ("PUT /groups/default/configuration", Action::GroupUpdateConfig),
        ("POST /v1/import/agents", Action::AgentImport),
        ("POST /v1/import/security", Action::SecurityImport),
        ("POST /v1/ruleset/changes", Action::DecodersUpdate),
    ] {
        let before = server.view().await.index;
        assert_eq!(status(&mut begin(&server, &ops, line, "content-length: 9000000\r\n").await).await, 403, "{line}");
        wait_for_denial(&server, before, action).await;
    }
    // A client that sends everything before it reads gets the response too.
    let mut stream = begin(&server, &ops, "PUT /v1/groups/default/files/large", "content-length: 9000000\r\n").await;
    stream.write_all(&vec![b'x'; 9_000_000]).await.unwrap();
    stream.flush().await.unwrap();
    assert_eq!(status(&mut stream).await, 403);
    let upload = server.bare("PUT", "/v1/groups/web/files/large").bearer_auth(&ops).body(vec![b'x'; 9 << 20]);
    assert_eq!(ApiResponse::of(upload).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn a_denied_list_is_not_replicated_in_full() {
    let server = Server::start().await;
    let ops = server.user_with("ops", AGENT_001).await;
    let ids: Vec<String> = (10_000..20_000).map(|id| id.to_string()).collect();
    let line = format!("PUT /agents/restart?agents_list={}", ids.join(","));
    let (before, bytes) = (server.view().await.index, size_of_files(server.directory()));
    for _ in 0..10 {
        assert_denied(&server.send_as(&ops, &line).await, "a restart");
    }
    wait_for_denial(&server, before, Action::AgentRestart).await;
    let growth = size_of_files(server.directory()).saturating_sub(bytes);
    assert!(growth < 100_000, "the logs grew by {growth} bytes, and one list has 30,000");
    server.stop().await;
}

#[tokio::test]
async fn connections_of_one_user_do_not_block_others() {
    let server = Server::start_with(config_with(|api| api.max_connections = 12)).await;
    let busy = server.log_in("other").await;
    let mut held = Vec::new();
    for number in 0..20 {
        let mut stream = begin(&server, &busy, "GET /agents", "").await;
        assert_eq!(status(&mut stream).await, if number < 4 { 200 } else { 429 });
        held.push(stream);
    }
    let _silent = crowd(&server, [127, 0, 0, 1], 20).await;
    assert_eq!(ApiResponse::of(client().get(server.url("/healthz"))).await.status, 200);
    let login = client().post(server.url("/security/user/authenticate")).basic_auth(USER.0, Some(USER.1));
    assert_eq!(ApiResponse::of(login).await.status, 200);
    assert_eq!(ApiResponse::of(client().get(server.url("/agents")).bearer_auth(&server.token)).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn one_user_is_served_on_256_connections() {
    let server = Server::start().await;
    let mut streams = futures_util::future::join_all((0..256).map(|_| tls(&server))).await;
    let request = format!("GET /groups HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {}\r\n\r\n", server.token);
    for stream in &mut streams {
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
    }
    for stream in &mut streams {
        assert_eq!(status(stream).await, 200);
    }
    server.stop().await;
}

#[tokio::test]
async fn few_unfinished_long_heads_stay_open() {
    let server = Server::start_with(config_with(|api| api.header_timeout = WAIT_TIMEOUT * 10)).await;
    let mut held = Vec::new();
    for _ in 0..17 {
        let mut stream = tls(&server).await;
        stream.write_all(format!("GET /agents?q={}", "x".repeat(60_000)).as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        held.push(stream);
    }
    let end = tokio::time::timeout(WAIT_TIMEOUT, held[0].read(&mut [0])).await;
    assert!(matches!(end, Ok(Ok(0) | Err(_))), "{end:?}");
    server.stop().await;
}

#[tokio::test]
async fn one_user_has_a_quarter_of_the_watches() {
    let server = Server::start_with(config_with(|api| api.max_watchers = 8)).await;
    let unprivileged = server.user_with("nobody", &[]).await;
    let mut held = Vec::new();
    for (token, expected) in [(&unprivileged, 200), (&unprivileged, 200), (&unprivileged, 429), (&server.token, 200)] {
        let mut stream = begin(&server, token, "GET /v1/watch", "").await;
        assert_eq!(status(&mut stream).await, expected);
        held.push(stream);
    }
    server.stop().await;
}

#[tokio::test]
async fn the_retention_policy_of_another_group_is_hidden() {
    let server = Server::start().await;
    for group in ["web", "db"] {
        server.group(group).await;
        let line = format!("PUT /v1/agents/retention/{group}");
        assert_eq!(server.send_json(&line, json!({"disconnected_for": "30d"})).await.status, 200);
    }
    let ops = server.user_with("ops", &[("allow", &["agent:read"], &["agent:group:web"])]).await;
    let show = async |group: &str| server.send_as(&ops, &format!("GET /v1/agents/retention/{group}")).await;
    assert_eq!(show("web").await.status, 200);
    let (hidden, missing) = (show("db").await, show("nowhere").await);
    assert_eq!((hidden.status.as_u16(), &hidden.json()["detail"]), (404, &missing.json()["detail"]));
    server.stop().await;
}
