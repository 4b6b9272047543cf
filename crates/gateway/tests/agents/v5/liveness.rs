//! Tests of what the log knows about agents that send requests.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Agent, AgentId, Status, StatusCode};
use muster_raft::Replica;
use serde_json::json;

use crate::support::until;
use crate::support::v5::Site;

const STARTUP: &str = r#"{"type":"startup","version":"v5.0.0"}"#;
const NOTIFY: &str = r#"{"type":"notify","host":{"os":{"name":"Debian GNU/Linux","platform":"debian"}}}"#;
const SHUTDOWN: &str = r#"{"type":"shutdown"}"#;

fn record(replica: &Replica, agent: AgentId) -> Arc<Agent> {
    Arc::clone(replica.view().control.agents().get(agent).expect("the agent is registered"))
}

async fn until_status(site: &Site, agent: AgentId, status: Status) -> Arc<Agent> {
    let reached = || async {
        let record = record(site.replica(), agent);
        (record.shown_status() == status).then_some(record)
    };
    until(&format!("the agent is {status:?}"), reached).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_of_an_agent_follows_its_requests() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    for (message, status) in [
        (STARTUP, Status::Pending),
        (NOTIFY, Status::Active),
        (SHUTDOWN, Status::Disconnected),
        (STARTUP, Status::Pending),
    ] {
        assert_eq!(site.post(&agent, "control", message).await.status, 200);
        let record = until_status(&site, agent.id, status).await;
        assert_eq!(record.owner, None);
        assert_eq!(record.info.version.as_ref().map(ToString::to_string).as_deref(), Some("Wazuh v5.0.0"));
        assert_eq!(record.status_code == StatusCode::Shutdown, status == Status::Disconnected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn liveness_is_reported_each_interval_and_at_shutdown() {
    let site = Site::start_with(1, |config| config.report_interval = Duration::from_millis(50)).await;
    let agent = site.register("web-01").await;
    site.post(&agent, "control", NOTIFY).await;
    let first = until_status(&site, agent.id, Status::Active).await.last_keepalive;
    site.post(&agent, "control", NOTIFY).await;
    let is_newer = || async { (record(site.replica(), agent.id).last_keepalive > first).then_some(()) };
    until("the next request is reported", is_newer).await;

    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.post(&agent, "control", NOTIFY).await;
    let first = until_status(&site, agent.id, Status::Active).await.last_keepalive;
    site.post(&agent, "control", NOTIFY).await;
    let replica = site.replica().clone();
    site.stop().await;
    assert!(record(&replica, agent.id).last_keepalive > first);
}

#[tokio::test(flavor = "multi_thread")]
async fn downloaded_group_files_count_as_synced() {
    let site = Site::start().await;
    let agent = site.register("web-01").await;
    site.post(&agent, "control", NOTIFY).await;
    let record = until_status(&site, agent.id, Status::Active).await;
    assert!(!site.replica().view().control.is_synced(&record));
    let request = json!({ "resource_type": "config", "resource_id": "default" }).to_string();
    assert_eq!(site.post(&agent, "download", &request).await.status, 200);
    let is_synced = || async {
        let control = site.replica().view().control;
        control.agents().get(agent.id).is_some_and(|agent| control.is_synced(agent)).then_some(())
    };
    until("the agent is synced", is_synced).await;
}
