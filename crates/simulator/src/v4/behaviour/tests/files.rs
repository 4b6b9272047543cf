//! Tests of group files (`docs/internals/agent-protocol.md`, section 4.8).

use std::time::Duration;

use md5::{Digest, Md5};
use muster_wazuh::v4::{Keepalive, RequestNumber, ToAgent};

use super::virtual_servers::{AgentAction, Harness, config};
use crate::{Count, InjectedFaults, REJECT_MARK};

const BUNDLE: &str =
    "#web\n!31 ar.conf\nrestart-wazuh0 - restart-wazuh\n!30 agent.conf\n<agent_config></agent_config>\n";

fn begun(version: &str) -> Harness {
    let mut harness = Harness::new(config(version, 1));
    harness.pass(Duration::from_secs(25));
    harness.timed();
    harness
}

fn checksum(bundle: &str) -> String {
    hex::encode(Md5::digest(bundle))
}

fn push(harness: &mut Harness, bundle: &str) {
    harness.deliver(&ToAgent::FileOpen { md5: &checksum(bundle), name: "merged.mg" });
    for piece in bundle.as_bytes().chunks(20) {
        harness.deliver(&ToAgent::Content(piece));
    }
    harness.deliver(&ToAgent::FileClose);
}

/// Returns the checksums in the keepalives of the next seconds.
fn reports(harness: &mut Harness, seconds: u64) -> Vec<String> {
    harness.pass(Duration::from_secs(seconds));
    let checksum = |(_, action)| match action {
        AgentAction::Sent(text) => Keepalive::parse(text.strip_prefix(b"#!-Linux")?).ok()?.merged_sum,
        _ => None,
    };
    harness.timed().into_iter().filter_map(checksum).collect()
}

#[test]
fn new_files_reload_a_4_14_agent_without_a_reconnect() {
    let mut harness = begun("4.14");
    push(&mut harness, BUNDLE);
    assert_eq!(reports(&mut harness, 20), [checksum(BUNDLE)]);
    let counts =
        [Count::PushesTaken, Count::Reloads, Count::SelfRestarts, Count::Connects].map(|count| harness.count(count));
    assert_eq!(counts, [1, 1, 0, 1]);
}

#[test]
fn new_files_restart_an_agent_before_4_14() {
    for version in ["3.13", "4.1", "4.3", "4.12"] {
        let mut harness = begun(version);
        push(&mut harness, BUNDLE);
        assert_eq!(reports(&mut harness, 10)[0], checksum(BUNDLE), "{version}");
        let counts = [Count::Reloads, Count::SelfRestarts, Count::RestartsDone, Count::StartedEvents];
        assert_eq!(counts.map(|count| harness.count(count)), [0, 1, 0, 2], "{version}");
    }
}

#[test]
fn reload_refuses_com_requests_and_loses_active_responses() {
    let number = |word| RequestNumber::new(word).unwrap();
    let mut harness = begun("4.14");
    push(&mut harness, BUNDLE);
    harness.pass(Duration::from_secs(3));
    harness.deliver(&ToAgent::restart(number("a1")));
    harness.deliver(&ToAgent::EXECD_RESTART);
    assert!(harness.sent_texts().contains(&"#!-req a1 err Connection refused".to_owned()));
    assert_eq!(harness.count(Count::ResponsesLost), 1);
    harness.pass(Duration::from_secs(3));
    // The restart is accepted, but waits for the end of the reload.
    harness.deliver(&ToAgent::restart(number("a2")));
    harness.pass(Duration::from_millis(3_900));
    assert_eq!((harness.count(Count::Shutdowns), harness.count(Count::RestartsReceived)), (0, 2));
    harness.pass(Duration::from_secs(10));
    assert_eq!((harness.count(Count::Shutdowns), harness.count(Count::RestartsDone)), (1, 1));
    // `ar.conf` was part of the group files.
    harness.pass(Duration::from_secs(6));
    harness.deliver(&ToAgent::EXECD_RESTART);
    harness.pass(Duration::from_secs(10));
    assert_eq!(harness.count(Count::RestartsByExecd), 1);
}

#[test]
fn files_with_a_wrong_checksum_are_refused_silently() {
    let mut harness = begun("4.14");
    push(&mut harness, BUNDLE);
    reports(&mut harness, 20);
    harness.deliver(&ToAgent::FileOpen { md5: &checksum("other"), name: "merged.mg" });
    harness.deliver(&ToAgent::Content(BUNDLE.as_bytes()));
    harness.deliver(&ToAgent::FileClose);
    assert!(harness.sent_texts().is_empty());
    assert_eq!(reports(&mut harness, 40), [checksum(BUNDLE), "x".to_owned()]);
    assert_eq!((harness.count(Count::PushesRefused), harness.count(Count::Reloads)), (1, 1));
}

#[test]
fn push_survives_acks_and_requests_but_no_unknown_message() {
    for (between, taken) in [
        (ToAgent::Ack, 1),
        (ToAgent::state_query(RequestNumber::new("q1").unwrap()), 1),
        (ToAgent::Other(b"#!-syscheck x"), 1),
        (ToAgent::Other(b"#!-unheard of"), 0),
    ] {
        let mut harness = begun("4.14");
        harness.deliver(&ToAgent::FileOpen { md5: &checksum(BUNDLE), name: "merged.mg" });
        harness.deliver(&ToAgent::Content(&BUNDLE.as_bytes()[..20]));
        harness.deliver(&between);
        harness.deliver(&ToAgent::Content(&BUNDLE.as_bytes()[20..]));
        harness.deliver(&ToAgent::FileClose);
        assert_eq!(
            (harness.count(Count::PushesTaken), harness.count(Count::PushesRefused)),
            (taken, 1 - taken),
            "{between:?}"
        );
    }
}

#[test]
fn files_without_a_configuration_are_stored_and_reported_as_invalid() {
    let mut harness = begun("4.14");
    push(&mut harness, "#web\n!5 a.txt\nhello");
    assert!(
        harness.sent_texts().iter().any(|text| text.starts_with("1:wazuh-agent:wazuh: Invalid remote configuration"))
    );
    assert_eq!((harness.count(Count::PushesTaken), harness.count(Count::Reloads)), (1, 0));
}

#[test]
fn rejected_files_are_reported_and_cause_no_reload_or_restart() {
    let conf = format!("<agent_config>{REJECT_MARK}</agent_config>");
    let bundle = format!("#web\n!{} agent.conf\n{conf}", conf.len());
    for version in ["4.12", "4.14"] {
        let mut harness = begun(version);
        push(&mut harness, &bundle);
        assert_eq!(harness.sent_texts(), ["1:wazuh-agent:wazuh: Invalid remote configuration: 'localfile'. "]);
        assert_eq!(reports(&mut harness, 20)[0], checksum(&bundle), "{version}");
        let counts = [Count::FilesRejected, Count::Reloads, Count::SelfRestarts].map(|count| harness.count(count));
        assert_eq!(counts, [1, 0, 0], "{version}");
    }
}

#[test]
fn agent_that_cannot_store_files_reports_no_checksum() {
    let faults = InjectedFaults { rejects_files: true, ..InjectedFaults::default() };
    let mut harness = Harness::with_faults(config("4.14", 1), faults);
    harness.pass(Duration::from_secs(25));
    harness.timed();
    push(&mut harness, BUNDLE);
    assert_eq!(reports(&mut harness, 40), ["x", "x"]);
}
