//! Tokens with which agents of Wazuh 5.x enroll.

use std::sync::Arc;

use muster_http::{ApiConfig, EnrollmentLineWriter};
use muster_wazuh::v5::{Authority, EnrollmentToken};
use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server, config};

const TOKENS: &str = "/agents/enrollment-tokens";

#[derive(Debug)]
struct Lines;

impl EnrollmentLineWriter for Lines {
    fn write(&self, address: &str, prefix: Option<&str>, embeds_authority: bool) -> Result<EnrollmentToken, String> {
        if address == "nowhere" {
            return Err("no such host".to_owned());
        }
        let authority =
            if embeds_authority { Authority::Certificate("PEM".to_owned()) } else { Authority::Pin([171; 32]) };
        Ok(EnrollmentToken { address: format!("{address}{}", prefix.unwrap_or_default()), authority, credential: None })
    }
}

async fn start() -> Server {
    let lines: Arc<dyn EnrollmentLineWriter> = Arc::new(Lines);
    Server::start_with(ApiConfig { enrollment_lines: Some(lines).into(), ..config() }).await
}

async fn create(server: &Server, key: &str, body: &Value) -> ApiResponse {
    ApiResponse::of(server.request("POST", TOKENS).header("idempotency-key", key).json(body)).await
}

fn line(created: &Value) -> EnrollmentToken {
    created["token"].as_str().unwrap().parse().unwrap()
}

async fn created(server: &Server, body: Value) -> Value {
    let response = server.send_json(&format!("POST {TOKENS}"), body).await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()["data"].clone()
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
    assert_eq!(line(&created).credential, Some((id.parse().unwrap(), secret)));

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
    let with_port = json!({"address": "wazuh.example.com", "port": 443});
    assert_eq!(create(&server, "a", &with_port).await.status, 409, "another request");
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

#[tokio::test]
async fn token_is_created_with_the_members_of_wazuh_5() {
    let server = start().await;
    let body = json!({"address": "fd00::5", "port": 443, "prefix": "/edge/", "ttl": "30d", "max_uses": 0, "description": "Köln"});
    let first = created(&server, body).await;
    assert_eq!((&first["address"], &first["pin_hex"]), (&json!("[fd00::5]:443/edge"), &json!("ab".repeat(32))));
    assert_eq!(line(&first).address, "[fd00::5]:443/edge");
    let token = listed(&server).await.remove(0);
    for (member, expected) in [
        ("address", &first["address"]),
        ("expires", &first["expires"]),
        ("expires_at", &first["expires"]),
        ("created", &token["created_at"]),
        ("description", &json!("Köln")),
        ("max_uses", &Value::Null),
        ("revoked", &json!(false)),
        ("credential", &json!(true)),
    ] {
        assert_eq!(token.get(member), Some(expected), "{member}");
    }

    let second = created(&server, json!({"address": "a", "embed_ca": true, "no_credential": true})).await;
    assert_eq!((line(&second).authority, line(&second).credential), (Authority::Certificate("PEM".to_owned()), None));
    assert_eq!(second.get("pin_hex"), None);
    assert_eq!(listed(&server).await[0]["credential"], false);

    for (member, value) in [
        ("port", json!(0)),
        ("port", json!(443)),
        ("prefix", json!("/a b")),
        ("prefix", json!("/a/../b")),
        ("prefix", json!("a".repeat(128))),
        ("description", json!("a\nb")),
        ("description", json!("a".repeat(1025))),
    ] {
        let refused = server.send_json(&format!("POST {TOKENS}"), json!({"address": "a:1", member: value})).await;
        assert!(refused.status == 400 && refused.json()["detail"].to_string().contains(member), "{refused:?}");
    }
    assert_eq!(listed(&server).await.len(), 2);
    server.stop().await;
}

#[tokio::test]
async fn tokens_are_paged_sorted_and_searched() {
    let server = start().await;
    for (address, description) in [("b", "Paris"), ("c", "berlin"), ("a", "Berlin, second floor")] {
        created(&server, json!({"address": address, "description": description})).await;
    }
    for (query, expected, total) in [
        ("offset=0&limit=10", &["a", "c", "b"][..], 3),
        ("offset=1&limit=1", &["c"], 3),
        ("sort=-address", &["c", "b", "a"], 3),
        ("sort=uses,description", &["c", "a", "b"], 3),
        ("search=BERLIN&limit=1", &["a"], 2),
        ("search=-berlin", &["b"], 1),
    ] {
        let page = server.send(&format!("GET {TOKENS}?{query}")).await;
        let addresses: Vec<_> = page.items().iter().map(|token| token["address"].clone()).collect();
        assert_eq!(addresses, expected, "{query}");
        assert_eq!(page.json()["data"]["total_affected_items"], total, "{query}");
    }
    assert_eq!(server.send(&format!("GET {TOKENS}?sort=secret")).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn dead_or_all_tokens_are_removed() {
    let server = start().await;
    let dead = created(&server, json!({"address": "a"})).await["id"].clone();
    let valid = created(&server, json!({"address": "a"})).await["id"].clone();
    assert_eq!(server.send(&format!("DELETE {TOKENS}/{}", dead.as_str().unwrap())).await.status, 200);
    assert_eq!(listed(&server).await[1]["revoked"], true);
    assert_eq!(server.send(&format!("DELETE {TOKENS}?status=valid")).await.status, 400);
    for (query, removed) in [("?status=dead", vec![dead]), ("", vec![]), ("?status=all", vec![valid])] {
        assert_eq!(server.send(&format!("DELETE {TOKENS}{query}")).await.items(), removed, "{query}");
    }
    assert!(listed(&server).await.is_empty());
    server.stop().await;
}

#[tokio::test]
async fn token_actions_of_wazuh_5_are_shown_but_permit_nothing() {
    let server = start().await;
    let user = server.user_with("ops", &[("allow", &["enrollment_token:create"], &["*:*:*"])]).await;
    let policies = server.send_as(&user, "GET /security/users/me/policies").await.json();
    assert_eq!(policies["data"]["enrollment_token:create"]["*:*:*"], "allow", "{policies}");
    assert_eq!(server.send_json_as(&user, &format!("POST {TOKENS}"), json!({"address": "a"})).await.status, 403);
    server.stop().await;
}
