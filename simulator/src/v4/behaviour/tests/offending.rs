//! Tests of faults and events.

use std::time::Duration;

use muster_wazuh::v4::{RequestNumber, ToAgent};

use super::virtual_servers::{Deed, Server, Stage, config};
use crate::{AgentConfig, Count, EventLoad, InjectedFaults, Offence, RestartFault};

const EVERY: Duration = Duration::from_secs(2);

fn offender(offence: Offence) -> Stage {
    let quirks = InjectedFaults { again: Some((offence, EVERY)), ..InjectedFaults::default() };
    Stage::with_quirks(config("4.14", 1), quirks)
}

#[test]
fn a_flapping_agent_connects_again_and_again_without_a_word() {
    let mut stage = offender(Offence::Flap);
    stage.pass(Duration::from_secs(20));
    assert_eq!((stage.count(Count::Flaps), stage.count(Count::Accepted)), (10, 11));
    assert_eq!((stage.count(Count::Shutdowns), stage.count(Count::StartedEvents)), (0, 1));
}

#[test]
fn garbage_opens_under_no_key() {
    let mut stage = offender(Offence::Garbage);
    stage.pass(Duration::from_secs(20));
    let nonsense = stage.timed().into_iter().filter(|(_, deed)| *deed == Deed::Nonsense).count();
    assert_eq!((nonsense, stage.count(Count::Garbage)), (10, 10));
}

#[test]
fn behind_half_a_frame_nothing_comes_until_the_connection_ends() {
    let mut stage = offender(Offence::HalfFrame);
    stage.pass(Duration::from_secs(30));
    stage.tell(&ToAgent::restart(RequestNumber::new("a1").unwrap()));
    let deeds = stage.timed();
    assert_eq!(deeds.last().map(|(_, deed)| deed), Some(&Deed::Nonsense));
    assert_eq!((stage.count(Count::HalfFrames), stage.count(Count::Keepalives)), (1, 0));
    stage.cut();
    assert!(stage.said().first().is_some_and(|text| text.starts_with("#!-agent startup")));
}

#[test]
fn an_agent_may_answer_its_restart_say_its_shutdown_and_never_come_back() {
    let quirks = InjectedFaults { on_restart: RestartFault::NeverReturn, ..InjectedFaults::default() };
    let mut stage = Stage::with_quirks(config("4.14", 1), quirks);
    stage.pass(Duration::from_secs(6));
    stage.tell(&ToAgent::restart(RequestNumber::new("a1").unwrap()));
    stage.pass(Duration::from_secs(600));
    let deeds = stage.timed();
    assert!(deeds.contains(&(Duration::from_millis(6_150), Deed::Said(b"#!-agent shutdown ".to_vec()))));
    assert_eq!(deeds.last().map(|(_, deed)| deed), Some(&Deed::Ended));
    assert_eq!(stage.count(Count::Connects), 1);
}

#[test]
fn events_come_at_their_rate_and_in_their_size_while_there_is_a_session() {
    let load = EventLoad { every: Duration::from_millis(100), bytes: 300 };
    let mut stage = Stage::new(AgentConfig { events: Some(load), ..config("4.14", 1) });
    stage.pass(Duration::from_secs(10));
    let lengths: Vec<usize> =
        stage.said().iter().filter(|text| text.starts_with("1:/var/log")).map(String::len).collect();
    assert!((99..=101).contains(&lengths.len()), "{}", lengths.len());
    assert!(lengths.iter().all(|length| *length == 300), "{lengths:?}");
    stage.servers[0] = Server::Refuses;
    stage.cut();
    stage.pass(Duration::from_secs(5));
    assert!(stage.said().is_empty());
}

#[test]
fn a_run_repeats_itself_for_the_same_seed() {
    let run = || {
        let load = EventLoad { every: Duration::from_millis(700), bytes: 100 };
        let mut stage = Stage::new(AgentConfig { events: Some(load), ..config("3.13", 1) });
        stage.pass(Duration::from_secs(30));
        stage.timed()
    };
    assert_eq!(run(), run());
}
