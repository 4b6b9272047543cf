//! Tests of restarts (`docs/internals/agent-protocol.md`, section 4.7), with and without faults.

use std::time::Duration;

use muster_wazuh::v4::{AgentState, FromAgent, Numbering, ToAgent};

use crate::testing::{FakeManager, QUICK, config, identity, number, within};
use crate::{Agent, AgentTimings, Count, InjectedFaults, ProcessStart, RestartFault};

async fn agent_and_manager() -> (Agent, FakeManager) {
    let manager = FakeManager::start().await;
    let agent = Agent::start(config(&[&manager], QUICK), identity(), 0, None);
    (agent, manager)
}

#[tokio::test]
async fn restart_causes_reply_shutdown_and_a_new_process() {
    let (agent, manager) = agent_and_manager().await;
    let mut peer = manager.new_process().await;
    assert_eq!(peer.request(ToAgent::restart(number("a1"))).await, b"ok ");
    peer.expect_shutdown().await;
    manager.new_process().await;
    let stats = agent.stats();
    within(stats.until(|stats| stats.get(Count::RestartsDone) == 1)).await;
    assert_eq!(stats.get(Count::RestartsReceived), 1);
    assert_eq!(stats.restart_numbers(), ["a1"]);
    assert!(matches!(stats.process_starts()[..], [ProcessStart { is_commanded: true, .. }]));
}

#[tokio::test]
async fn queued_restarts_are_all_executed() {
    let manager = FakeManager::start().await;
    // Long enough for all three requests to reach the first process.
    let timings = AgentTimings { settle: Duration::from_secs(1), ..QUICK };
    let agent = Agent::start(config(&[&manager], timings), identity(), 0, None);
    let mut peer = manager.new_process().await;
    for word in ["a1", "a2", "a3"] {
        assert_eq!(peer.request(ToAgent::restart(number(word))).await, b"ok ");
    }
    for _ in 0..3 {
        peer.expect_shutdown().await;
        peer = manager.new_process().await;
    }
    assert_eq!(agent.stats().get(Count::RestartsReceived), 3);
    within(agent.stats().until(|stats| stats.get(Count::RestartsDone) == 3)).await;
}

#[tokio::test]
async fn restart_is_executed_after_a_disconnect() {
    let (first, second) = (FakeManager::start().await, FakeManager::start().await);
    let agent = Agent::start(config(&[&first, &second], QUICK), identity(), 0, None);
    let mut peer = first.new_process().await;
    assert_eq!(peer.request(ToAgent::restart(number("a1"))).await, b"ok ");
    drop((peer, first));
    second.new_process().await;
    assert_eq!(agent.stats().get(Count::RestartsReceived), 1);
    assert_eq!(agent.stats().get(Count::RestartsDone), 1);
}

#[tokio::test]
async fn only_a_new_process_has_sent_no_keepalive() {
    let (agent, manager) = agent_and_manager().await;
    let mut peer = manager.new_process().await;
    let state = AgentState::from_reply(&peer.request(ToAgent::state_query(number("q1"))).await).unwrap();
    assert_eq!((state.msg_sent, state.has_sent_keepalive()), (2, false));
    let state = AgentState::from_reply(&peer.request(ToAgent::state_query(number("q2"))).await).unwrap();
    assert_eq!(state.msg_sent, 3);
    peer.request(ToAgent::restart(number("a1"))).await;
    peer.expect_shutdown().await;
    let mut peer = manager.new_process().await;
    let state = AgentState::from_reply(&peer.request(ToAgent::state_query(number("q3"))).await).unwrap();
    assert_eq!(state.msg_sent, 2);
    drop(agent);
}

#[tokio::test]
async fn refused_restart_gets_err_and_is_not_executed() {
    let (agent, manager) = agent_and_manager().await;
    agent.set_faults(InjectedFaults { refuse_restarts: 2, ..InjectedFaults::default() });
    let mut peer = manager.new_process().await;
    assert_eq!(peer.request(ToAgent::restart(number("a1"))).await, b"err Connection refused");
    assert_eq!(peer.request(ToAgent::restart(number("a2"))).await, b"err Connection refused");
    assert_eq!(peer.request(ToAgent::restart(number("a3"))).await, b"ok ");
    peer.expect_shutdown().await;
    manager.new_process().await;
    assert_eq!(agent.stats().get(Count::RestartsRefused), 2);
    assert_eq!(agent.stats().restart_numbers(), ["a1", "a2", "a3"]);
}

#[tokio::test]
async fn fault_replies_ok_without_a_restart() {
    let (agent, manager) = agent_and_manager().await;
    agent.set_faults(InjectedFaults { on_restart: RestartFault::AnswerOnly, ..InjectedFaults::default() });
    let mut peer = manager.new_process().await;
    assert_eq!(peer.request(ToAgent::restart(number("a1"))).await, b"ok ");
    // The next shutdown belongs to this restart, on the same connection.
    agent.restart();
    peer.expect_shutdown().await;
    manager.new_process().await;
    within(agent.stats().until(|stats| stats.get(Count::RestartsDone) == 1)).await;
    assert_eq!(agent.stats().get(Count::RestartsReceived), 1);
    assert!(matches!(agent.stats().process_starts()[..], [ProcessStart { is_commanded: false, .. }]));
}

#[tokio::test]
async fn fault_suppresses_the_reply_to_a_restart() {
    let (agent, manager) = agent_and_manager().await;
    agent.set_faults(InjectedFaults { on_restart: RestartFault::Ignore, ..InjectedFaults::default() });
    let mut peer = manager.new_process().await;
    peer.send(&ToAgent::restart(number("a1"))).await;
    // The reply belongs to the second request, so the first one had no reply.
    assert!(peer.request(ToAgent::state_query(number("q1"))).await.starts_with(b"{"));
    assert_eq!(agent.stats().get(Count::RestartsReceived), 1);

    agent.set_faults(InjectedFaults { on_restart: RestartFault::ObeySilently, ..InjectedFaults::default() });
    peer.send(&ToAgent::restart(number("a2"))).await;
    peer.expect_shutdown().await;
    manager.new_process().await;
}

#[tokio::test]
async fn a_lost_started_event_leaves_a_gap_in_the_counter() {
    let (agent, manager) = agent_and_manager().await;
    let mut peer = manager.new_process().await;
    agent.set_faults(InjectedFaults { lose_started: 1, ..InjectedFaults::default() });
    peer.request(ToAgent::restart(number("a1"))).await;
    peer.expect_shutdown().await;
    let mut peer = manager.session().await;
    let startup = peer.numbering.unwrap();
    let state = AgentState::from_reply(&peer.request(ToAgent::state_query(number("q1"))).await).unwrap();
    assert_eq!((state.msg_sent, state.has_sent_keepalive()), (2, false));
    let place = |numbering: Numbering| numbering.global * 9_997 + u64::from(numbering.local);
    assert_eq!(place(peer.numbering.unwrap()), place(startup) + 2);
    assert_eq!(agent.stats().get(Count::LostStartedEvents), 1);
    assert_eq!(agent.stats().get(Count::RestartsDone), 1);
}

#[tokio::test]
async fn killed_process_sends_no_shutdown() {
    let (agent, manager) = agent_and_manager().await;
    agent.set_faults(InjectedFaults { omit_shutdown: true, ..InjectedFaults::default() });
    let mut peer = manager.new_process().await;
    peer.request(ToAgent::restart(number("a1"))).await;
    peer.expect_close().await;
    manager.new_process().await;
    assert_eq!(agent.stats().get(Count::Shutdowns), 0);
}

#[tokio::test]
async fn fault_ends_the_agent_at_a_restart() {
    let (agent, manager) = agent_and_manager().await;
    agent.set_faults(InjectedFaults { on_restart: RestartFault::Die, ..InjectedFaults::default() });
    let mut peer = manager.new_process().await;
    peer.send(&ToAgent::restart(number("a1"))).await;
    peer.expect_close().await;
    within(agent.stats().until(|stats| stats.online() == 0)).await;
    within(async {
        while !agent.has_ended() {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test]
async fn execd_restart_has_no_effect_without_ar_conf() {
    let (agent, manager) = agent_and_manager().await;
    let mut peer = manager.new_process().await;
    peer.send(&ToAgent::EXECD_RESTART).await;
    peer.request(ToAgent::state_query(number("q1"))).await;
    assert_eq!(agent.stats().get(Count::RestartsReceived), 0);
    let direct = br#"{"version":1,"origin":{"name":"n1","module":"m"},"command":"restart-wazuh","parameters":{}}"#;
    peer.send(&ToAgent::Execd(direct)).await;
    peer.expect_shutdown().await;
    manager.new_process().await;
}

#[tokio::test]
async fn stopped_agent_sends_a_shutdown() {
    let (agent, manager) = agent_and_manager().await;
    let mut peer = manager.new_process().await;
    agent.send_event("1:/var/log/syslog:hello");
    assert!(matches!(FromAgent::decode(&peer.receive().await.unwrap()), FromAgent::Event(_)));
    let stats = agent.stats().clone();
    within(agent.stop()).await;
    peer.expect_shutdown().await;
    assert_eq!((stats.online(), stats.get(Count::Shutdowns)), (0, 1));
}
