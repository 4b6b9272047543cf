//! Tests that one agent cannot fill the log.

use std::time::Duration;

use muster_control::{CommandKind, Stage, Status};
use muster_gateway::limits::AgentRate;
use muster_wazuh::v4::enrollment::EnrollmentResponse;
use muster_wazuh::v4::{FromAgent, Startup};
use tokio::time::{Instant, sleep};

use crate::support::TIMEOUT;
use crate::support::v4::{Agent, Dialect, Site};

const BURST: u64 = AgentRate::BURST as u64;

/// Sends a keepalive, and waits until the agent is active on this connection.
async fn until_active(site: &Site, agent: &mut Agent) {
    agent.keepalive().await;
    let peer = agent.stream().local_addr().unwrap().to_string();
    let is_active = |record: &muster_control::Agent| {
        record.status == Status::Active && record.session.as_ref().is_some_and(|session| session.peer.as_str() == peer)
    };
    site.until_agent(agent.id(), "the agent is active", is_active).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn startups_are_limited_but_not_those_of_a_restart() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, began, mut acknowledged) = (agent.id(), Instant::now(), 0);
    loop {
        agent.say(&FromAgent::Startup(Startup::Silent)).await;
        if agent.receive().await.is_none() {
            break;
        }
        acknowledged += 1;
        assert!(acknowledged <= BURST + began.elapsed().as_secs(), "the startups have no limit");
    }
    site.until_count("muster_agent_connections_closed_total{cause=\"too_frequent\"}", 1).await;
    site.active("other").await;

    // The agent uses the next startup that it gets, so only the command permits the one after its restart.
    let deadline = Instant::now() + TIMEOUT;
    loop {
        agent = site.reconnect(agent).await;
        agent.say(&FromAgent::Startup(Startup::Silent)).await;
        if agent.receive().await.is_some() {
            break;
        }
        assert!(Instant::now() < deadline, "the agent stays refused");
        sleep(Duration::from_millis(20)).await;
    }
    until_active(&site, &mut agent).await;
    let command = site.issue(CommandKind::Restart, id).await;
    let number = agent.expect_restart().await;
    agent.reply(&number, b"ok ").await;
    agent.shutdown().await;
    agent.expect_close().await;
    agent = site.reconnect(agent).await;
    agent.startup().await;
    site.until_stage(id, command, Stage::Confirmed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn startups_over_udp_are_limited() {
    let site = Site::start().await;
    let mut agent = site.active_as("web-01", Dialect::udp()).await;
    for _ in 0..2 * BURST {
        agent.say(&FromAgent::Startup(Startup::Silent)).await;
    }
    site.until_count("muster_agent_datagrams_dropped_total{cause=\"too_frequent\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn irrelevant_evidence_does_not_displace_restart_evidence() {
    let site = Site::start().await;
    let mut agent = site.active("web-01").await;
    let (id, began) = (agent.id(), Instant::now());
    let earlier = site.issue(CommandKind::Restart, id).await;
    let previous = agent.expect_restart().await;
    agent.shutdown().await;
    agent.expect_close().await;
    agent = site.reconnect(agent).await;
    agent.startup().await;
    site.until_stage(id, earlier, Stage::Confirmed).await;
    until_active(&site, &mut agent).await;

    let command = site.issue(CommandKind::Restart, id).await;
    let number = agent.expect_restart().await;
    for _ in 0..1_000 {
        agent.reply(&previous, b"err no").await;
    }
    agent.reply(&number, b"ok ").await;
    site.until_stage(id, command, Stage::Acknowledged).await;
    let metric = "muster_agent_statements_total{change=\"receipts\"}";
    site.until_count(metric, BURST + 1).await;
    let receipts = site.count(1, metric);
    assert!(receipts <= BURST + 1 + began.elapsed().as_secs(), "{receipts} receipts");
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_enrollments_do_not_fill_the_log() {
    let site = Site::start().await;
    let (first, began) = (site.replica().view().index.get(), Instant::now());
    for _ in 0..150 {
        let response = site.request(1, "OSSEC A:'web-01' G:'unknown'\n").await;
        assert!(
            matches!(&response, Some(EnrollmentResponse::Refused(text)) if text.contains("unknown")),
            "{response:?}"
        );
    }
    let entries = site.replica().view().index.get() - first;
    assert!((60..=65 + began.elapsed().as_secs()).contains(&entries), "{entries} entries");
    site.enroll("web-01").await;
}
