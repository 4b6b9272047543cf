//! Single sign-on during a rolling upgrade. The system tests cover logins with a real provider.

use fail::FailScenario;
use muster_http::{ApiConfig, OidcConfig, OidcSettings};
use muster_test_support::free_address;
use serde_json::json;

use crate::support::server::{ApiResponse, Server, config, eventually};

#[tokio::test]
async fn single_sign_on_waits_until_all_nodes_are_upgraded() {
    muster_net::install_crypto_provider();
    let settings = OidcSettings {
        issuer: format!("http://{}", free_address()),
        client_id: "muster".to_owned(),
        name: "provider".to_owned(),
        ..OidcSettings::default()
    };
    let oidc = OidcConfig { settings, client_secret: None, certificates_pem: None, proxy_login: None };
    // Other tests in this process only wait longer for their feature level.
    let scenario = FailScenario::setup();
    fail::cfg("members::level", "return").unwrap();
    let server = Server::uninitialized(ApiConfig { oidc: Some(oidc), ..config() }, 1).await;
    let body = json!({"redirect_uri": "", "code": "", "code_verifier": ""});
    let finish = async || ApiResponse::of(server.bare("POST", "/v1/login/sso/finish").json(&body)).await;
    let refused = finish().await;
    assert_eq!(refused.status, 409, "{refused:?}");
    assert!(refused.json()["detail"].to_string().contains("after all nodes run"), "{refused:?}");

    scenario.teardown();
    eventually("the node checks the request", async || finish().await.status == 400).await;
}
