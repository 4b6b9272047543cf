//! The labels of an agent, from its keepalive to the state.

use std::sync::Arc;
use std::time::Duration;

use muster_simulator::{AgentConfig, Fleet};
use muster_tests::{Cluster, QUICK, Settings, enroll, fleet_config, until};
use serde_json::json;

use crate::PROGRAM;

#[tokio::test(flavor = "multi_thread")]
async fn all_labels_that_wazuh_stores_are_stored() {
    let cluster = Cluster::start(PROGRAM, Settings::new().single()).await;
    // 1,999 bytes. Wazuh's whole request to wazuh-db has at most 2,048.
    let labels: Vec<_> = (0..25).map(|number| (format!("aws.tag.{number:02}"), "v".repeat(66))).collect();
    let expected = json!(labels.iter().cloned().collect::<std::collections::BTreeMap<_, _>>());
    let config = Arc::new(AgentConfig { labels, ..(*fleet_config(&cluster, QUICK)).clone() });
    let _fleet = Fleet::launch(config, enroll(&cluster, "tagged", 1).await);
    until("the agent has all labels", Duration::from_secs(60), async || {
        let response = cluster.any().get("/agents?agents_list=001&select=labels").await;
        let stored = response.map_err(|error| format!("{error:?}"))?.body["data"]["affected_items"][0]["labels"].take();
        if stored == expected { Ok(()) } else { Err(stored.to_string()) }
    })
    .await;
}
