//! Tests of nodes that are behind. An agent that is called unknown discards its identity, so they must not do that.

use std::time::Duration;

use muster_control::{AgentId, Change, CommitImport, IdempotencyKey, ImportAgents, ImportPart, Shared, StageImport};
use muster_gateway::v5::HttpsGatewayConfig;
use tokio::time::timeout;

use crate::support::until;
use crate::support::v5::{Identity, Site};

const NOTIFY: &str = r#"{"type":"notify"}"#;

/// Returns the status, and the class of a failed authentication.
async fn notify(site: &Site, agent: &Identity) -> (u16, Option<String>) {
    let reply = site.post(agent, "control", NOTIFY).await;
    (reply.status, reply.json()["code"].as_str().map(str::to_owned))
}

/// Waits until a node with a majority does not know the agent.
async fn until_unknown(site: &Site, agent: &Identity) {
    let is_unknown = || async { (notify(site, agent).await == (401, Some("unknown_agent".to_owned()))).then_some(()) };
    until("the agent is unknown", is_unknown).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_node_without_quorum_reports_no_agent_as_unknown() {
    let mut site = Site::start_with(3, |config| config.read_within = Duration::from_secs(1)).await;
    let agent = site.register("web-01").await;
    let removed = site.register("web-02").await;
    site.remove(&removed).await;
    until_unknown(&site, &removed).await;
    site.replicas.stop(2).await;
    site.replicas.stop(3).await;

    for identity in [&agent, &removed] {
        assert_eq!(notify(&site, identity).await, (503, None));
    }
    assert_eq!(site.post(&removed, "stateless", "").await.status, 503);
    assert_eq!(site.post(&agent, "stateless", "").await.status, 202, "the node knows the agent");

    site.replicas.restart(2).await;
    until("there is a majority", || async { (notify(&site, &agent).await.0 == 200).then_some(()) }).await;
    until_unknown(&site, &removed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_10_node_without_quorum_responds_before_the_timeout() {
    let with_default = |config: &mut HttpsGatewayConfig| {
        config.read_within = HttpsGatewayConfig::new(config.listen).read_within;
    };
    let mut site = Site::start_with(3, with_default).await;
    let removed = site.register("web-01").await;
    site.remove(&removed).await;
    until_unknown(&site, &removed).await;
    site.replicas.stop(2).await;
    site.replicas.stop(3).await;
    let response = timeout(Duration::from_secs(10), notify(&site, &removed)).await;
    assert_eq!(response.expect("agents wait for 10 s"), (503, None));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_restarted_node_reports_no_new_agent_as_unknown() {
    let mut site = Site::start_with(3, |_| {}).await;
    site.register("web-01").await;
    site.replicas.stop(1).await;
    let agent = site.register("web-02").await;
    site.replicas.restart(1).await;
    site.restart_gateway().await;

    let accepted = || async {
        match notify(&site, &agent).await {
            (200, _) => Some(()),
            (503, _) => None,
            other => panic!("{other:?}"),
        }
    };
    until("the node is ready", accepted).await;
}

/// Imports nothing. After it, no other agents of another manager are expected.
async fn complete_import(site: &Site) {
    let (import, through) = (IdempotencyKey::of("moving"), AgentId::MANAGER);
    let (groups, agents, removed) = (Vec::new(), Vec::new(), Vec::new());
    let part = ImportPart::Agents(ImportAgents { through, groups, agents, removed, skip_conflicts: false });
    site.propose(Change::StageImport(StageImport { import, number: 0, part: Shared::new(part) })).await;
    site.propose(Change::CommitImport(CommitImport { import, parts: 1 })).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_6_agent_keeps_its_identity_until_the_import_ends() {
    let site = Site::start().await;
    let agent = Identity { id: AgentId::new(7), key: "0f".repeat(32).parse().unwrap() };
    assert_eq!(notify(&site, &agent).await, (503, None), "no agent is registered yet");
    site.until_counted("muster_https_agent_requests_total{route=\"control\",result=\"not_imported\"}").await;
    let removed = site.register("web-01").await;
    site.remove(&removed).await;
    until_unknown(&site, &removed).await;
    assert_eq!(notify(&site, &agent).await, (503, None), "the cluster never had an agent with this id");
    complete_import(&site).await;
    until_unknown(&site, &agent).await;
}
