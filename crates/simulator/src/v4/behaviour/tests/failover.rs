//! Tests of the failover to the next node, with the times of real agents (`docs/internals/agent-protocol.md`, sections 1.9 and
//! 6.6).

use std::time::Duration;

use super::virtual_servers::{AgentAction, Harness, Server, config, identity};
use crate::{AgentConfig, AgentTimings, Count, Enroller, InjectedFaults, OperatorAction};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns the configuration of an agent that can request new keys.
fn enrolling(timings: AgentTimings) -> AgentConfig {
    let enroller = Some(Enroller::new(vec!["192.0.2.1:1515".to_owned(), "192.0.2.2:1515".to_owned()]));
    AgentConfig { timings, enroller, ..config("4.14", 2) }
}

/// Returns the time from the loss of the session on the first node to the connection to the second one.
fn failover(config: AgentConfig, first: Server) -> Duration {
    let mut harness = Harness::new(config);
    harness.pass(seconds(30));
    harness.timed();
    harness.servers[0] = first;
    harness.cut();
    harness.pass(seconds(900));
    harness.connects().into_iter().find(|(_, server)| *server == 1).expect("it connects to the second node").0
        - seconds(30)
}

#[test]
fn default_failover_takes_50_s_if_refused_and_350_s_if_silent() {
    assert_eq!(failover(enrolling(AgentTimings::real()), Server::Refuses), seconds(50));
    assert_eq!(failover(enrolling(AgentTimings::real()), Server::Silent), seconds(350));
}

#[test]
fn tuned_failover_takes_1_s_if_refused() {
    assert_eq!(failover(enrolling(AgentTimings::tuned()), Server::Refuses), seconds(1));
    let short_handshake = AgentTimings { handshake: seconds(3), ..AgentTimings::tuned() };
    assert_eq!(failover(enrolling(short_handshake), Server::Silent), seconds(4));
}

#[test]
fn idle_connection_times_out_after_time_reconnect() {
    for (timings, noticed) in [(AgentTimings::real(), 60), (AgentTimings::tuned(), 15)] {
        let mut harness = Harness::new(AgentConfig { timings, ..config("4.14", 2) });
        harness.servers[0] = Server::Silent;
        harness.pass(seconds(noticed) - Duration::from_millis(1));
        assert_eq!(harness.count(Count::Silences), 0);
        harness.pass(Duration::from_millis(1));
        assert_eq!((harness.count(Count::Silences), harness.connects().len()), (1, 2));
    }
}

#[test]
fn agent_enrolls_again_after_five_refusals() {
    let mut harness = Harness::new(enrolling(AgentTimings::real()));
    harness.pass(seconds(30));
    harness.timed();
    harness.servers[0] = Server::Refuses;
    let granted = "002 web-01 any 00112233445566778899aabbccddeeff".parse().unwrap();
    harness.grants = Some(granted);
    harness.cut();
    harness.pass(seconds(45));
    harness.servers[0] = Server::Acks;
    harness.pass(seconds(30));
    let actions = harness.timed();
    let enrolled = actions.iter().find(|(_, action)| *action == AgentAction::Enrolled(0)).expect("it requests a key").0;
    assert_eq!(enrolled - seconds(30), seconds(40));
    let last = actions.iter().rev().find(|(_, action)| *action == AgentAction::Connected(0)).expect("it connects").0;
    assert_eq!(last - enrolled, seconds(20));
    // The new key decrypts all messages, and the process did not restart.
    assert_eq!(
        (harness.stats.online(), harness.count(Count::StartedEvents), harness.count(Count::Reenrolled)),
        (1, 1, 1)
    );
    assert!(!actions.iter().any(|(_, action)| *action == AgentAction::Undecryptable));
}

#[test]
fn a_new_process_begins_with_the_first_server() {
    let mut harness = Harness::new(config("4.14", 2));
    harness.perform(crate::OperatorAction::MoveTo(1));
    harness.perform(crate::OperatorAction::Restart);
    harness.pass(seconds(30));
    let servers: Vec<usize> = harness.connects().into_iter().map(|(_, server)| server).collect();
    assert_eq!(servers, [0, 1, 0]);
    assert_eq!(identity().id, "001");
}

#[test]
fn operator_actions_do_not_shorten_the_start_delay() {
    let mut harness = Harness::after(seconds(60), config("4.14", 1));
    harness.perform(OperatorAction::SetFaults(InjectedFaults::default()));
    harness.pass(seconds(59));
    assert_eq!(harness.connects(), []);
    harness.pass(seconds(1));
    assert_eq!(harness.connects(), [(seconds(60), 0)]);
}
