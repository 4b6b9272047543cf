//! Tests of upgrades.

use std::path::Path;

use muster_control::{
    CommandId, CommandKind, IssueCommand, Millis, Reason, Release, Selector, Shared, ShortText, Stage, Upgrade,
};
use muster_gateway::packages::UpgradeConfig;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::until;
use crate::support::v5::{Identity, Reply, Request, SharedConfig, Site};

const NAME: &str = "wazuh_agent_v5.0.1_linux_amd64.deb.wpk";
const NOTIFY: &str = r#"{"type":"notify","agent":{"version":"v5.0.0"},
    "host":{"architecture":"x86_64","os":{"platform":"debian","type":"linux"}}}"#;

/// Returns an agent with version 5.0.0 that has to be upgraded to 5.0.1, with this package.
async fn upgrading(directory: &Path, content: Option<Vec<u8>>) -> (Site, Identity, CommandId) {
    if let Some(content) = content {
        std::fs::write(directory.join(NAME), content).unwrap();
    }
    let upgrades = UpgradeConfig { directory: Some(directory.to_owned()), ..UpgradeConfig::default() };
    let site = Site::start_sharing(1, SharedConfig { upgrades, ..SharedConfig::default() }, |_| {}).await;
    let agent = site.register("web-01").await;
    site.until_active(&agent, NOTIFY).await;
    assert_eq!(download(&site, &agent, NAME).await.status, 403, "the agent is not upgraded");
    let release = Release { version: ShortText::truncated("v5.0.1"), force: false, kind: None, fallback_kind: None };
    let issue =
        IssueCommand::new(CommandKind::Upgrade, Selector::Agents(vec![agent.id]), None, Millis::from_secs(3_600));
    let upgrade = Some(Shared::new(Upgrade::Release(release)));
    let command = site.issue(&agent, IssueCommand { upgrade, ..issue }).await;
    (site, agent, command)
}

async fn download(site: &Site, agent: &Identity, name: &str) -> Reply {
    site.post(agent, "download", &json!({ "resource_type": "wpk", "resource_id": name }).to_string()).await
}

/// Sends notify messages until a response has a task.
async fn until_task(site: &Site, agent: &Identity) -> Value {
    let task = || async { site.tasks(agent, NOTIFY).await.get(0).cloned() };
    until("the package is loaded", task).await
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_is_downloaded_and_confirmed_by_the_new_version() {
    let content: Vec<u8> = (0..300_000_u32).map(|number| number.to_le_bytes()[0]).collect();
    let directory = tempfile::tempdir().unwrap();
    let (site, agent, command) = upgrading(directory.path(), Some(content.clone())).await;
    let task = until_task(&site, &agent).await;
    assert_eq!((&task["task_type"], &task["payload"]["wpk_file"]), (&json!("remote_upgrade"), &json!(NAME)));
    assert_eq!(
        (&task["payload"]["wpk_version"], &task["payload"]["installer"]),
        (&json!("v5.0.1"), &json!("upgrade.sh"))
    );
    assert_eq!(until_task(&site, &agent).await, task, "the response was lost");

    let reply = download(&site, &agent, NAME).await;
    assert_eq!((reply.status, reply.header("content-type")), (200, Some("application/octet-stream")));
    assert!(reply.body == content);
    assert_eq!(download(&site, &agent, "other.wpk").await.status, 403);
    let other = site.register("web-02").await;
    assert_eq!(download(&site, &other, NAME).await.status, 403, "this agent is not upgraded");

    site.shut_down(&agent).await;
    site.post(&agent, "control", r#"{"type":"startup","version":"v5.0.1"}"#).await;
    assert_eq!(site.until_stage(&agent, command, Stage::Confirmed).await, Some(Reason::Upgraded));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_that_the_agent_reports_as_failed_has_its_reason() {
    let directory = tempfile::tempdir().unwrap();
    let (site, agent, command) = upgrading(directory.path(), Some(vec![1])).await;
    until_task(&site, &agent).await;
    let result = json!({ "event.module": "agent-upgrade", "collector": "upgrade_result", "status": "Failed",
        "error": 2, "message": "the signature is invalid" });
    let events = format!("H {{\"wazuh\":{{\"agent\":{{\"id\":\"{}\"}}}}}}\nE 1:agent-upgrade:{result}\n", agent.id);
    assert_eq!(site.post(&agent, "stateless", &events).await.status, 202);
    let reason = site.until_stage(&agent, command, Stage::Failed).await;
    assert_eq!(reason, Some(Reason::UpgradeFailed(ShortText::truncated("the signature is invalid"))));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_without_a_package_fails_and_names_the_node() {
    let directory = tempfile::tempdir().unwrap();
    let (site, agent, command) = upgrading(directory.path(), None).await;
    let is_failed = || async {
        site.tasks(&agent, NOTIFY).await;
        let control = site.replica().view().control;
        (control.command(command)?.deliveries.get(&agent.id)?.stage == Stage::Failed).then_some(())
    };
    until("the upgrade has failed", is_failed).await;
    let Some(Reason::UpgradeFailed(reason)) = site.until_stage(&agent, command, Stage::Failed).await else {
        panic!("no reason")
    };
    assert!(reason.as_str().contains(&format!(": package linux/deb/amd64/{NAME} not found")), "{reason}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_complete_download_is_recorded() {
    // The package is larger than the buffers of the connection.
    let (directory, size) = (tempfile::tempdir().unwrap(), 24 << 20);
    let (site, agent, _) = upgrading(directory.path(), Some(vec![1; size])).await;
    until_task(&site, &agent).await;
    let body = json!({ "resource_type": "wpk", "resource_id": NAME }).to_string();
    let request = Request::post("/wazuh-manager/download", &agent.token(site.replica()), body.as_bytes());
    let mut stream = site.tls.connect(site.address()).await;
    stream.write_all(&request.encode()).await.unwrap();
    let mut start = [0; 4_096];
    stream.read_exact(&mut start).await.unwrap();
    assert!(start.starts_with(b"HTTP/1.1 200"));
    drop(stream);
    site.until_counted("muster_https_agent_connections_closed_total{cause=\"broken\"}").await;
    assert!(site.replica().read().await.unwrap().control.awaits_download(agent.id));
    assert_eq!(download(&site, &agent, NAME).await.body.len(), size);
    assert!(!site.replica().read().await.unwrap().control.awaits_download(agent.id));
}
