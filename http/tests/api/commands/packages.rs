//! Upgrades for which a node has no package.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use futures_util::future::BoxFuture;
use muster_api::ApiTimestamp;
use muster_control::{Millis, Timestamp};
use muster_http::{ApiConfig, MissingPackage, PackageCheck};
use serde_json::json;

use crate::support::server::{ApiResponse, Server, config};

/// The packages of a node that has only this release. Its repository fails for v4.11.0.
#[derive(Debug)]
struct Only(&'static str);

impl PackageCheck for Only {
    fn repository(&self) -> Option<&str> {
        None
    }

    fn missing<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Option<MissingPackage>> {
        let missing =
            MissingPackage { reason: format!("{} not found", paths[0]), is_certain: !paths[0].contains("v4.11.0") };
        Box::pin(async move { (!paths[0].contains(self.0)).then_some(missing) })
    }
}

#[tokio::test]
async fn upgrade_leaves_out_agents_whose_node_has_no_package() {
    let with = |release| ApiConfig { packages: Some(Arc::new(Only(release))), ..config() };
    let server = Server::start_with(with("v4.14.7")).await;
    let _other = server.start_other(with("v4.13.0")).await;
    server.active("here", 1, "Wazuh v4.9.0").await;
    server.active("there", 2, "Wazuh v4.9.0").await;
    let upgrade =
        |version: &str| json!({"kind": "upgrade", "selector": {"all": true}, "upgrade": {"version": version}});

    let none = server.send_json("POST /v1/commands?dry_run=true", upgrade("v4.12.0")).await.json();
    assert_eq!((&none["targets"], &none["total_failed_items"]), (&json!(0), &json!(2)), "{none}");
    for line in ["POST /v1/commands?dry_run=true", "POST /v1/commands"] {
        let result = server.send_json(line, upgrade("v4.14.7")).await.json();
        let message = "node02: linux/deb/amd64/wazuh_agent_v4.14.7_linux_amd64.deb.wpk not found";
        let failed = &result["failed_items"][0];
        assert_eq!((&result["targets"], &failed["id"]), (&json!(1), &json!(["002"])), "{result}");
        assert_eq!((&failed["error"]["code"], &failed["error"]["message"]), (&json!(1819), &json!(message)));
        if let Some(id) = result["command"].as_u64() {
            assert_eq!(server.send(&format!("GET /v1/commands/{id}")).await.json()["command"]["skipped"], 1);
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn repeated_upgrade_by_name_lists_the_agents_left_out() {
    let with = |release| ApiConfig { packages: Some(Arc::new(Only(release))), ..config() };
    let server = Server::start_with(with("v4.14.7")).await;
    let _other = server.start_other(with("v4.13.0")).await;
    server.active("here", 1, "Wazuh v4.9.0").await;
    server.active("there", 2, "Wazuh v4.9.0").await;
    let body = json!({"kind": "upgrade", "selector": {"agents": ["here", "there"]}, "upgrade": {"version": "v4.14.7"}});
    let send = async || {
        let request = server.request("POST", "/v1/commands").header("idempotency-key", "upgrade").json(&body);
        let issued = ApiResponse::of(request).await.json();
        json!([issued["command"], issued["targets"], issued["failed_items"]])
    };
    let first = send().await;
    assert_eq!(first[2][0]["id"], json!(["002"]), "{first}");
    assert_eq!(send().await, first);
    assert_eq!(server.send_json("PUT /v1/agents/001/name", json!({"name": "shop"})).await.status, 200);
    assert_eq!(send().await, first);
    server.stop().await;
}

#[tokio::test]
async fn upgrade_that_may_work_is_queued_and_its_dry_run_warns() {
    let now = Timestamp::from_secs(UNIX_EPOCH.elapsed().unwrap().as_secs());
    let later = json!(ApiTimestamp::seconds(now.plus(Millis::from_secs(3_600))));
    for (version, field, value) in
        [("v4.11.0", "offline", json!("fail")), ("v4.12.0", "canary", json!(1)), ("v4.12.0", "not_before", later)]
    {
        let server = Server::start_with(ApiConfig { packages: Some(Arc::new(Only("v4.14.7"))), ..config() }).await;
        server.active("here", 1, "Wazuh v4.9.0").await;
        let mut upgrade = json!({"kind": "upgrade", "selector": {"all": true}, "upgrade": {"version": version}});
        upgrade[field] = value;
        let dry = server.send_json("POST /v1/commands?dry_run=true", upgrade.clone()).await.json();
        assert_eq!((&dry["targets"], &dry["warnings"][0]["id"]), (&json!(1), &json!(["001"])), "{dry}");
        let issued = server.send_json("POST /v1/commands", upgrade).await.json();
        assert_eq!((&issued["targets"], &issued["total_failed_items"]), (&json!(1), &json!(0)), "{issued}");
        server.stop().await;
    }
}
