//! API keys while the leader changes.

use std::time::Duration;

use muster_tests::{Api, Cluster, Cut, CutMode, Settings, TestNetwork, until};
use serde_json::json;

use crate::PROGRAM;

const DEADLINE: Duration = Duration::from_secs(60);

/// Creates a key at one node, and uses it at once at all others. Returns its path and its client.
async fn create(cluster: &Cluster, node: usize, name: &str) -> (String, Api) {
    let body = json!({"name": name, "permissions": [{"actions": ["group:*"]}]});
    // A resumed node has not received the key yet, and handles the next request first.
    let behind = (node + 1) % cluster.size();
    cluster.node(behind).pause().await;
    let created = cluster.api(node).post("/v1/api-keys", body).await.expect("the node responds").success();
    cluster.node(behind).resume().await;
    let key = cluster.api(behind).with_token(created["token"].as_str().expect("a token"));
    for number in (0..cluster.size()).map(|offset| (behind + offset) % cluster.size()) {
        // A node that catches up may exceed the short request timeout, but it may not refuse the key.
        until("the node accepts the key", DEADLINE, async || {
            let response = key.at(cluster.api(number)).stale().get("/groups").await.expect("the node responds");
            assert!([200, 503].contains(&response.status), "a new key got {response:?}");
            if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
    }
    (format!("/v1/api-keys/{}", created["key"]["id"].as_str().expect("an id")), key)
}

/// Returns the statuses of a read, a stale read and a write with a revoked key. A node without a majority cannot know
/// the revocation, and responds with 503.
async fn statuses(key: &Api) -> [u16; 3] {
    let stale = key.stale();
    let write = key.post("/groups", json!({"group_id": "after"}));
    let responses = tokio::join!(key.get("/groups"), stale.get("/groups"), write);
    let statuses = <[_; 3]>::from(responses).map(|response| response.expect("the node responds").status);
    assert!(statuses.iter().all(|status| [401, 503].contains(status)), "a revoked key got {statuses:?}");
    statuses
}

/// Sends requests to these nodes until each has a majority again. None may succeed meanwhile.
async fn until_unauthorized(cluster: &Cluster, key: &Api, nodes: impl Iterator<Item = usize>) {
    for number in nodes {
        until("the node refuses the key", DEADLINE, async || match statuses(&key.at(cluster.api(number))).await {
            [401, 401, 401] => Ok(()),
            other => Err(format!("node {number} responds with {other:?}")),
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow, needs root"]
async fn revoked_key_is_refused_during_a_leader_change() {
    let network = TestNetwork::create(3);
    let settings = Settings::new().with_production_timings();
    let mut cluster = Cluster::start(PROGRAM, settings.on(&network)).await;
    cluster.at_newest_level().await;
    let others = |node: usize| (0..3).filter(move |number| *number != node);

    // The leader is cut off, and never learns of the revocation. Its own state still has the key.
    let (old, _) = cluster.leader().await;
    let (path, key) = create(&cluster, old, "first").await;
    let (old, _) = cluster.leader().await;
    let links = network.cut(Cut::Off(old), CutMode::Lost);
    let (new, _) = cluster.leader_among(others(old)).await;
    cluster.api(new).delete(&path).await.expect("the leader responds").success();
    let stale = cluster.api(old).stale().get("/v1/api-keys").await.expect("the node responds").success();
    assert_eq!(stale["items"][0]["name"], "first");
    assert_eq!(statuses(&key.at(cluster.api(old))).await, [503; 3]);
    until_unauthorized(&cluster, &key, others(old)).await;
    links.heal();
    until_unauthorized(&cluster, &key, [old].into_iter()).await;

    // The leader is killed right after the acknowledgement. One follower has missed the revocation.
    let (old, _) = cluster.leader().await;
    let (path, key) = create(&cluster, old, "second").await;
    let (old, _) = cluster.leader().await;
    let behind = (old + 1) % 3;
    let links = network.cut(Cut::Off(behind), CutMode::Lost);
    cluster.api(old).delete(&path).await.expect("the leader responds").success();
    cluster.node_mut(old).kill().await;
    assert_eq!(statuses(&key.at(cluster.api(behind))).await, [503; 3]);
    links.heal();
    until_unauthorized(&cluster, &key, others(old)).await;
    cluster.node_mut(old).start();
    cluster.ready().await;
    until_unauthorized(&cluster, &key, 0..3).await;
    assert!(!cluster.any().texts("/groups", "name").await.contains("after"));
}

#[tokio::test(flavor = "multi_thread")]
async fn key_outlasts_no_reset_and_no_revocation_of_all_tokens() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    cluster.at_newest_level().await;
    let api = cluster.api(0);
    for (name, owner) in [("reset", "wazuh-wui"), ("all", "wazuh")] {
        let body = json!({"name": name, "permissions": [{"actions": ["*:*"]}]});
        let created = api.of_user(owner).post("/v1/api-keys", body).await.expect("the node responds").success();
        let key = api.with_token(created["token"].as_str().expect("the token is a text"));
        key.get("/agents").await.expect("the node responds").success();
        let (response, action) = match name {
            "reset" => {
                (api.put_json("/security/users/2", json!({"password": "Other.Password.2"})).await, "set_password")
            }
            _ => (api.put("/security/user/revoke").await, "revoke_all"),
        };
        response.expect("the node responds").success();
        assert_eq!(key.get("/agents").await.expect("the node responds").status, 401, "{name}");
        let records = api.of_user("wazuh").get(&format!("/v1/audit?action={action}&object=api_key%20{name}")).await;
        assert_eq!(records.expect("the node responds").success()["deeds"][0]["action"], action);
    }
}
