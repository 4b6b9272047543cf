//! Operations that revoke tokens. The next request with such a token fails.

use serde_json::{Value, json};

use crate::support::server::{ApiResponse, Server};

#[tokio::test]
async fn permission_change_revokes_the_tokens_of_the_user() {
    let server = Server::start().await;
    let user = server
        .create("/security/users", json!({"username": "operator", "password": crate::support::server::USER.1}))
        .await;
    let role = server.role("ops").await;
    let policy = server.policy("ops", "allow", &["agent:read"], &["agent:id:*"]).await;
    let unlinked = server.policy("unlinked", "allow", &["agent:read"], &["agent:id:009"]).await;
    let rule = server.rule_of("ops").await;
    server.done(&format!("POST /security/users/{user}/roles?role_ids={role}")).await;
    server.done(&format!("POST /security/roles/{role}/policies?policy_ids={policy}")).await;
    let wider = json!({"actions": ["agent:read"], "resources": ["*:*:*"], "effect": "allow"});
    let none = Value::Null;
    for (line, body, ends) in [
        (format!("PUT /security/policies/{unlinked}"), json!({"name": "still-unlinked"}), false),
        (format!("POST /security/roles/{role}/rules?rule_ids={rule}"), none.clone(), false),
        (format!("PUT /security/rules/{rule}"), json!({"name": "renamed"}), true),
        (format!("DELETE /security/roles/{role}/rules?rule_ids={rule}"), none.clone(), false),
        (format!("PUT /security/users/{user}/run_as?allow_run_as=false"), none.clone(), true),
        (format!("POST /security/users/{user}/roles?role_ids=4"), none.clone(), true),
        (format!("DELETE /security/users/{user}/roles?role_ids=4"), none.clone(), true),
        (format!("PUT /security/roles/{role}"), json!({"name": "ops"}), true),
        (format!("POST /security/roles/{role}/policies?policy_ids={unlinked}"), none.clone(), true),
        (format!("DELETE /security/roles/{role}/policies?policy_ids={unlinked}"), none.clone(), true),
        (format!("PUT /security/policies/{policy}"), json!({"name": "renamed"}), true),
        (format!("PUT /security/policies/{policy}"), json!({"policy": wider}), true),
        (format!("DELETE /security/policies?policy_ids={policy}"), none.clone(), true),
        (format!("DELETE /security/roles?role_ids={role}"), none.clone(), true),
        (format!("DELETE /security/users?user_ids={user}"), none, true),
    ] {
        let token = server.log_in("operator").await;
        assert_eq!(server.send_as(&token, "GET /agents").await.status, 200);
        let (method, path) = line.split_once(' ').unwrap();
        let request = server.request(method, path);
        let response = ApiResponse::of(if body.is_null() { request } else { request.json(&body) }).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{line}: {response:?}");
        let status = server.send_as(&token, "GET /agents").await.status.as_u16();
        assert_eq!(status, if ends { 401 } else { 200 }, "{line}");
    }
    server.stop().await;
}

#[tokio::test]
async fn global_revocation_includes_the_callers_token() {
    let mut server = Server::start().await;
    let other = server.log_in("other").await;
    let token = server.user_with("ops", &[]).await;
    let denied = server.send_as(&token, "PUT /security/user/revoke").await;
    assert_eq!((denied.status.as_u16(), denied.error()), (403, 4000));
    let response = server.send("PUT /security/user/revoke").await;
    assert_eq!((response.status.as_u16(), response.json().as_object().unwrap().len()), (200, 2), "{response:?}");
    for dead in [&server.token, &other, &token] {
        assert_eq!(server.send_as(dead, "GET /agents").await.status, 401);
    }
    server.token = server.log_in("wazuh").await;
    assert_eq!(server.send("PUT /security/user/revoke?pretty=true").await.status, 400, "it accepts no parameters");
    server.stop().await;
}
