//! Tests of the failover to the next node, with the times of real agents (`docs/internals/agent-protocol.md`, sections 1.9 and
//! 6.6).

use std::time::Duration;

use super::virtual_servers::{Deed, Server, Stage, config, identity};
use crate::{AgentConfig, AgentTimings, Count, Enroller, InjectedFaults, Order};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns the configuration of an agent that can request new keys.
fn enrolling(pace: AgentTimings) -> AgentConfig {
    let enroller = Some(Enroller::new(vec!["192.0.2.1:1515".to_owned(), "192.0.2.2:1515".to_owned()]));
    AgentConfig { pace, enroller, ..config("4.14", 2) }
}

/// Returns the time from the loss of the session on the first node to the connection to the second one.
fn failover(config: AgentConfig, first: Server) -> Duration {
    let mut stage = Stage::new(config);
    stage.pass(seconds(30));
    stage.timed();
    stage.servers[0] = first;
    stage.cut();
    stage.pass(seconds(900));
    stage.connects().into_iter().find(|(_, server)| *server == 1).expect("it connects to the second node").0
        - seconds(30)
}

#[test]
fn a_default_agent_leaves_a_node_that_refuses_after_50_s_and_a_silent_one_after_350_s() {
    assert_eq!(failover(enrolling(AgentTimings::real()), Server::Refuses), seconds(50));
    assert_eq!(failover(enrolling(AgentTimings::real()), Server::Mute), seconds(350));
}

#[test]
fn a_tuned_agent_leaves_a_node_that_refuses_after_1_s() {
    assert_eq!(failover(enrolling(AgentTimings::tuned()), Server::Refuses), seconds(1));
    let impatient = AgentTimings { handshake: seconds(3), ..AgentTimings::tuned() };
    assert_eq!(failover(enrolling(impatient), Server::Mute), seconds(4));
}

#[test]
fn the_silence_of_a_running_connection_is_noticed_after_the_time_configured() {
    for (pace, noticed) in [(AgentTimings::real(), 60), (AgentTimings::tuned(), 15)] {
        let mut stage = Stage::new(AgentConfig { pace, ..config("4.14", 2) });
        stage.servers[0] = Server::Mute;
        stage.pass(seconds(noticed) - Duration::from_millis(1));
        assert_eq!(stage.count(Count::Silences), 0);
        stage.pass(Duration::from_millis(1));
        assert_eq!((stage.count(Count::Silences), stage.connects().len()), (1, 2));
    }
}

#[test]
fn an_agent_refused_five_times_takes_a_new_key_and_uses_it_after_a_delay() {
    let mut stage = Stage::new(enrolling(AgentTimings::real()));
    stage.pass(seconds(30));
    stage.timed();
    stage.servers[0] = Server::Refuses;
    let granted = "002 web-01 any 00112233445566778899aabbccddeeff".parse().unwrap();
    stage.grants = Some(granted);
    stage.cut();
    stage.pass(seconds(45));
    stage.servers[0] = Server::Acks;
    stage.pass(seconds(30));
    let deeds = stage.timed();
    let enrolled = deeds.iter().find(|(_, deed)| *deed == Deed::Enrolled(0)).expect("it requests a key").0;
    assert_eq!(enrolled - seconds(30), seconds(40));
    let last = deeds.iter().rev().find(|(_, deed)| *deed == Deed::Connected(0)).expect("it connects").0;
    assert_eq!(last - enrolled, seconds(20));
    // The new key decrypts all messages, and the process did not restart.
    assert_eq!((stage.stats.online(), stage.count(Count::StartedEvents), stage.count(Count::Reenrolled)), (1, 1, 1));
    assert!(!deeds.iter().any(|(_, deed)| *deed == Deed::Nonsense));
}

#[test]
fn a_new_process_begins_with_the_first_server() {
    let mut stage = Stage::new(config("4.14", 2));
    stage.order(crate::Order::MoveTo(1));
    stage.order(crate::Order::Restart);
    stage.pass(seconds(30));
    let servers: Vec<usize> = stage.connects().into_iter().map(|(_, server)| server).collect();
    assert_eq!(servers, [0, 1, 0]);
    assert_eq!(identity().id, "001");
}

#[test]
fn an_agent_waits_for_its_turn_whatever_it_is_ordered_before() {
    let mut stage = Stage::after(seconds(60), config("4.14", 1));
    stage.order(Order::Quirks(InjectedFaults::default()));
    stage.pass(seconds(59));
    assert_eq!(stage.connects(), []);
    stage.pass(seconds(1));
    assert_eq!(stage.connects(), [(seconds(60), 0)]);
}
