//! Upgrades for which a node has no package.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use muster_http::{ApiConfig, PackageCheck};
use serde_json::json;

use crate::support::server::{Server, config};

/// The packages of a node that has only this release.
#[derive(Debug)]
struct Only(&'static str);

impl PackageCheck for Only {
    fn missing<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move { (!paths[0].contains(self.0)).then(|| format!("{} not found", paths[0])) })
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
        let message = "node node02: linux/deb/amd64/wazuh_agent_v4.14.7_linux_amd64.deb.wpk not found";
        let failed = &result["failed_items"][0];
        assert_eq!((&result["targets"], &failed["id"]), (&json!(1), &json!(["002"])), "{result}");
        assert_eq!((&failed["error"]["code"], &failed["error"]["message"]), (&json!(1819), &json!(message)));
    }
    server.stop().await;
}
