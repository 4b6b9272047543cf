//! Tests of group files (`docs/internals/agent-protocol.md`, section 4.8).

use std::time::Duration;

use md5::{Digest, Md5};
use muster_wazuh::v4::{Keepalive, RequestNumber, ToAgent};

use super::virtual_servers::{Deed, Stage, config};
use crate::{Count, InjectedFaults};

const BUNDLE: &str =
    "#web\n!31 ar.conf\nrestart-wazuh0 - restart-wazuh\n!30 agent.conf\n<agent_config></agent_config>\n";

fn begun(version: &str) -> Stage {
    let mut stage = Stage::new(config(version, 1));
    stage.pass(Duration::from_secs(25));
    stage.timed();
    stage
}

fn sum(bundle: &str) -> String {
    hex::encode(Md5::digest(bundle))
}

fn push(stage: &mut Stage, bundle: &str) {
    stage.tell(&ToAgent::FileOpen { md5: &sum(bundle), name: "merged.mg" });
    for piece in bundle.as_bytes().chunks(20) {
        stage.tell(&ToAgent::Content(piece));
    }
    stage.tell(&ToAgent::FileClose);
}

/// Returns the checksums in the keepalives of the next seconds.
fn reports(stage: &mut Stage, seconds: u64) -> Vec<String> {
    stage.pass(Duration::from_secs(seconds));
    let sum = |(_, deed)| match deed {
        Deed::Said(text) => Keepalive::parse(text.strip_prefix(b"#!-Linux")?).ok()?.merged_sum,
        _ => None,
    };
    stage.timed().into_iter().filter_map(sum).collect()
}

#[test]
fn new_files_reload_an_agent_since_4_14_and_its_connection_lives_on() {
    let mut stage = begun("4.14");
    push(&mut stage, BUNDLE);
    assert_eq!(reports(&mut stage, 20), [sum(BUNDLE)]);
    let counts =
        [Count::PushesTaken, Count::Reloads, Count::SelfRestarts, Count::Connects].map(|count| stage.count(count));
    assert_eq!(counts, [1, 1, 0, 1]);
}

#[test]
fn new_files_restart_an_agent_before_4_14() {
    for version in ["3.13", "4.1", "4.3", "4.12"] {
        let mut stage = begun(version);
        push(&mut stage, BUNDLE);
        assert_eq!(reports(&mut stage, 10)[0], sum(BUNDLE), "{version}");
        let counts = [Count::Reloads, Count::SelfRestarts, Count::RestartsDone, Count::StartedEvents];
        assert_eq!(counts.map(|count| stage.count(count)), [0, 1, 0, 2], "{version}");
    }
}

#[test]
fn during_a_reload_com_is_away_and_commands_for_active_response_are_lost() {
    let number = |word| RequestNumber::new(word).unwrap();
    let mut stage = begun("4.14");
    push(&mut stage, BUNDLE);
    stage.pass(Duration::from_secs(3));
    stage.tell(&ToAgent::restart(number("a1")));
    stage.tell(&ToAgent::EXECD_RESTART);
    assert!(stage.said().contains(&"#!-req a1 err Connection refused".to_owned()));
    assert_eq!(stage.count(Count::ResponsesLost), 1);
    stage.pass(Duration::from_secs(3));
    // The restart is accepted, but waits for the end of the reload.
    stage.tell(&ToAgent::restart(number("a2")));
    stage.pass(Duration::from_millis(3_900));
    assert_eq!((stage.count(Count::Shutdowns), stage.count(Count::RestartsReceived)), (0, 2));
    stage.pass(Duration::from_secs(10));
    assert_eq!((stage.count(Count::Shutdowns), stage.count(Count::RestartsDone)), (1, 1));
    // `ar.conf` was part of the group files.
    stage.pass(Duration::from_secs(6));
    stage.tell(&ToAgent::EXECD_RESTART);
    stage.pass(Duration::from_secs(10));
    assert_eq!(stage.count(Count::RestartsByExecd), 1);
}

#[test]
fn files_that_are_not_what_was_announced_are_refused_silently() {
    let mut stage = begun("4.14");
    push(&mut stage, BUNDLE);
    reports(&mut stage, 20);
    stage.tell(&ToAgent::FileOpen { md5: &sum("other"), name: "merged.mg" });
    stage.tell(&ToAgent::Content(BUNDLE.as_bytes()));
    stage.tell(&ToAgent::FileClose);
    assert!(stage.said().is_empty());
    assert_eq!(reports(&mut stage, 40), [sum(BUNDLE), "x".to_owned()]);
    assert_eq!((stage.count(Count::PushesRefused), stage.count(Count::Reloads)), (1, 1));
}

#[test]
fn acks_and_requests_may_come_between_the_pieces_and_unknown_control_may_not() {
    for (between, taken) in [
        (ToAgent::Ack, 1),
        (ToAgent::state_query(RequestNumber::new("q1").unwrap()), 1),
        (ToAgent::Other(b"#!-syscheck x"), 1),
        (ToAgent::Other(b"#!-unheard of"), 0),
    ] {
        let mut stage = begun("4.14");
        stage.tell(&ToAgent::FileOpen { md5: &sum(BUNDLE), name: "merged.mg" });
        stage.tell(&ToAgent::Content(&BUNDLE.as_bytes()[..20]));
        stage.tell(&between);
        stage.tell(&ToAgent::Content(&BUNDLE.as_bytes()[20..]));
        stage.tell(&ToAgent::FileClose);
        assert_eq!(
            (stage.count(Count::PushesTaken), stage.count(Count::PushesRefused)),
            (taken, 1 - taken),
            "{between:?}"
        );
    }
}

#[test]
fn files_without_a_configuration_are_stored_and_reported_as_invalid() {
    let mut stage = begun("4.14");
    push(&mut stage, "#web\n!5 a.txt\nhello");
    assert!(stage.said().iter().any(|text| text.starts_with("1:wazuh-agent:wazuh: Invalid remote configuration")));
    assert_eq!((stage.count(Count::PushesTaken), stage.count(Count::Reloads)), (1, 0));
}

#[test]
fn an_agent_that_can_not_store_files_goes_on_reporting_none() {
    let quirks = InjectedFaults { rejects_files: true, ..InjectedFaults::default() };
    let mut stage = Stage::with_quirks(config("4.14", 1), quirks);
    stage.pass(Duration::from_secs(25));
    stage.timed();
    push(&mut stage, BUNDLE);
    assert_eq!(reports(&mut stage, 40), ["x", "x"]);
}
