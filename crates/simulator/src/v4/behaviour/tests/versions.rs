//! Tests of the differences between versions, in the order of the table in `docs/internals/agent-protocol.md`, section 0.1.

use std::time::Duration;

use muster_wazuh::v4::{Keepalive, RequestNumber, ToAgent};

use super::virtual_servers::{AgentAction, Harness, config};
use crate::{AgentConfig, Count, Release};

const VERSIONS: [&str; 5] = ["3.13", "4.1", "4.3", "4.12", "4.14"];

fn begun(version: &str) -> Harness {
    Harness::new(config(version, 1))
}

fn number(word: &str) -> RequestNumber<'_> {
    RequestNumber::new(word).unwrap()
}

#[test]
fn first_messages_depend_on_the_version() {
    let old = "1:ossec:ossec: Agent started: 'web-01->any'.";
    let new = "1:wazuh-agent:ossec: Agent started: 'web-01->any'.";
    let reported = VERSIONS.map(|version| begun(version).sent_texts());
    let firsts = reported.each_ref().map(|sent_texts| (sent_texts[0].as_str(), sent_texts[1].as_str()));
    assert_eq!(
        firsts,
        [
            ("#!-agent startup ", old),
            ("#!-agent startup ", old),
            ("#!-agent startup ", old),
            (r#"#!-agent startup {"version":"v4.12.0"}"#, new),
            (r#"#!-agent startup {"version":"v4.14.7"}"#, new),
        ]
    );
}

#[test]
fn first_keepalive_is_delayed_since_4_14_7() {
    for version in VERSIONS {
        let mut harness = begun(version);
        harness.pass(Duration::from_secs(25));
        let keepalives: Vec<Duration> = harness
            .timed()
            .into_iter()
            .filter(|(_, action)| matches!(action, AgentAction::Sent(text) if text.starts_with(b"#!-Linux")))
            .map(|(time, _)| time)
            .collect();
        let expected: &[u64] = if version == "4.14" { &[20] } else { &[0, 20] };
        assert_eq!(keepalives, expected.iter().map(|time| Duration::from_secs(*time)).collect::<Vec<_>>(), "{version}");
    }
}

#[test]
fn keepalive_has_the_version_and_in_old_releases_padding() {
    for release in Release::REFERENCE_VERSIONS {
        let mut harness = Harness::new(AgentConfig { release, ..config("4.14", 1) });
        harness.pass(Duration::from_secs(25));
        let sent_texts = harness.sent_texts();
        let body = sent_texts.iter().find_map(|text| text.strip_prefix("#!-Linux")).unwrap();
        let keepalive = Keepalive::parse(body.as_bytes()).unwrap();
        assert_eq!(keepalive.version, Some(format!("Wazuh {}", release.version())));
        assert_eq!(keepalive.merged_sum.as_deref(), Some("x"));
        assert_eq!(body.ends_with('\n'), release.version().major > 3);
    }
}

#[test]
fn agents_before_4_2_send_no_shutdown() {
    for version in VERSIONS {
        let mut harness = begun(version);
        harness.pass(Duration::from_secs(6));
        harness.deliver(&ToAgent::restart(number("a1")));
        harness.pass(Duration::from_secs(6));
        let sent_texts = harness.sent_texts();
        let sent_shutdown = sent_texts.iter().any(|text| text == "#!-agent shutdown ");
        assert_eq!(sent_shutdown, !matches!(version, "3.13" | "4.1"), "{version}: {sent_texts:?}");
        assert!(sent_texts.iter().any(|text| text == "#!-req a1 ok "), "{version}: {sent_texts:?}");
        assert_eq!((harness.count(Count::RestartsDone), harness.count(Count::StartedEvents)), (1, 2), "{version}");
    }
}

#[test]
fn agents_before_4_3_ignore_the_reconnect_command() {
    for version in VERSIONS {
        let mut harness = begun(version);
        harness.pass(Duration::from_secs(30));
        harness.timed();
        harness.deliver(&ToAgent::ForceReconnect);
        let reconnects = !matches!(version, "3.13" | "4.1");
        assert_eq!(harness.connects().len(), usize::from(reconnects), "{version}");
        assert_eq!(harness.count(Count::Unknown), u64::from(!reconnects), "{version}");
        assert_eq!(harness.count(Count::StartedEvents), 1, "{version}");
    }
}

#[test]
fn execd_commands_are_json_since_4_2_and_need_ar_conf() {
    for version in VERSIONS {
        for has_ar_conf in [true, false] {
            let mut harness = Harness::new(AgentConfig { has_ar_conf, ..config(version, 1) });
            harness.pass(Duration::from_secs(6));
            harness.deliver(&ToAgent::EXECD_RESTART);
            harness.deliver(&ToAgent::EXECD_RESTART_OLD);
            harness.pass(Duration::from_secs(30));
            let is_text = matches!(version, "3.13" | "4.1");
            let formats = (harness.count(Count::RestartsByText), harness.count(Count::RestartsByExecd));
            let expected = (u64::from(is_text && has_ar_conf), u64::from(!is_text && has_ar_conf));
            assert_eq!(formats, expected, "{version} {has_ar_conf}");
            assert_eq!(harness.count(Count::RestartsDone), u64::from(has_ar_conf), "{version} {has_ar_conf}");
        }
    }
}
