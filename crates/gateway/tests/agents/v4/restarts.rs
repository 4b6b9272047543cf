//! Tests of restart and reconnect, and of the evidence for them (`docs/internals/agent-protocol.md`, section 4.7).

use muster_control::{CommandKind, Reason, Stage};
use muster_wazuh::v4::{AgentState, FromAgent, Startup, ToAgent};

use crate::support::v4::{Agent, Dialect, Site};

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_is_proven_by_agent_started() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    site.until_stage(id, command, Stage::Sent).await;
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    agent.shutdown().await;
    agent.expect_close().await;
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    agent.started().await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    // The startup after the shutdown is evidence a moment before the event.
    assert_eq!(delivery.reason, Some(Reason::ShutdownThenStartup));
    assert_eq!(delivery.attempts, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_started_alone_proves_a_restart_after_a_hard_kill() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    agent.expect_restart().await;
    let mut agent = site.reconnect(agent).await;
    // The startup and the event are in one segment, so the event arrives before the session exists.
    let startup = agent.frame(&FromAgent::Startup(Startup::Silent));
    tokio::io::AsyncWriteExt::write_all(agent.stream(), &startup).await.unwrap();
    agent.started().await;
    agent.expect_ack().await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    assert_eq!(delivery.reason, Some(Reason::Started));
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_started_after_an_early_unverified_startup_is_ignored() {
    let site = Site::start().await;
    let mut dead = site.active("web-01").await;
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &dead.identity).await;
    agent.lose_counters();
    agent.startup().await;
    let state_request = agent.expect_request("agent", "getstate").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = dead.expect_restart().await;
    site.until_stage(id, command, Stage::Sent).await;
    agent.started().await;
    agent.reply_with_state(&state_request, true).await;
    // The updates of an agent are committed in order, so a wrong effect of earlier messages would be in the log by now.
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn state_of_a_new_process_confirms_but_a_reconnect_does_not() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    agent.expect_restart().await;
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    let number = agent.expect_request("agent", "getstate").await;
    agent.reply_with_state(&number, true).await;
    agent.keepalive().await;
    assert_eq!(site.delivery(id, command).stage, Stage::Sent);
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    let number = agent.expect_request("agent", "getstate").await;
    agent.reply_with_state(&number, false).await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    assert_eq!(delivery.reason, Some(Reason::NewProcess));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_10_ok_alone_stays_acknowledged() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    agent.keepalive().await;
    agent.keepalive().await;
    let delivery = site.delivery(id, command);
    assert_eq!((delivery.stage, delivery.attempts), (Stage::Acknowledged, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_restart_is_resent_with_a_new_request_number() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let first = agent.expect_restart().await;
    agent.reply(&first, b"err Connection refused").await;
    let delivery = site.until_stage(id, command, Stage::Queued).await;
    assert!(matches!(delivery.reason, Some(Reason::Refused(text)) if text.as_str() == "Connection refused"));
    let second = agent.expect_restart().await;
    assert_ne!(first, second);
    let delivery = site.until_stage(id, command, Stage::Sent).await;
    assert_eq!(delivery.attempts, 2);
    agent.reply(&second, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_counts_on_a_later_connection_to_another_node() {
    let site = Site::start_with(3, 2, |_| {}).await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Restart, agent.id()).await);
    let number = agent.expect_restart().await;
    let mut agent = agent.dial_again(site.gateway(2).channel_address()).await;
    // The reply may even arrive before the startup.
    agent.reply(&number, b"ok ").await;
    agent.startup().await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    agent.started().await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    assert_eq!(delivery.reason, Some(Reason::Started));
}

#[tokio::test(flavor = "multi_thread")]
async fn restart_for_an_offline_agent_follows_its_next_ack() {
    let site = Site::start().await;
    let agent = site.active("web-01").await;
    let id = agent.id();
    let identity = site.close_connection(agent).await;
    let command = site.issue(CommandKind::Restart, id).await;
    assert_eq!(site.delivery(id, command).stage, Stage::Queued);
    let mut agent = Agent::connect(site.gateway(1).channel_address(), &identity).await;
    agent.startup().await;
    agent.expect_restart().await;
    assert_eq!(site.until_stage(id, command, Stage::Sent).await.attempts, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reconnect_is_proven_by_the_next_startup() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, command) = (agent.id(), site.issue(CommandKind::Reconnect, agent.id()).await);
    agent.answer_probe().await;
    let payload = agent.receive().await.unwrap();
    assert_eq!(ToAgent::decode(&payload), ToAgent::ForceReconnect);
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    let delivery = site.until_stage(id, command, Stage::Confirmed).await;
    assert_eq!(delivery.reason, Some(Reason::Reconnected));
}

#[tokio::test(flavor = "multi_thread")]
async fn trap_19_restart_waits_until_the_previous_one_has_ended() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let id = agent.id();
    let first = site.issue(CommandKind::Restart, id).await;
    agent.expect_restart().await;
    let second = site.issue(CommandKind::Restart, id).await;
    let third = site.issue(CommandKind::Restart, id).await;
    agent.keepalive().await;
    assert_eq!(site.delivery(id, second).stage, Stage::Queued);
    let mut agent = site.reconnect(agent).await;
    agent.startup().await;
    agent.expect_request("agent", "getstate").await;
    agent.started().await;
    site.until_stage(id, first, Stage::Confirmed).await;
    agent.expect_restart().await;
    for command in [second, third] {
        site.until_stage(id, command, Stage::Sent).await;
    }
}

/// The probe's reply shows a process that has just started, so the node requests 14 more replies.
#[tokio::test(flavor = "multi_thread")]
async fn young_process_over_udp_gets_further_probes() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    site.issue(CommandKind::Restart, agent.id()).await;
    let mut numbers = vec![agent.expect_request("agent", "getstate").await];
    agent.reply(&numbers[0], &AgentState { msg_sent: 2, ..AgentState::default() }.to_reply()).await;
    for _ in 0..14 {
        numbers.push(agent.expect_request("agent", "getstate").await);
    }
    assert_eq!(numbers.iter().filter(|number| number.starts_with('m')).count(), 13, "{numbers:?}");
    agent.reply(&numbers[14], &AgentState { msg_sent: 16, ..AgentState::default() }.to_reply()).await;
    agent.expect_request("com", "restart").await;
}
