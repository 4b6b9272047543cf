//! Revoked tokens.

use muster_tests::{Cluster, PASSWORD, Settings};
use serde_json::json;

use crate::PROGRAM;

#[tokio::test(flavor = "multi_thread")]
async fn revoked_token_cannot_write_on_any_node() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let paused = (leader + 1) % cluster.size();
    let group = |name: String| json!({ "group_id": name });
    cluster.api(paused).post("/groups", group("before".to_owned())).await.expect("the node responds").success();

    // A resumed node has not received the revocation yet, and handles the next request first.
    cluster.node(paused).pause().await;
    cluster.api(leader).delete("/security/user/authenticate").await.expect("the leader responds").success();
    cluster.node(paused).resume().await;
    for number in (0..cluster.size()).map(|offset| (paused + offset) % cluster.size()) {
        let api = cluster.api(number).keeping_token();
        for response in [api.post("/groups", group(format!("after-{number}"))).await, api.put("/agents/restart").await]
        {
            let response = response.expect("the node responds");
            assert_eq!(response.status, 401, "{response:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn permission_change_revokes_tokens_on_every_node() {
    let cluster = Cluster::start(PROGRAM, Settings::new()).await;
    let (leader, _) = cluster.leader().await;
    let paused = (leader + 1) % cluster.size();
    let policy_with = |effect: &str| json!({"actions": ["group:create"], "resources": ["*:*:*"], "effect": effect});
    for (path, body) in [
        ("/security/users", json!({"username": "operator", "password": PASSWORD})),
        ("/security/roles", json!({"name": "ops"})),
        ("/security/policies", json!({"name": "ops", "policy": policy_with("allow")})),
        ("/security/users/100/roles?role_ids=100", json!({})),
        ("/security/roles/100/policies?policy_ids=100", json!({})),
    ] {
        assert_eq!(
            cluster.api(leader).post(path, body).await.expect("the leader responds").success()["error"],
            0,
            "{path}"
        );
    }
    for (number, (path, body)) in [
        ("/security/roles/100", json!({"name": "renamed"})),
        ("/security/policies/100", json!({"name": "renamed"})),
        ("/security/users/100", json!({"password": PASSWORD})),
        ("/security/config", json!({"auth_token_exp_timeout": 1200})),
        ("/security/policies/100", json!({"policy": policy_with("deny")})),
    ]
    .into_iter()
    .enumerate()
    {
        let operator = cluster.api(paused).of_user("operator").keeping_token();
        let group = |place: &str| json!({"group_id": format!("{place}-{number}")});
        operator.post("/groups", group("before")).await.expect("the node responds").success();
        cluster.node(paused).pause().await;
        // The previous change may have ended the tokens of all users.
        let admin = cluster.api(leader).of_user("wazuh");
        assert_eq!(admin.put_json(path, body).await.expect("the leader responds").success()["error"], 0, "{path}");
        cluster.node(paused).resume().await;
        for place in (0..cluster.size()).map(|offset| (paused + offset) % cluster.size()) {
            let operator = operator.at(cluster.api(place));
            for response in [operator.post("/groups", group("after")).await, operator.get("/security/users/me").await] {
                assert_eq!(response.expect("the node responds").status, 401, "{path} on node {place}");
            }
        }
    }
    let denied = cluster.api(paused).of_user("operator").post("/groups", json!({"group_id": "denied"})).await;
    assert_eq!(denied.expect("the node responds").status, 403);
}
