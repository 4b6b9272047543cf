//! `DELETE /v1/token`: the end of one login.

use serde_json::json;

use crate::support::server::{ApiResponse, Server, USER, WAIT_TIMEOUT, config};

#[tokio::test]
async fn a_logout_ends_one_login_on_all_nodes() {
    let server = Server::start().await;
    let other_node = server.start_other(config()).await;
    let first = server.log_in(USER.0).await;
    let renewed = server.send_as(&first, "POST /v1/token").await.json()["token"].as_str().unwrap().to_owned();
    let watch = server.bare("GET", "/v1/watch").bearer_auth(&renewed).send().await.unwrap();
    assert_eq!(server.send_as(&first, "DELETE /v1/token").await.status, 200);

    for address in [server.address, other_node.addresses().next().unwrap()] {
        let url = |path: &str| format!("https://{address}{path}");
        for (token, status) in [(&first, 401), (&renewed, 401), (&server.token, 200)] {
            let create =
                server.client.post(url("/groups")).json(&json!({"group_id": format!("at-{}", address.port())}));
            for request in [create, server.client.get(url("/agents")), server.client.post(url("/v1/token"))] {
                assert_eq!(ApiResponse::of(request.bearer_auth(token)).await.status, status);
            }
        }
    }
    let events = tokio::time::timeout(WAIT_TIMEOUT, watch.text()).await.expect("the watch ends").unwrap();
    assert!(events.contains("token_revoked"), "{events}");
    other_node.stop(std::time::Duration::ZERO).await;
    server.stop().await;
}
