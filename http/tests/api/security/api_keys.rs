//! API keys.

use muster_control::{ApiKeyChange, ApiKeyHash, AuditHash, Change};
use serde_json::{Value, json};

use crate::protocol::openapi::filled_in;
use crate::security::permissions::{AGENT_001, assert_denied};
use crate::support::openapi_conformance::DOCUMENT;
use crate::support::server::{ApiResponse, Server, USER, eventually};

/// Operations on the login of the caller. A key has none.
const OF_LOGINS: [&str; 3] = ["POST /v1/token", "DELETE /v1/token", "DELETE /security/user/authenticate"];

impl Server {
    /// Creates an API key with one permission. Returns its id and its token.
    pub(crate) async fn api_key(&self, name: &str, lifetime: &str, permission: Value) -> (String, String) {
        let body = json!({"name": name, "lifetime": lifetime, "permissions": [permission]});
        let response = self.send_json("POST /v1/api-keys", body).await;
        assert_eq!(response.status, 200, "{response:?}");
        let created = response.json();
        (created["key"]["id"].as_str().unwrap().to_owned(), created["token"].as_str().unwrap().to_owned())
    }

    async fn key_names(&self, token: &str) -> Vec<Value> {
        let list = self.send_as(token, "GET /v1/api-keys").await.json();
        list["items"].as_array().unwrap().iter().map(|key| key["name"].clone()).collect()
    }
}

fn everything() -> Value {
    json!({"actions": ["*:*"]})
}

/// Returns method and path of each operation that takes a bearer token, with example values for its variables.
fn operations() -> Vec<String> {
    let mut lines = Vec::new();
    for (path, methods) in DOCUMENT["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let security = operation.get("security").unwrap_or(&DOCUMENT["security"]);
            let schemes = security.as_array().into_iter().flatten().flat_map(|any| any.as_object().unwrap().keys());
            if schemes.into_iter().any(|name| DOCUMENT["components"]["securitySchemes"][name]["scheme"] == "bearer") {
                lines.push(format!("{} {}", method.to_uppercase(), filled_in(path, methods)));
            }
        }
    }
    assert!(lines.len() > 150, "the operations were not found: {lines:?}");
    lines
}

/// Returns the status of a response, and the number of its items. It does not wait for the end of a stream.
async fn summary(server: &Server, token: &str, line: &str) -> (u16, Value) {
    let (method, path) = line.split_once(' ').unwrap();
    let response = server.bare(method, path).bearer_auth(token).send().await.unwrap();
    let status = response.status().as_u16();
    let body: Value = if path == "/v1/watch" { Value::Null } else { response.json().await.unwrap_or_default() };
    (status, json!([body["data"]["total_affected_items"], body["total"]]))
}

#[tokio::test]
async fn scope_and_revocation_apply_to_every_operation() {
    let server = Server::start().await;
    server.never_connected("agent1").await;
    server.never_connected("agent2").await;
    // The key of an administrator must get the responses of a user with only its permissions.
    let user = server.user_with("reader", AGENT_001).await;
    let permission = json!({"actions": ["agent:read", "agent:restart"], "resources": ["agent:id:001"]});
    let (id, key) = server.api_key("narrow", "1d", permission).await;
    assert_eq!(server.send_as(&key, "GET /agents").await.items().len(), 1);
    let mut denied = 0;
    for line in operations().iter().filter(|line| !OF_LOGINS.contains(&line.as_str())) {
        let found = summary(&server, &key, line).await;
        assert_eq!(found, summary(&server, &user, line).await, "{line}");
        assert_ne!(found.0, 401, "{line}");
        denied += usize::from(found.0 == 403);
    }
    assert!(denied > 50, "only {denied} requests have reached the check of the permission");

    assert_eq!(server.send(&format!("DELETE /v1/api-keys/{id}")).await.status, 200);
    for line in operations() {
        assert_eq!(summary(&server, &key, &line).await.0, 401, "{line}");
    }
    assert_eq!(server.send(&format!("DELETE /v1/api-keys/{id}")).await.status, 404);
    server.stop().await;
}

#[tokio::test]
async fn key_is_not_exchanged_for_another_credential() {
    let server = Server::with_permissions_of_wazuh().await;
    let (_, key) = server.api_key("all", "1d", everything()).await;
    for line in OF_LOGINS {
        assert_eq!(server.send_as(&key, line).await.status, 403, "{line}");
    }
    assert_eq!(server.send_as(&key, "POST /security/user/authenticate").await.status, 401);
    let as_password = server.bare("POST", "/security/user/authenticate").basic_auth(USER.0, Some(&key));
    assert_eq!(ApiResponse::of(as_password).await.status, 401);
    let changed = server.send_json_as(&key, "PUT /security/users/1", json!({"password": "Other.Password.2"})).await;
    assert_ne!(changed.error(), 0, "{changed:?}");
    server.log_in(USER.0).await;

    let run_as = server.bare("POST", "/security/user/authenticate/run_as?raw=true").basic_auth(USER.0, Some(USER.1));
    let person = ApiResponse::of(run_as.json(&json!({}))).await.text;
    for token in [&key, &person] {
        let body = json!({"name": "second", "permissions": [everything()]});
        let response = server.send_json_as(token, "POST /v1/api-keys", body).await;
        assert_denied(&response, "a second key");
        assert!(response.text.contains("only a login with a password"), "{response:?}");
    }
    assert!(server.key_names(&person).await.is_empty());
    server.stop().await;
}

#[tokio::test]
async fn secret_is_shown_once_and_never_stored() {
    let server = Server::start().await;
    let body = json!({"name": "ci", "permissions": [everything()]});
    let create = || ApiResponse::of(server.request("POST", "/v1/api-keys").header("idempotency-key", "a").json(&body));
    let token = create().await.json()["token"].as_str().unwrap().to_owned();
    let repeated = create().await;
    assert!(repeated.status == 409 && repeated.text.contains("cannot be shown again"), "{repeated:?}");
    assert_eq!(server.key_names(&server.token).await, ["ci"]);
    assert_eq!(server.send_json_as(&token, "POST /groups", json!({"group_id": "web"})).await.status, 200);

    let digits = token.rsplit('_').next().unwrap();
    let secret: [u8; 32] = hex::decode(digits).unwrap().try_into().unwrap();
    let control = server.view().await.control;
    assert_eq!(control.security().api_keys().next().unwrap().hash, ApiKeyHash::of(&secret));
    let state: Vec<u8> = control.records().flat_map(|record| record.to_bytes()).collect();
    for form in [&secret[..], digits.as_bytes()] {
        assert!(!state.windows(form.len()).any(|part| part == form));
    }
    let wrong = token.replace(digits, &"0".repeat(64));
    assert_eq!(server.send_as(&wrong, "GET /agents").await.status, 401);
    server.stop().await;
}

#[tokio::test]
async fn audit_records_name_the_key() {
    let server = Server::start().await;
    let agent = server.never_connected("agent1").await;
    let (id, key) =
        server.api_key("ci", "1d", json!({"actions": ["group:create", "agent:read", "agent:export"]})).await;
    assert_eq!(server.send_json_as(&key, "POST /groups", json!({"group_id": "web"})).await.status, 200);
    assert_denied(&server.send_as(&key, "DELETE /groups?groups_list=web").await, "a removal");
    assert_eq!(server.send_as(&key, &format!("GET /agents/{agent}/key")).await.error(), 0);
    let records = async || server.send("GET /v1/audit?object=api_key%20ci").await.json()["deeds"].clone();
    eventually("the read has its record", async || records().await.as_array().unwrap().len() == 4).await;
    server.send(&format!("DELETE /v1/api-keys/{id}")).await;

    let records = records().await;
    let records = records.as_array().unwrap();
    let used = json!({"id": id, "name": "ci"});
    let keys: Vec<_> = records.iter().map(|record| &record["api_key"]).collect();
    assert_eq!(keys, [&Value::Null, &used, &used, &used, &Value::Null], "{records:?}");
    assert_eq!([&records[0]["action"], &records[4]["action"]], ["revoke_api_key", "create_api_key"]);
    assert_eq!(records[4]["target"], "ci for 1d: group:create agent:read agent:export");
    // Clients sort the fields to check the hash.
    let mut record = records[1].clone();
    let hash = record.as_object_mut().unwrap().remove("hash").unwrap();
    record.sort_all_objects();
    assert_eq!(hash, AuditHash::of(&record.to_string()).to_string());
    server.stop().await;
}

#[tokio::test]
async fn last_use_is_recorded_once_in_a_while() {
    let server = Server::start().await;
    let (_, key) = server.api_key("ci", "1d", everything()).await;
    let (recent, other) = server.api_key("recent", "1d", everything()).await;
    server.propose(Change::ApiKey(ApiKeyChange::Used(recent.parse().unwrap()))).await;
    let last_uses = async || {
        let list = server.send("GET /v1/api-keys").await.json();
        [0, 1].map(|place| list["items"][place]["last_used_at"].clone())
    };
    let [before, unused] = last_uses().await;
    assert!(before.is_string() && unused.is_null());
    for token in [&other, &other, &key] {
        assert_eq!(server.send_as(token, "GET /agents").await.status, 200);
    }
    eventually("the use is recorded", async || last_uses().await[1].is_string()).await;
    assert_eq!(last_uses().await[0], before);
    server.stop().await;
}

#[tokio::test]
async fn users_see_and_revoke_only_their_own_keys() {
    let server = Server::start().await;
    let (id, key) = server.api_key("of-admin", "1d", json!({"actions": ["agent:read"]})).await;
    server.api_key("second", "1d", everything()).await;
    let user = server.user_with("reader", AGENT_001).await;
    let body = |action: &str| json!({"name": "own", "permissions": [{"actions": [action]}]});
    assert_denied(&server.send_json_as(&user, "POST /v1/api-keys", body("agent:delete")).await, "a wider key");
    let own = server.send_json_as(&user, "POST /v1/api-keys", body("agent:read")).await.json();
    assert_eq!(server.key_names(&server.token).await, ["own", "second", "of-admin"]);
    assert_eq!(server.key_names(&user).await, ["own"]);
    assert_eq!(server.key_names(&key).await, ["of-admin"]);
    let policies = server.send_as(own["token"].as_str().unwrap(), "GET /security/users/me/policies").await.json();
    assert_eq!(policies["data"], json!({"agent:read": {"agent:id:001": "allow"}, "rbac_mode": "white"}));
    assert_denied(&server.send_as(&user, &format!("DELETE /v1/api-keys/{id}")).await, "the key of another user");
    let line = format!("DELETE /v1/api-keys/{}", own["key"]["id"].as_str().unwrap());
    assert_eq!(server.send_as(&user, &line).await.status, 200);
    server.stop().await;
}

#[tokio::test]
async fn invalid_settings_of_a_key_name_the_cause() {
    let server = Server::start().await;
    let long = vec!["agent:group:web"; 300];
    for (field, value, cause) in [
        ("name", json!("two words"), "1 to 64"),
        ("lifetime", json!("366d"), "at most 365d"),
        ("lifetime", json!("30"), "such as 90m"),
        ("permissions", json!([]), "1 to 16 items"),
        ("permissions", json!(vec![everything(); 17]), "1 to 16 items"),
        ("permissions", json!([{"actions": ["agent:read"], "resources": long}]), "4096 bytes"),
        ("permissions", json!([{"actions": []}]), "needs an action"),
        ("permissions", json!([{"actions": ["agent:raed"]}]), "'agent:raed' is not an action"),
        ("permissions", json!([{"actions": ["agent:read"], "resources": ["agent:id:1"]}]), "'agent:id:1' is not"),
    ] {
        let mut body = json!({"name": "ci", "permissions": [everything()]});
        body[field] = value;
        let response = server.send_json("POST /v1/api-keys", body).await;
        assert!(response.status == 400 && response.text.contains(cause), "{cause}: {response:?}");
    }
    server.stop().await;
}
