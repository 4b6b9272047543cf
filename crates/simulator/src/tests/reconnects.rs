//! Tests of handshakes, reconnects, keepalives and failover (`docs/internals/agent-protocol.md`, sections 4.2 to 4.5).

use std::time::Duration;

use muster_wazuh::v4::{FromAgent, Keepalive, ToAgent};

use crate::testing::{FakeManager, QUICK, config, identity, number, within};
use crate::{Agent, AgentTimings, Count, InjectedFaults};

#[tokio::test]
async fn first_frame_must_be_an_ack() {
    let manager = FakeManager::start().await;
    let agent = Agent::start(config(&[&manager], QUICK), identity(), 0, None);
    for wrong in [ToAgent::refused_as_too_new(), ToAgent::ForceReconnect, ToAgent::Other(b"#!-agent ack")] {
        let mut peer = manager.accept().await;
        assert!(matches!(FromAgent::decode(&peer.receive().await.unwrap()), FromAgent::Startup(_)));
        peer.send(&wrong).await;
        peer.send(&ToAgent::Ack).await;
        peer.expect_close().await;
    }
    manager.new_process().await;
    assert_eq!(agent.stats().get(Count::HandshakeFailures), 3);
    assert_eq!(agent.stats().get(Count::Acks), 1);
}

#[tokio::test]
async fn reconnect_command_sends_no_shutdown_or_started_event() {
    let manager = FakeManager::start().await;
    let agent = Agent::start(config(&[&manager], QUICK), identity(), 0, None);
    let mut peer = manager.new_process().await;
    peer.send(&ToAgent::ForceReconnect).await;
    peer.expect_close().await;
    let mut peer = manager.session().await;
    assert!(peer.request(ToAgent::state_query(number("q1"))).await.starts_with(b"{"));
    assert_eq!(agent.stats().get(Count::ReconnectsReceived), 1);
    assert_eq!(agent.stats().get(Count::StartedEvents), 1);
    assert_eq!(agent.stats().get(Count::ClosedByManager), 0);
}

#[tokio::test]
async fn a_lost_connection_is_replaced_at_once() {
    let manager = FakeManager::start().await;
    let timings = AgentTimings { retry: Duration::from_secs(3_600), ..QUICK };
    let agent = Agent::start(config(&[&manager], timings), identity(), 0, None);
    drop(manager.new_process().await);
    manager.session().await;
    assert_eq!(agent.stats().get(Count::ClosedByManager), 1);
}

#[tokio::test]
async fn keepalives_follow_the_clock_of_the_process() {
    let manager = FakeManager::start().await;
    let timings = AgentTimings { notify: Duration::from_millis(40), ..QUICK };
    let agent = Agent::start(config(&[&manager], timings), identity(), 0, None);
    let mut peer = manager.new_process().await;
    for _ in 0..2 {
        let payload = peer.receive().await.unwrap();
        let FromAgent::Keepalive(body) = FromAgent::decode(&payload) else { panic!("a keepalive") };
        let keepalive = Keepalive::parse(body).unwrap();
        assert_eq!(keepalive.version.as_deref(), Some("Wazuh v4.14.7"));
        assert_eq!(keepalive.agent_ip.as_deref(), Some("127.0.0.1"));
        peer.send(&ToAgent::Ack).await;
    }
    // From here on, no connection lasts for a whole interval. If the timer belonged to the connection, no keepalive
    // would arrive.
    peer.send(&ToAgent::ForceReconnect).await;
    while peer.receive().await.is_some() {}
    loop {
        let mut peer = manager.session().await;
        peer.send(&ToAgent::ForceReconnect).await;
        if let Some(payload) = peer.receive().await {
            assert!(matches!(FromAgent::decode(&payload), FromAgent::Keepalive(_)));
            break;
        }
    }
    assert_eq!(agent.stats().get(Count::StartedEvents), 1);
}

#[tokio::test]
async fn agent_reconnects_after_the_receive_timeout() {
    let manager = FakeManager::start().await;
    let timings =
        AgentTimings { notify: Duration::from_millis(20), time_reconnect: Duration::from_millis(50), ..QUICK };
    let agent = Agent::start(config(&[&manager], timings), identity(), 0, None);
    let mut silent = manager.new_process().await;
    manager.session().await;
    while silent.receive().await.is_some() {}
    assert!(agent.stats().get(Count::Silences) >= 1);
}

#[tokio::test]
async fn agent_fails_over_and_restarts_with_the_first_server() {
    let (first, second) = (FakeManager::start().await, FakeManager::start().await);
    let agent = Agent::start(config(&[&first, &second], QUICK), identity(), 0, None);
    drop(first.new_process().await);
    for _ in 0..QUICK.attempts {
        drop(first.accept().await);
    }
    let mut peer = second.session().await;
    within(agent.stats().until(|stats| stats.server() == Some(1))).await;
    peer.request(ToAgent::restart(number("a1"))).await;
    peer.expect_shutdown().await;
    first.new_process().await;
    assert_eq!(agent.stats().get(Count::HandshakeFailures), u64::from(QUICK.attempts));
}

#[tokio::test]
async fn moved_agent_changes_its_server_without_a_shutdown() {
    let (first, second) = (FakeManager::start().await, FakeManager::start().await);
    let agent = Agent::start(config(&[&first, &second], QUICK), identity(), 0, None);
    let mut peer = first.new_process().await;
    agent.move_to(1);
    peer.expect_close().await;
    let mut peer = second.session().await;
    peer.request(ToAgent::state_query(number("q1"))).await;
    assert_eq!(agent.stats().server(), Some(1));
    assert_eq!((agent.stats().get(Count::Moves), agent.stats().get(Count::StartedEvents)), (1, 1));
}

#[tokio::test]
async fn move_drops_a_restart_that_is_still_unread() {
    let (first, second) = (FakeManager::start().await, FakeManager::start().await);
    let agent = Agent::start(config(&[&first, &second], QUICK), identity(), 0, None);
    let mut peer = first.new_process().await;
    agent.set_faults(InjectedFaults { read_after: Duration::from_millis(300), ..InjectedFaults::default() });
    // The agent has not read the second request yet when it answers the first.
    peer.send(&ToAgent::state_query(number("q1"))).await;
    peer.send(&ToAgent::restart(number("a1"))).await;
    within(agent.stats().until(|stats| stats.get(Count::Requests) == 1)).await;
    agent.move_to(1);
    let mut peer = second.session().await;
    peer.request(ToAgent::state_query(number("q2"))).await;
    assert_eq!((agent.stats().get(Count::Requests), agent.stats().get(Count::RestartsReceived)), (2, 0));
}

#[tokio::test]
async fn dropping_the_handle_disconnects_without_a_shutdown() {
    let manager = FakeManager::start().await;
    let agent = Agent::start(config(&[&manager], QUICK), identity(), 0, None);
    let mut peer = manager.new_process().await;
    let stats = agent.stats().clone();
    drop(agent);
    peer.expect_close().await;
    within(stats.until(|stats| stats.online() == 0)).await;
}
