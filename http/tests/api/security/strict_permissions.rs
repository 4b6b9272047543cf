//! Strict permissions: built-in roles allow only what their names say.

use muster_control::AgentId;
use serde_json::{Value, json};

use crate::security::permissions::assert_denied;
use crate::support::server::{Server, USER, config};

const SETTING: &str = "/v1/security/config";

/// Creates a user with a built-in role. Returns its id and its token.
async fn with_role(server: &Server, name: &str, role: u64) -> (u64, String) {
    let body = json!({"username": name, "password": USER.1});
    let created = server.send_json("POST /security/users", body).await;
    let id = created.items()[0]["id"].as_u64().unwrap();
    let linked = server.send(&format!("POST /security/users/{id}/roles?role_ids={role}")).await;
    assert_eq!(linked.error(), 0, "{linked:?}");
    (id, server.log_in(name).await)
}

async fn is_strict(server: &Server) -> Value {
    server.send(&format!("GET {SETTING}")).await.json()["strict_permissions"].clone()
}

async fn set_strict(server: &Server, strict: bool) {
    let response = server.send_json(&format!("PUT {SETTING}"), json!({"strict_permissions": strict})).await;
    assert_eq!(response.status, 200, "{response:?}");
    assert_eq!(is_strict(server).await, strict);
}

#[tokio::test]
async fn agent_keys_require_the_export_permission() {
    let server = Server::quiet(config()).await;
    assert_eq!(is_strict(&server).await, true);
    server.never_connected("agent1").await;
    let key = "GET /agents/001/key";
    for (name, role) in [("reader", 2), ("agents-reader", 4), ("agents-admin", 5)] {
        let (_, token) = with_role(&server, name, role).await;
        assert_eq!(server.send_as(&token, "GET /agents?agents_list=001").await.error(), 0);
        assert_denied(&server.send_as(&token, key).await, name);
    }
    let may_export = [("allow", &["agent:read"][..], &["agent:id:001"][..]), ("allow", &["agent:export"], &["*:*:*"])];
    let token = server.user_with("exporter", &may_export).await;
    for response in [server.send_as(&token, key).await, server.send(key).await] {
        assert!(response.items()[0]["key"].is_string(), "{response:?}");
    }
    server.never_connected("agent2").await;
    assert_denied(&server.send_as(&token, "GET /agents/002/key").await, "no permission for this agent");
    server.stop().await;
}

#[tokio::test]
async fn administrator_can_disable_strict_permissions() {
    let server = Server::quiet(config()).await;
    server.never_connected("agent1").await;
    let (_, reader) = with_role(&server, "reader", 2).await;
    for line in [format!("GET {SETTING}"), format!("PUT {SETTING}")] {
        let response = server.send_json_as(&reader, &line, json!({"strict_permissions": false})).await;
        assert_denied(&response, &line);
    }
    set_strict(&server, false).await;
    assert!(server.send_as(&reader, "GET /agents/001/key").await.items()[0]["key"].is_string());
    set_strict(&server, true).await;
    assert_denied(&server.send_as(&reader, "GET /agents/001/key").await, "strict permissions are on again");
    let before = server.send("GET /security/config").await.json();
    let expected = json!({"auth_token_exp_timeout": 900, "rbac_mode": "white"});
    assert_eq!(before["data"], expected, "Wazuh clients compare this response");
    server.stop().await;
}

#[tokio::test]
async fn no_response_to_a_reader_contains_the_key_of_an_agent() {
    let server = Server::quiet(config()).await;
    let agent = server.active("agent1", 1, "Wazuh v4.14.7").await;
    server.group("web").await;
    server.assign(agent, "web").await;
    server.send("PUT /agents/restart").await;
    let exported = server.send("GET /agents/001/key").await.items()[0]["key"].as_str().unwrap().to_owned();
    let view = server.view().await;
    let secret = view.control.agents().get(AgentId::new(1)).unwrap().key.to_string();
    assert!(secret.len() >= 32);
    let (_, reader) = with_role(&server, "reader", 2).await;
    let document: Value = serde_json::from_str(&muster_http::openapi_document()).unwrap();
    let mut completed = 0;
    for (path, methods) in document["paths"].as_object().unwrap() {
        // The response of this operation does not end.
        if methods.get("get").is_none() || path == "/v1/watch" {
            continue;
        }
        let path = [
            ("{agent_id}", "001"),
            ("{group_id}", "web"),
            ("{node_id}", "node01"),
            ("{command_id}", "1"),
            ("{file_name}", "agent.conf"),
        ]
        .iter()
        .fold(path.clone(), |path, (name, value)| path.replace(name, value));
        if path.contains('{') {
            continue;
        }
        let response = server.send_as(&reader, &format!("GET {path}")).await;
        completed += u32::from(response.status == 200);
        assert!(!response.text.contains(&secret) && !response.text.contains(&exported), "{path}: {response:?}");
    }
    assert!(completed > 30, "{completed}");
    server.stop().await;
}

#[tokio::test]
async fn a_users_admin_does_not_become_an_administrator() {
    let server = Server::quiet(config()).await;
    let (admin, _) = with_role(&server, "admin", 1).await;
    let (own, helpdesk) = with_role(&server, "helpdesk", 3).await;
    let password = json!({"password": "Another.Password.2"});
    let change = format!("PUT /security/users/{admin}");
    assert_denied(&server.send_json_as(&helpdesk, &change, password.clone()).await, "the password of an administrator");
    assert_denied(&server.send_as(&helpdesk, &format!("DELETE /security/users?user_ids={admin}")).await, "removal");
    let link = format!("POST /security/users/{own}/roles?role_ids=1");
    assert_denied(&server.send_as(&helpdesk, &link).await, "a role of an administrator");
    server.log_in("admin").await; // with the unchanged password
    let own = format!("PUT /security/users/{own}");
    let changed = server.send_json_as(&helpdesk, &own, password.clone()).await;
    assert_eq!((changed.status.as_u16(), changed.error()), (200, 0), "its own password: {changed:?}");
    let changed = server.send_json(&change, password).await;
    assert_eq!((changed.status.as_u16(), changed.error()), (200, 0), "administrators may: {changed:?}");
    server.stop().await;
}
