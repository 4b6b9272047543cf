//! Tokens: login, validation and revocation.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use muster_control::SigningKey;
use muster_http::generate_signing_key;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::protocol::limits::tls;
use crate::support::recorded_samples::assert_like;
use crate::support::server::{ApiResponse, Server, USER, config, config_with, eventually};

const LOGIN: &str = "/security/user/authenticate";

async fn try_log_in(server: &Server, user: &str, password: &str) -> ApiResponse {
    ApiResponse::of(server.bare("POST", LOGIN).basic_auth(user, Some(password))).await
}

async fn agents_with(server: &Server, authorization: &str) -> ApiResponse {
    ApiResponse::of(server.bare("GET", "/agents").header("authorization", authorization)).await
}

pub(crate) fn claims(token: &str) -> Value {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap()).unwrap()
}

/// Returns a token with arbitrary claims, signed with the cluster's key.
fn forged(server: &Server, claims: &Value) -> String {
    // After a login at this node, its state contains the key.
    let key = server.replica().view().control.signing_key().unwrap().pkcs8.clone();
    jsonwebtoken::encode(&Header::new(Algorithm::ES256), claims, &EncodingKey::from_ec_der(&key)).unwrap()
}

#[tokio::test]
async fn all_three_login_operations_respond_like_wazuh() {
    let server = Server::start().await;
    assert_like("authenticate_post_ok", &try_log_in(&server, USER.0, USER.1).await, &[]);
    let get = ApiResponse::of(server.bare("GET", LOGIN).basic_auth(USER.0, Some(USER.1))).await;
    assert_like("authenticate_get_deprecated", &get, &[]);
    let raw = server.bare("POST", &format!("{LOGIN}?raw=true")).basic_auth(USER.0, Some(USER.1));
    assert_like("authenticate_raw", &ApiResponse::of(raw).await, &[]);
    let unknown = server.bare("POST", &format!("{LOGIN}?pretty=true")).basic_auth(USER.0, Some(USER.1));
    assert_eq!(ApiResponse::of(unknown).await.status, 400);
    server.stop().await;
}

#[tokio::test]
async fn failed_logins_are_indistinguishable() {
    let server = Server::start().await;
    let wrong = try_log_in(&server, USER.0, "wrong").await;
    assert_like("authenticate_bad_password", &wrong, &[]);
    assert_eq!(try_log_in(&server, "nobody", USER.1).await.text, wrong.text);
    assert_eq!(ApiResponse::of(server.bare("POST", LOGIN)).await.text, wrong.text);
    assert_eq!(ApiResponse::of(server.bare("POST", LOGIN).bearer_auth(&server.token)).await.text, wrong.text);
    server.stop().await;
}

#[tokio::test]
async fn request_without_a_valid_token_is_refused() {
    let server = Server::start().await;
    assert_like("no_token", &ApiResponse::of(server.bare("GET", "/agents")).await, &[]);
    let good = claims(&server.token);
    let with = |changes: Value| {
        let mut claims = good.clone();
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        format!("Bearer {}", forged(&server, &claims))
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    assert_eq!(agents_with(&server, &with(json!({}))).await.status, 200);
    let payload = server.token.split('.').nth(1).unwrap();
    let none = URL_SAFE_NO_PAD.encode(r#"{"alg":"none","typ":"JWT"}"#);
    let other_key = {
        let key = EncodingKey::from_ec_der(&generate_signing_key().unwrap().pkcs8);
        jsonwebtoken::encode(&Header::new(Algorithm::ES256), &good, &key).unwrap()
    };
    for authorization in [
        "Bearer".to_owned(),
        "Bearer ".to_owned(),
        "Bearer x".to_owned(),
        server.token.clone(),
        format!("Token {}", server.token),
        format!("Bearer {} ", &server.token[..server.token.len() - 2]),
        format!("Bearer {none}.{payload}."),
        format!("Bearer {other_key}"),
        with(json!({"nbf": now - 1000, "exp": now - 100})),
        with(json!({"exp": now + 1_000_000})),
        with(json!({"sub": "nobody"})),
        with(json!({"iss": "somebody"})),
        with(json!({"aud": "something"})),
        with(json!({"rbac_mode": "black"})),
        with(json!({"rbac_roles": [1, 2]})),
    ] {
        let response = agents_with(&server, &authorization).await;
        assert_like("bad_token", &response, &[]);
    }
    server.stop().await;
}

#[tokio::test]
async fn logout_revokes_only_the_tokens_of_the_user() {
    let server = Server::start().await;
    let (second, other) = (server.log_in(USER.0).await, server.log_in("other").await);
    assert_eq!(agents_with(&server, &format!("Bearer {second}")).await.status, 200);
    assert_like("logout", &server.send("DELETE /security/user/authenticate").await, &[]);
    for dead in [&server.token, &second] {
        assert_eq!(agents_with(&server, &format!("Bearer {dead}")).await.status, 401);
    }
    assert_eq!(agents_with(&server, &format!("Bearer {other}")).await.status, 200);
    // A login in the same second returns a valid token that was issued after the revocation.
    let third = server.log_in(USER.0).await;
    assert_eq!(agents_with(&server, &format!("Bearer {third}")).await.status, 200);
    let revoked = server.view().await.control.user(&USER.0.parse().unwrap()).unwrap().revoked_at.unwrap();
    assert!(claims(&third)["nbf"].as_u64().unwrap() > revoked.as_secs());
    server.stop().await;
}

/// Returns a token that is signed with a stolen key. Its issue time is in the future, so that no revocation by time
/// affects it.
fn stolen(key: &SigningKey, like: &str) -> String {
    let mut claims = claims(like);
    for claim in ["nbf", "exp"] {
        claims[claim] = json!(claims[claim].as_u64().unwrap() + 1_000_000);
    }
    jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &EncodingKey::from_ec_der(&key.pkcs8)).unwrap()
}

/// Sends a linearizable read, a stale read and a change.
async fn statuses(server: &Server, token: &str) -> [u16; 3] {
    let read = agents_with(server, &format!("Bearer {token}")).await;
    let stale = server.bare("GET", "/agents").header("muster-consistency", "stale").bearer_auth(token);
    let change = server.bare("PUT", "/agents/restart").bearer_auth(token);
    [read, ApiResponse::of(stale).await, ApiResponse::of(change).await].map(|response| response.status.as_u16())
}

#[tokio::test]
async fn key_rotation_invalidates_tokens_of_a_stolen_key() {
    let server = Server::quiet(config()).await;
    for (line, status) in [("PUT /security/user/revoke", 200), ("POST /v1/cluster/signing-key", 200)] {
        let token = server.log_in(USER.0).await;
        let key = server.view().await.control.signing_key().unwrap().clone();
        let stolen = stolen(&key, &token);
        assert_eq!(statuses(&server, &stolen).await, [200; 3], "until the key is replaced");
        let (method, path) = line.split_once(' ').unwrap();
        assert_eq!(ApiResponse::of(server.bare(method, path).bearer_auth(&token)).await.status, status, "{line}");
        assert_ne!(server.view().await.control.signing_key(), Some(&key), "{line}");
        for dead in [&stolen, &token] {
            assert_eq!(statuses(&server, dead).await, [401; 3], "{line}");
        }
        let fresh = server.log_in(USER.0).await;
        assert_eq!(statuses(&server, &fresh).await, [200; 3], "{line}");
    }
    server.stop().await;
}

#[tokio::test]
async fn key_rotation_with_an_idempotency_key_runs_once() {
    let server = Server::quiet(config()).await;
    let replace = async || {
        let token = server.log_in(USER.0).await;
        let request = server.bare("POST", "/v1/cluster/signing-key").header("idempotency-key", "stolen-disk");
        assert_eq!(ApiResponse::of(request.bearer_auth(token)).await.status, 200);
        server.view().await.control.signing_key_set_at()
    };
    let first = replace().await;
    assert!(first.is_some());
    assert_eq!(replace().await, first);
    server.stop().await;
}

#[tokio::test]
async fn a_removed_node_cannot_sign_tokens() {
    let server = Server::quiet(config()).await;
    let key = server.view().await.control.signing_key().unwrap().clone();
    let stolen = stolen(&key, &server.token);
    assert_eq!(statuses(&server, &stolen).await, [200; 3]);
    let removed = server.send("DELETE /v1/cluster/members/2").await;
    assert_eq!(removed.status, 200, "{removed:?}");
    eventually("the leader replaces the key that the removed node has", async || {
        server.view().await.control.signing_key() != Some(&key)
    })
    .await;
    for dead in [&stolen, &server.token] {
        assert_eq!(statuses(&server, dead).await, [401; 3]);
    }
    assert_eq!(statuses(&server, &server.log_in(USER.0).await).await, [200; 3]);
    assert_eq!(server.view().await.control.signing_key_exposed_at(), None);
    server.stop().await;
}

/// The token is checked before the body arrives, on a state without the revocation, as on a node that is behind. The
/// change is applied after the revocation, and must fail.
#[tokio::test]
async fn token_revoked_during_a_request_changes_nothing() {
    let server = Server::start().await;
    let mut stream = tls(&server).await;
    let body = json!({"group_id": "late"}).to_string();
    let head = format!(
        "POST /groups HTTP/1.1\r\nhost: x\r\nconnection: close\r\nauthorization: Bearer {}\r\ncontent-length: {}\r\n\r\n",
        server.token,
        body.len()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    eventually("the request waits for its body", async || {
        ApiResponse::of(server.bare("GET", "/metrics")).await.text.contains("muster_http_requests_in_flight 2")
    })
    .await;
    assert_eq!(server.send("DELETE /security/user/authenticate").await.status, 200);
    stream.write_all(body.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 401 ") && response.contains("Invalid token"), "{response}");
    assert!(server.view().await.control.group(&"late".parse().unwrap()).is_none());
    server.stop().await;
}

#[tokio::test]
async fn writes_refuse_the_tokens_that_reads_refuse() {
    let server = Server::start().await;
    let dead = server.token.clone();
    server.send("DELETE /security/user/authenticate").await;
    let good = claims(&server.log_in(USER.0).await);
    let mut unknown_user = good.clone();
    unknown_user["sub"] = json!("nobody");
    let mut long = good.clone();
    long["exp"] = json!(good["exp"].as_u64().unwrap() + 1);
    for token in [dead, forged(&server, &unknown_user), forged(&server, &long)] {
        for (method, path) in [
            ("PUT", "/agents/restart"),
            ("PUT", "/agents/99999999999/restart"),
            ("PUT", "/agents/group?group_id=default&agents_list=99999999999"),
            ("DELETE", "/agents?agents_list=all&status=all&older_than=0s&name=x"),
            ("DELETE", LOGIN),
        ] {
            let response = ApiResponse::of(server.bare(method, path).bearer_auth(&token)).await;
            assert_like("bad_token", &response, &[]);
        }
    }
    assert_eq!(
        ApiResponse::of(server.bare("PUT", "/agents/restart").bearer_auth(forged(&server, &good))).await.status,
        200
    );
    server.stop().await;
}

#[tokio::test]
async fn failed_logins_also_block_the_correct_password() {
    let server = Server::start_with(config_with(|api| api.failed_logins = 3)).await;
    for _ in 0..3 {
        assert_eq!(try_log_in(&server, USER.0, "wrong").await.status, 401);
    }
    assert_like("login_throttled", &try_log_in(&server, USER.0, USER.1).await, &[]);
    assert_eq!(server.send("GET /agents").await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn failed_logins_do_not_block_other_users() {
    let server = Server::start_with(config_with(|api| {
        api.failed_logins = 3;
        api.requests_per_minute = 9;
    }))
    .await;
    for status in [401, 401, 401, 403, 403, 403, 403, 403, 403, 403, 429, 429] {
        assert_eq!(try_log_in(&server, "other", "wrong").await.status, status);
    }
    assert_eq!(try_log_in(&server, USER.0, USER.1).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn password_spraying_blocks_an_address_for_new_users() {
    let limits = config_with(|api| {
        api.failed_logins = 2;
        api.failed_logins_per_address = 5;
    });
    let server = Server::start_with(limits).await; // USER logs in here
    for name in 0..5 {
        assert_eq!(try_log_in(&server, &format!("user-{name}"), "wrong").await.status, 401);
    }
    for name in ["user-5", "other"] {
        assert_like("login_throttled", &try_log_in(&server, name, USER.1).await, &[]);
    }
    assert_eq!(try_log_in(&server, USER.0, USER.1).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn login_before_the_initialization_can_be_retried() {
    let server = Server::uninitialized(config(), 1).await;
    eventually("the node leads", async || server.replica().read().await.is_ok()).await;
    let response = try_log_in(&server, USER.0, USER.1).await;
    assert!(response.status == 503 && response.text.contains("no users yet"), "{response:?}");
    server.stop().await;
}

#[tokio::test]
async fn counted_login_is_on_the_disk_before_its_response() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pending-audit-records");
    let mut config = crate::support::server::config();
    config.audit_file = Some(file.clone());
    let server = Server::start_with(config).await;
    let mut earlier = Vec::new();
    for _ in 0..3 {
        server.log_in("wazuh").await; // it repeats the first login, so it is only counted
        let stored = std::fs::read(&file).unwrap();
        assert_ne!(stored, earlier);
        earlier = stored;
    }
    server.stop().await;
}
