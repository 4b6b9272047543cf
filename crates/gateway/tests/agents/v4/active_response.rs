//! Tests of active response commands: each is sent once, in the format for the agent's version, and agents do not reply
//! (`docs/internals/agent-protocol.md`, section 4.7).

use std::time::Duration;

use muster_control::Stage;
use muster_gateway::v4::AgentsConfig;
use muster_wazuh::v4::{ExecdCommand, ToAgent};
use tokio::time::Instant;

use crate::support::v4::{Dialect, Release, Site, Transport};

async fn is_sent_once(transport: Transport) {
    let site = Site::start().await;
    for (number, release) in Release::ALL.into_iter().enumerate() {
        let dialect = Dialect { transport, release, ..Dialect::default() };
        let mut agent = site.active_as(&format!("agent-{number}"), dialect).await;
        let (id, arguments) = (agent.id(), ["-", "10.0.0.9"]);
        let command = site.respond(id, "!firewall-drop", &arguments).await;
        let order = ExecdCommand { command: "!firewall-drop", arguments: &arguments, alert: None };
        let body = if release.reads_json() { order.json() } else { order.text() };
        agent.expect(&ToAgent::Execd(&body)).await;
        let delivery = site.until_stage(id, command, Stage::Written).await;
        assert_eq!(delivery.attempts, 1, "{release:?}");
        // The agent does not reply, and the command is not repeated.
        agent.keepalive().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn active_response_over_tcp_ends_as_written() {
    is_sent_once(Transport::Tcp).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn active_response_over_udp_ends_as_written() {
    is_sent_once(Transport::Udp).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn active_response_waits_for_an_offline_agent() {
    let site = Site::start().await;
    let agent = site.active("web-01").await;
    let id = agent.id();
    let offline = site.close_connection(agent).await;
    let command = site.respond(id, "restart-wazuh0", &[]).await;
    assert_eq!(site.delivery(id, command).stage, Stage::Queued);
    let mut agent = crate::support::v4::Agent::connect(site.gateway(1).channel_address(), &offline).await;
    agent.startup().await;
    let order = ExecdCommand { command: "restart-wazuh0", arguments: &[], alert: None };
    agent.expect(&ToAgent::Execd(&order.json())).await;
    site.until_stage(id, command, Stage::Written).await;
}

/// An agent that reloads after a push. Its connection stays open, but its execd does not run or does not read, and
/// commands for execd are lost without notice.
#[tokio::test(flavor = "multi_thread")]
async fn trap_9_active_response_waits_for_the_reload_after_a_push() {
    let reload = Duration::from_secs(1);
    let site = Site::start_with(1, 1, |config| {
        config.agents = AgentsConfig { push_settle: Duration::from_secs(5), ..AgentsConfig::default() };
        config.agents.lost_after = Duration::from_secs(16); // swept each second
    })
    .await;
    let mut agent = site.active("web-01").await;
    let pushed = agent.take_push().await;
    let is_reloaded = Instant::now() + reload;
    let command = site.respond(agent.id(), "!firewall-drop", &[]).await;
    agent.report_checksum(&pushed.checksum).await;
    agent.expect_ack().await;
    let order = agent.receive().await.expect("a command");
    assert!(Instant::now() >= is_reloaded, "the command is lost: {}", String::from_utf8_lossy(&order));
    let expected = ExecdCommand { command: "!firewall-drop", arguments: &[], alert: None }.json();
    assert_eq!(ToAgent::decode(&order), ToAgent::Execd(&expected), "{}", String::from_utf8_lossy(&order));
    let delivery = site.until_stage(agent.id(), command, Stage::Written).await;
    assert_eq!(delivery.attempts, 1);
}
