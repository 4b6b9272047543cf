//! The labels of an agent, from its keepalive to the state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, Fleet};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::json;

use crate::PROGRAM;
use crate::cluster::versions::previous;

/// Returns 25 labels with 1,999 bytes. Wazuh's whole request to wazuh-db has at most 2,048.
fn labels() -> BTreeMap<String, String> {
    (0..25).map(|number| (format!("aws.tag.{number:02}"), "v".repeat(66))).collect()
}

/// Starts an agent that knows only the first node.
async fn start_agent(cluster: &Cluster) -> Fleet {
    let mut config = AgentConfig { labels: labels().into_iter().collect(), ..(*fleet_config(cluster, QUICK)).clone() };
    config.servers.truncate(1);
    Fleet::launch(Arc::new(config), enroll(cluster, "tagged", 1).await)
}

/// Waits until the agent has the first `count` of its labels.
async fn until_labels(cluster: &Cluster, count: usize) {
    let expected = json!(labels().into_iter().take(count).collect::<BTreeMap<_, _>>());
    until(&format!("the agent has {count} labels"), Duration::from_secs(60), async || {
        let response = cluster.api(0).get("/agents?agents_list=001&select=labels").await;
        let stored = response.map_err(|error| format!("{error:?}"))?.body["data"]["affected_items"][0]["labels"].take();
        if stored == expected { Ok(()) } else { Err(stored.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_labels_that_wazuh_stores_are_stored() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    let _fleet = start_agent(&cluster).await;
    until_labels(&cluster, 25).await;
}

mod needs_last_release {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs the last release: run `make upgrade`"]
    async fn connected_agent_gets_all_labels_when_the_level_rises() {
        let mut cluster = Cluster::start(previous(), Settings::new()).await;
        let mut fleet = None;
        for number in 0..cluster.size() {
            cluster.node_mut(number).stop().await;
            cluster.node_mut(number).install(PROGRAM);
            cluster.node_mut(number).start();
            cluster.node_ready(number).await;
            if fleet.is_none() {
                fleet = Some(start_agent(&cluster).await);
                until_labels(&cluster, 12).await;
            }
        }
        until_labels(&cluster, 25).await;
    }
}
