//! Tokens with which agents of Wazuh 5.x enroll.

use std::sync::Arc;

use muster_control::{EnrollmentTokenId, EnrollmentTokenSecret};
use muster_http::{ApiConfig, EnrollmentLineWriter};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, config};

const TOKENS: &str = "/agents/enrollment-tokens";

#[derive(Debug)]
struct Lines;

impl EnrollmentLineWriter for Lines {
    fn write(&self, address: &str, id: EnrollmentTokenId, secret: EnrollmentTokenSecret) -> Result<String, String> {
        if address == "nowhere" {
            return Err("no such host".to_owned());
        }
        Ok(format!("{address} {id} {:?}", secret.as_bytes()))
    }
}

async fn start() -> Server {
    let lines: Arc<dyn EnrollmentLineWriter> = Arc::new(Lines);
    Server::start_with(ApiConfig { enrollment_lines: Some(lines).into(), ..config() }).await
}

async fn create(server: &Server, key: &str, body: &Value) -> ApiResponse {
    ApiResponse::of(server.request("POST", TOKENS).header("idempotency-key", key).json(body)).await
}

async fn listed(server: &Server) -> Vec<Value> {
    server.send(&format!("GET {TOKENS}")).await.items()
}

#[tokio::test]
async fn token_secret_is_returned_only_at_creation() {
    let server = start().await;
    let body = json!({"address": "wazuh.example.com", "valid_for": "7d", "max_uses": 5});
    let created = server.send_json(&format!("POST {TOKENS}"), body).await.json()["data"].clone();
    let id = created["id"].as_str().unwrap();
    let secret = server.view().await.control.enrollment_token(id.parse().unwrap()).unwrap().secret;
    assert_eq!(created["token"], format!("wazuh.example.com {id} {:?}", secret.as_bytes()));

    let token = listed(&server).await.remove(0);
    assert_eq!((&token["id"], &token["state"]), (&created["id"], &json!("valid")));
    assert_eq!((&token["uses"], &token["max_uses"]), (&json!(0), &json!(5)));
    for (id, status) in [(id, 200), ("AAEAAAAAAAAAAAAAAAAAAA", 404), ("007", 400)] {
        assert_eq!(server.send(&format!("DELETE {TOKENS}/{id}")).await.status, status, "{id}");
    }
    assert_eq!(listed(&server).await[0]["state"], "revoked");
    server.stop().await;
}

#[tokio::test]
async fn a_repeated_request_gets_the_same_token() {
    let server = start().await;
    let body = json!({"address": "wazuh.example.com"});
    let [first, second] = [create(&server, "a", &body).await, create(&server, "a", &body).await];
    assert_eq!((first.status.as_u16(), first.json()), (200, second.json()));
    assert_eq!(create(&server, "a", &json!({"address": "10.0.0.5"})).await.status, 409, "another request");
    assert_ne!(create(&server, "b", &body).await.json(), first.json());
    assert_eq!(listed(&server).await.len(), 2);
    server.stop().await;
}

#[tokio::test]
async fn no_token_is_created_that_agents_cannot_use() {
    let server = start().await;
    let refused = create(&server, "a", &json!({"address": "nowhere"})).await;
    assert_eq!((refused.status.as_u16(), &refused.json()["detail"]), (400, &json!("body: address: no such host")));
    assert!(listed(&server).await.is_empty());
    server.stop().await;

    let server = Server::start().await;
    let refused = create(&server, "a", &json!({"address": "wazuh.example.com"})).await;
    assert_eq!(refused.status, 409, "the node does not serve these agents: {refused:?}");
    assert!(listed(&server).await.is_empty());
    server.stop().await;
}

#[tokio::test]
async fn a_token_ends_when_its_author_is_removed() {
    let server = start().await;
    let ops = server.user_with("ops", &[("allow", &["agent:create"], &["*:*:*"])]).await;
    let created = server.send_json_as(&ops, &format!("POST {TOKENS}"), json!({"address": "wazuh.example.com"})).await;
    assert_eq!(created.status, 200);
    let token = listed(&server).await.remove(0);
    assert_eq!((&token["created_by"], &token["state"]), (&json!("ops"), &json!("valid")));
    let id = server.view().await.control.user(&"ops".parse().unwrap()).unwrap().id;
    assert_eq!(server.send(&format!("DELETE /security/users?user_ids={id}")).await.error(), 0);
    assert_eq!(listed(&server).await[0]["state"], "revoked");
    server.stop().await;
}
