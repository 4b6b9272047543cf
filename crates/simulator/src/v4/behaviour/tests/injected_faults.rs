//! Tests of faults and events.

use std::time::Duration;

use muster_wazuh::v4::{RequestNumber, ToAgent};

use super::virtual_servers::{AgentAction, Harness, Server, config};
use crate::{AgentConfig, Count, EventLoad, InjectedFaults, RecurringFault, RestartFault, parse_log_line};

const EVERY: Duration = Duration::from_secs(2);

fn faulty_agent(fault: RecurringFault) -> Harness {
    let faults = InjectedFaults { again: Some((fault, EVERY)), ..InjectedFaults::default() };
    Harness::with_faults(config("4.14", 1), faults)
}

#[test]
fn flapping_agent_reconnects_without_a_shutdown() {
    let mut harness = faulty_agent(RecurringFault::Flap);
    harness.pass(Duration::from_secs(20));
    assert_eq!((harness.count(Count::Flaps), harness.count(Count::Accepted)), (10, 11));
    assert_eq!((harness.count(Count::Shutdowns), harness.count(Count::StartedEvents)), (0, 1));
}

#[test]
fn garbage_cannot_be_decrypted() {
    let mut harness = faulty_agent(RecurringFault::Garbage);
    harness.pass(Duration::from_secs(20));
    let undecryptable = harness.timed().into_iter().filter(|(_, action)| *action == AgentAction::Undecryptable).count();
    assert_eq!((undecryptable, harness.count(Count::Garbage)), (10, 10));
}

#[test]
fn agent_sends_nothing_after_half_a_frame() {
    let mut harness = faulty_agent(RecurringFault::HalfFrame);
    harness.pass(Duration::from_secs(30));
    harness.deliver(&ToAgent::restart(RequestNumber::new("a1").unwrap()));
    let actions = harness.timed();
    assert_eq!(actions.last().map(|(_, action)| action), Some(&AgentAction::Undecryptable));
    assert_eq!((harness.count(Count::HalfFrames), harness.count(Count::Keepalives)), (1, 0));
    harness.cut();
    assert!(harness.sent_texts().first().is_some_and(|text| text.starts_with("#!-agent startup")));
}

#[test]
fn fault_keeps_the_agent_offline_after_a_restart() {
    let faults = InjectedFaults { on_restart: RestartFault::NeverReturn, ..InjectedFaults::default() };
    let mut harness = Harness::with_faults(config("4.14", 1), faults);
    harness.pass(Duration::from_secs(6));
    harness.deliver(&ToAgent::restart(RequestNumber::new("a1").unwrap()));
    harness.pass(Duration::from_secs(600));
    let actions = harness.timed();
    assert!(actions.contains(&(Duration::from_millis(6_150), AgentAction::Sent(b"#!-agent shutdown ".to_vec()))));
    assert_eq!(actions.last().map(|(_, action)| action), Some(&AgentAction::Ended));
    assert_eq!(harness.count(Count::Connects), 1);
}

#[test]
fn events_have_the_configured_rate_and_size() {
    let load = EventLoad { every: Duration::from_millis(100), bytes: 300 };
    let mut harness = Harness::new(AgentConfig { events: Some(load), ..config("4.14", 1) });
    harness.pass(Duration::from_secs(10));
    let lengths: Vec<usize> =
        harness.sent_texts().iter().filter(|text| text.starts_with("1:/var/log")).map(String::len).collect();
    assert!((99..=101).contains(&lengths.len()), "{}", lengths.len());
    assert!(lengths.iter().all(|length| *length == 300), "{lengths:?}");
    harness.servers[0] = Server::Refuses;
    harness.cut();
    harness.pass(Duration::from_secs(5));
    assert!(harness.sent_texts().is_empty());
}

#[test]
fn offline_agent_keeps_1024_lines_and_drops_later_ones() {
    let load = EventLoad { every: Duration::from_millis(20), bytes: 0 };
    let mut harness = Harness::new(AgentConfig { events: Some(load), ..config("4.14", 2) });
    harness.pass(Duration::from_secs(2));
    // A stock agent needs 50 s, or 2,500 lines, to leave a server that refuses it.
    harness.servers[0] = Server::Refuses;
    harness.cut();
    harness.pass(Duration::from_secs(52));
    let numbers: Vec<u64> = harness.sent_texts().iter().filter_map(|text| Some(parse_log_line(text)?.1)).collect();
    assert_eq!(numbers, Vec::from_iter((1..=100 + 1_024).chain(2_601..=2_700)));
    assert_eq!((harness.count(Count::LogLines), harness.count(Count::EventsLost)), (2_700, 2_500 - 1_024));
}

#[test]
fn run_is_deterministic_for_a_seed() {
    let run = || {
        let load = EventLoad { every: Duration::from_millis(700), bytes: 100 };
        let mut harness = Harness::new(AgentConfig { events: Some(load), ..config("3.13", 1) });
        harness.pass(Duration::from_secs(30));
        harness.timed()
    };
    assert_eq!(run(), run());
}
