//! Operations under `/v1`, and the probes.

use std::time::Duration;

use serde_json::json;

use crate::support::server::{ApiResponse, Server, config_with, eventually};

#[tokio::test]
async fn cluster_reports_members_leader_and_indexes() {
    let server = Server::start().await;
    let mut response = server.send("GET /v1/cluster").await;
    assert_eq!(response.status, 200, "{response:?}");
    // The node is not ready while its reads take seconds.
    eventually("the node is ready", async || {
        response = server.send("GET /v1/cluster").await;
        response.json()["local"]["ready"] == true
    })
    .await;
    let cluster = response.json();
    let leads = server.leads();
    let leader = if leads { 1 } else { 2 };
    assert_eq!((&cluster["leader"], &cluster["name"]), (&json!(leader), &json!("wazuh")));
    assert_eq!(cluster["index"].to_string(), response.header("muster-index").unwrap());
    let member = &cluster["members"][0];
    assert_eq!((&member["name"], &member["voter"], &member["leader"]), (&json!("node01"), &json!(true), &json!(leads)));
    assert_eq!(cluster["local"]["role"], if leads { "leader" } else { "follower" });
    assert_eq!(cluster["local"]["forwards_events"], false);
    assert!(cluster["local"]["applied_index"].as_u64() >= cluster["index"].as_u64(), "{cluster}");
    server.stop().await;
}

#[tokio::test]
async fn cluster_history_has_the_leader_and_sync_times() {
    let server = Server::start().await;
    let leader = if server.leads() { 1 } else { 2 };
    eventually("the last period has the leader", async || {
        let history = server.send("GET /v1/cluster/history").await.json();
        let Some(last) = history["periods"].as_array().and_then(|periods| periods.last()) else { return false };
        let own = &last["members"][0];
        last["leader"] == leader
            && last["at"].as_str() < last["until"].as_str()
            && own["node_id"] == 1
            && own["sync_ms"].is_u64()
    })
    .await;
    server.stop().await;
}

#[tokio::test]
async fn the_hash_of_the_state_changes_with_the_state() {
    let server = Server::start().await;
    let before = server.send("GET /v1/cluster/state").await.json();
    assert_eq!(before["sha256"].as_str().map(str::len), Some(64), "{before}");
    let created = server.send_json("POST /groups", json!({"group_id": "one-more"})).await;
    assert_eq!(created.status, 200, "{created:?}");
    let after = server.send("GET /v1/cluster/state").await;
    assert_eq!(after.json()["index"].to_string(), after.header("muster-index").unwrap());
    assert!(after.json()["index"].as_u64() > before["index"].as_u64(), "{before} {after:?}");
    assert_ne!(after.json()["sha256"], before["sha256"]);
    server.stop().await;
}

#[tokio::test]
async fn problems_under_v1_follow_rfc_9457() {
    let server = Server::start().await;
    let unknown = server.send("GET /v1/commands/999999").await;
    assert_eq!((unknown.status.as_u16(), unknown.json()["status"].as_u64()), (404, Some(404)));
    assert_eq!(unknown.json()["type"], "/problems/not-found");
    assert_eq!(unknown.header("content-type").unwrap(), "application/problem+json; charset=utf-8");
    assert_eq!(server.send("GET /v1/commands/x").await.json()["type"], "/problems/schema");
    let anonymous = ApiResponse::of(server.bare("GET", "/v1/commands")).await;
    assert_eq!((anonymous.status.as_u16(), &anonymous.json()["type"]), (401, &json!("/problems/unauthorized")));
    assert_eq!(ApiResponse::of(server.bare("GET", "/v1/nope")).await.json()["type"], "/problems/no-route");
    server.stop().await;
}

#[tokio::test]
async fn probes_need_no_token_and_count_for_no_limit() {
    let server = Server::start_with(config_with(|api| api.requests_per_minute = 10)).await;
    for _ in 0..20 {
        assert_eq!(ApiResponse::of(server.bare("GET", "/healthz")).await.json(), json!({"status": "ok"}));
    }
    // The node is not ready while its reads take seconds.
    eventually("the node is ready", async || {
        ApiResponse::of(server.bare("GET", "/readyz")).await.json() == json!({"status": "ready"})
    })
    .await;
    server.send("PUT /agents/restart").await;
    server.view().await; // waits until the node has applied the changes that it counts
    let metrics = ApiResponse::of(server.bare("GET", "/metrics")).await;
    assert_eq!(metrics.status, 200);
    for line in [
        "muster_http_requests_total{method=\"PUT\",route=\"/agents/restart\",status=\"200\"} 1",
        "muster_http_logins_total{result=\"success\"} 1",
        "muster_agents{status=\"active\"} 0",
        &format!("muster_raft_is_leader {}", u8::from(server.leads())),
        "muster_commands 1",
        "muster_commands_stopped{cause=\"failures\"} 0",
        "muster_raft_not_ready{reason=\"disk_full\"} 0",
        "muster_raft_log_sync_seconds_bucket{le=\"+Inf\"} ",
        "muster_disk_reserve_bytes 1048576",
        "# EOF",
    ] {
        assert!(metrics.text.contains(line), "{line}\n{}", metrics.text);
    }
    server.stop().await;
}

#[tokio::test]
async fn reads_and_writes_fail_in_time_without_a_quorum() {
    let config = config_with(|api| api.request_timeout = Duration::from_secs(1));
    let server = Server::uninitialized(config, 3).await;
    for (line, kind) in [
        ("GET /agents", "/problems/unavailable"),
        ("PUT /agents/restart", "/problems/not-applied"),
        ("GET /v1/cluster", "/problems/unavailable"),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        let response = ApiResponse::of(server.bare(method, path).bearer_auth("x")).await;
        assert_eq!(response.status, 503, "{line}: {response:?}");
        assert_eq!(response.json()["type"], kind);
        assert_eq!(response.header("retry-after").unwrap(), "1");
        assert_eq!(response.error(), 1017);
    }
    assert_eq!(ApiResponse::of(server.bare("GET", "/healthz")).await.status, 200);
    let ready = ApiResponse::of(server.bare("GET", "/readyz")).await;
    assert_eq!((ready.status.as_u16(), &ready.json()["type"]), (503, &json!("/problems/unavailable")));
    let login = server.bare("POST", "/security/user/authenticate").basic_auth("wazuh", Some("x"));
    assert_eq!(ApiResponse::of(login).await.status, 503);
    server.stop().await;
}

#[tokio::test]
async fn untargeted_transfer_refuses_an_idempotency_key() {
    let server = Server::start().await;
    let request = server.request("PUT", "/v1/cluster/leader").header("idempotency-key", "once");
    let response = ApiResponse::of(request).await;
    assert_eq!(response.status, 400, "{response:?}");
    assert!(response.json()["detail"].as_str().unwrap().contains("idempotency-key"), "{response:?}");
    server.stop().await;
}
