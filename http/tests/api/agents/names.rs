//! Names of agents in place of their ids, below `/v1`.

use serde_json::json;

use crate::security::permissions::assert_denied;
use crate::support::server::{ApiResponse, Server};

/// Starts a server with the agents 001 to 003. The name of agent 003 is the id of agent 001.
async fn fleet() -> Server {
    let server = Server::start().await;
    for name in ["web-01", "db-01", "001"] {
        server.active(name, 1, "Wazuh v4.14.7").await;
    }
    server
}

#[tokio::test]
async fn path_accepts_a_name_and_digits_stay_an_id() {
    let server = fleet().await;
    for rest in ["history", "deliveries", "group-files"] {
        for (agent, id) in [("db-01", "002"), ("001", "001"), ("name:001", "003")] {
            assert_eq!(server.send(&format!("GET /v1/agents/{agent}/{rest}")).await.json()["agent"], id, "{rest}");
        }
        assert_eq!(server.send(&format!("GET /v1/agents/nobody/{rest}")).await.status, 404, "{rest}");
    }
    assert_eq!(server.send("GET /agents/db-01/key").await.status, 400, "Wazuh's operations take only ids");
    server.stop().await;
}

#[tokio::test]
async fn body_and_query_accept_names() {
    let server = fleet().await;
    let restart = |agents| json!({"kind": "restart", "selector": {"agents": agents}});
    let issued = server.send_json("POST /v1/commands", restart(json!(["db-01", "001", "web-01"]))).await.json();
    assert_eq!(issued["targets"], 2, "{issued}");
    for (agent, total) in [("db-01", 1), ("nobody", 0)] {
        let command = server.send(&format!("GET /v1/commands/{}?agents_list={agent}", issued["command"])).await;
        assert_eq!(command.json()["total"], total, "{command:?}");
    }
    assert_eq!(server.send("PUT /v1/agents/reenrollment?agents_list=db-01").await.items(), ["002"]);
    let unknown = server.send_json("POST /v1/commands", restart(json!(["db-01", "nobody"]))).await;
    assert!(unknown.status == 404 && unknown.text.contains(": nobody"), "{unknown:?}");
    assert_eq!(server.send("GET /v1/commands").await.json()["total"], 1);
    let refused = server.send_json("POST /v1/commands", restart(json!(["a b"]))).await;
    assert!(refused.text.contains("body: selector.agents: 'a b'") && !refused.text.contains("path"), "{refused:?}");
    server.stop().await;
}

#[tokio::test]
async fn name_reveals_nothing_about_a_hidden_agent() {
    let server = fleet().await;
    let restart = |agent: &str| json!({"kind": "restart", "selector": {"agents": ["001", agent]}});
    let policies =
        [("allow", &["agent:read"][..], &["agent:id:001"][..]), ("allow", &["agent:restart"], &["agent:id:*"])];
    let token = server.user_with("operator", &policies).await;
    assert_eq!(server.send_as(&token, "GET /v1/agents/web-01/history").await.status, 200);
    for name in ["db-01", "nobody"] {
        assert_denied(&server.send_as(&token, &format!("GET /v1/agents/{name}/history")).await, name);
        let request = server.bare("POST", "/v1/commands?dry_run=true").bearer_auth(&token).json(&restart(name));
        let refused = ApiResponse::of(request).await;
        assert_eq!((refused.status.as_u16(), refused.error()), (404, 1701), "{name}");
    }
    server.stop().await;
}

#[tokio::test]
async fn repeated_request_gets_its_first_result_after_a_rename() {
    let server = fleet().await;
    let send = async || {
        let restart = json!({"kind": "restart", "selector": {"agents": ["db-01"]}});
        let restart = server.request("POST", "/v1/commands").header("idempotency-key", "restart").json(&restart);
        let approve = server.request("PUT", "/v1/agents/reenrollment?agents_list=db-01");
        let approved = ApiResponse::of(approve.header("idempotency-key", "approve")).await.items();
        let issued = ApiResponse::of(restart).await.json();
        json!([approved, issued["command"], issued["targets"], issued["failed_items"]])
    };
    let first = send().await;
    assert_eq!((&first[0], &first[2]), (&json!(["002"]), &json!(1)), "{first}");
    for (agent, name) in [("002", "shop"), ("001", "db-01")] {
        assert_eq!(server.send_json(&format!("PUT /v1/agents/{agent}/name"), json!({"name": name})).await.status, 200);
        assert_eq!(send().await, first, "{name}");
    }
    server.stop().await;
}
