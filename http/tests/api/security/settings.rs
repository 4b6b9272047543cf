//! Permission catalog and security settings.

use serde_json::{Value, json};

use super::assert_refused;
use crate::security::login::claims;
use crate::support::server::Server;

#[tokio::test]
async fn catalog_requires_only_a_token() {
    let server = Server::start().await;
    let token = server.user_with("nobody", &[]).await;
    let get = async |path: &str| server.send_as(&token, &format!("GET /security/{path}")).await;
    let actions = get("actions").await.json();
    assert_eq!((&actions["error"], actions["data"].as_object().unwrap().len()), (&json!(0), 58));
    let delete = &actions["data"]["group:delete"];
    let example = json!({"actions": ["group:delete"], "resources": ["group:id:default"], "effect": "allow"});
    assert_eq!((&delete["resources"], &delete["example"]), (&json!(["group:id"]), &example));
    assert_eq!(delete["related_endpoints"], json!(["DELETE /groups"]));
    let restart = get("actions?endpoint=PUT%20/agents/restart").await.json();
    assert_eq!(restart["data"].as_object().unwrap().len(), 1);
    assert_eq!(restart["data"]["agent:restart"]["related_endpoints"], json!(["PUT /agents/restart"]));
    let resources = get("resources").await.json();
    assert_eq!(resources["data"].as_object().unwrap().len(), 12);
    let one = get("resources?resource=AGENT:id").await.json();
    assert_eq!(one["data"].as_object().unwrap().keys().collect::<Vec<_>>(), ["agent:id"]);
    assert!(one["data"]["agent:id"]["description"].is_string());
    assert_refused(&get("actions?endpoint=PUT%20/nope").await, 400, Some(4020), "no operation");
    assert_refused(&get("resources?resource=nope").await, 400, Some(4019), "no resource");
    for path in ["actions?wait_for_complete=true", "resources?resource=", "actions?q=id=1"] {
        assert_refused(&get(path).await, 400, None, path);
    }
    assert_eq!(get("actions?pretty=true").await.status, 200);
    assert_eq!(server.bare("GET", "/security/actions").send().await.unwrap().status(), 401);
    server.stop().await;
}

impl Server {
    async fn security_config(&self) -> Value {
        let response = self.send("GET /security/config").await;
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["data"].clone()
    }

    /// Changes the settings, which revokes the token, and logs in again.
    async fn configured(&mut self, method: &str, body: Value) {
        let (request, before) = (self.request(method, "/security/config"), self.token.clone());
        let request = if body.is_null() { request } else { request.json(&body) };
        let response = crate::support::server::ApiResponse::of(request).await;
        assert_eq!((response.status.as_u16(), response.error()), (200, 0), "{response:?}");
        assert!(response.json()["message"].is_string(), "{response:?}");
        assert_eq!(self.send_as(&before, "GET /agents").await.status, 401, "all tokens are revoked");
        self.token = self.log_in("wazuh").await;
    }
}

#[tokio::test]
async fn mode_and_token_lifetime_can_be_set_and_reset() {
    let mut server = Server::start().await;
    let config = |secs: u64, mode: &str| json!({"auth_token_exp_timeout": secs, "rbac_mode": mode});
    assert_eq!(server.security_config().await, config(900, "white"));
    server.configured("PUT", json!({"auth_token_exp_timeout": 60})).await;
    assert_eq!(server.security_config().await, config(60, "white"));
    let token_claims = claims(&server.token);
    assert_eq!(token_claims["exp"].as_u64().unwrap() - token_claims["nbf"].as_u64().unwrap(), 60);
    server.configured("PUT", json!({"rbac_mode": "black"})).await;
    assert_eq!(server.security_config().await, config(60, "black"));
    assert_eq!(claims(&server.token)["rbac_mode"], "black");
    let token = server.user_with("nobody", &[]).await;
    assert_eq!(server.send_json_as(&token, "POST /groups", json!({"group_id": "web"})).await.status, 200);
    server.configured("DELETE", Value::Null).await;
    assert_eq!(server.security_config().await, config(900, "white"));
    server.configured("PUT", config(2_147_483_647, "white")).await;
    assert_eq!(server.send("GET /agents").await.status, 200, "the longest lifetime");
    server.stop().await;
}

#[tokio::test]
async fn invalid_security_config_revokes_no_token() {
    let server = Server::start().await;
    for body in [
        json!({}),
        json!([]),
        json!({"auth_token_exp_timeout": 29}),
        json!({"auth_token_exp_timeout": 2_147_483_648_u64}),
        json!({"auth_token_exp_timeout": "900"}),
        json!({"auth_token_exp_timeout": null, "rbac_mode": "white"}),
        json!({"auth_token_exp_timeout": 900.0}),
        json!({"rbac_mode": "grey"}),
        json!({"rbac_mode": "White"}),
        json!({"rbac_mode": "white", "more": 1}),
    ] {
        assert_refused(&server.send_json("PUT /security/config", body.clone()).await, 400, None, &body.to_string());
    }
    let token = server.user_with("nobody", &[]).await;
    for line in ["GET /security/config", "DELETE /security/config"] {
        assert_refused(&server.send_as(&token, line).await, 403, Some(4000), line);
    }
    let response = server.send_json_as(&token, "PUT /security/config", json!({"rbac_mode": "black"})).await;
    assert_refused(&response, 403, Some(4000), "PUT /security/config");
    assert_eq!(server.security_config().await, json!({"auth_token_exp_timeout": 900, "rbac_mode": "white"}));
    server.stop().await;
}
