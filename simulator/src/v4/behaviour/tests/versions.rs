//! Tests of the differences between versions, in the order of the table in `docs/internals/agent-protocol.md`, section 0.1.

use std::time::Duration;

use muster_wazuh::v4::{Keepalive, RequestNumber, ToAgent};

use super::virtual_servers::{Deed, Stage, config};
use crate::{AgentConfig, Count, Release};

const VERSIONS: [&str; 5] = ["3.13", "4.1", "4.3", "4.12", "4.14"];

fn begun(version: &str) -> Stage {
    Stage::new(config(version, 1))
}

fn number(word: &str) -> RequestNumber<'_> {
    RequestNumber::new(word).unwrap()
}

#[test]
fn the_first_words_of_a_process_are_those_of_its_version() {
    let old = "1:ossec:ossec: Agent started: 'web-01->any'.";
    let new = "1:wazuh-agent:ossec: Agent started: 'web-01->any'.";
    let told = VERSIONS.map(|version| begun(version).said());
    let firsts = told.each_ref().map(|said| (said[0].as_str(), said[1].as_str()));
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
fn the_first_keepalive_comes_at_once_before_4_14_7_and_one_period_later_since() {
    for version in VERSIONS {
        let mut stage = begun(version);
        stage.pass(Duration::from_secs(25));
        let keepalives: Vec<Duration> = stage
            .timed()
            .into_iter()
            .filter(|(_, deed)| matches!(deed, Deed::Said(text) if text.starts_with(b"#!-Linux")))
            .map(|(time, _)| time)
            .collect();
        let expected: &[u64] = if version == "4.14" { &[20] } else { &[0, 20] };
        assert_eq!(keepalives, expected.iter().map(|time| Duration::from_secs(*time)).collect::<Vec<_>>(), "{version}");
    }
}

#[test]
fn a_keepalive_tells_the_version_and_the_oldest_put_noise_behind_it() {
    for release in Release::LANDMARKS {
        let mut stage = Stage::new(AgentConfig { release, ..config("4.14", 1) });
        stage.pass(Duration::from_secs(25));
        let said = stage.said();
        let body = said.iter().find_map(|text| text.strip_prefix("#!-Linux")).unwrap();
        let keepalive = Keepalive::parse(body.as_bytes()).unwrap();
        assert_eq!(keepalive.version, Some(format!("Wazuh {}", release.version())));
        assert_eq!(keepalive.merged_sum.as_deref(), Some("x"));
        assert_eq!(body.ends_with('\n'), release.version().major > 3);
    }
}

#[test]
fn agents_before_4_2_end_without_a_word() {
    for version in VERSIONS {
        let mut stage = begun(version);
        stage.pass(Duration::from_secs(6));
        stage.tell(&ToAgent::restart(number("a1")));
        stage.pass(Duration::from_secs(6));
        let said = stage.said();
        let says_so = said.iter().any(|text| text == "#!-agent shutdown ");
        assert_eq!(says_so, !matches!(version, "3.13" | "4.1"), "{version}: {said:?}");
        assert!(said.iter().any(|text| text == "#!-req a1 ok "), "{version}: {said:?}");
        assert_eq!((stage.count(Count::RestartsDone), stage.count(Count::StartedEvents)), (1, 2), "{version}");
    }
}

#[test]
fn agents_before_4_3_do_not_know_the_order_to_reconnect() {
    for version in VERSIONS {
        let mut stage = begun(version);
        stage.pass(Duration::from_secs(30));
        stage.timed();
        stage.tell(&ToAgent::ForceReconnect);
        let reconnects = !matches!(version, "3.13" | "4.1");
        assert_eq!(stage.connects().len(), usize::from(reconnects), "{version}");
        assert_eq!(stage.count(Count::Unknown), u64::from(!reconnects), "{version}");
        assert_eq!(stage.count(Count::StartedEvents), 1, "{version}");
    }
}

#[test]
fn commands_are_text_before_4_2_and_json_since_and_each_form_needs_ar_conf() {
    for version in VERSIONS {
        for has_ar_conf in [true, false] {
            let mut stage = Stage::new(AgentConfig { has_ar_conf, ..config(version, 1) });
            stage.pass(Duration::from_secs(6));
            stage.tell(&ToAgent::EXECD_RESTART);
            stage.tell(&ToAgent::EXECD_RESTART_OLD);
            stage.pass(Duration::from_secs(30));
            let is_text = matches!(version, "3.13" | "4.1");
            let forms = (stage.count(Count::RestartsByText), stage.count(Count::RestartsByExecd));
            let expected = (u64::from(is_text && has_ar_conf), u64::from(!is_text && has_ar_conf));
            assert_eq!(forms, expected, "{version} {has_ar_conf}");
            assert_eq!(stage.count(Count::RestartsDone), u64::from(has_ar_conf), "{version} {has_ar_conf}");
        }
    }
}
