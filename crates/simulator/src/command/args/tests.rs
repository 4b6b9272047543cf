//! Tests of the command line.

use clap::{Command, FromArgMatches};
use muster_wazuh::v5::Authority;

use super::*;
use crate::command::help::WHAT_YOU_SEE;
use crate::fleet::fault_profile::FaultProfile;

fn command() -> Command {
    SimulateArgs::augment_args(Command::new("simulate"))
}

fn parse(line: &str) -> SimulateArgs {
    let matches = command().try_get_matches_from(line.split(' ')).unwrap();
    SimulateArgs::from_arg_matches(&matches).unwrap()
}

#[test]
fn the_help_explains_and_shows_examples() {
    let help = command().render_long_help().to_string();
    for piece in ["as a real agent of its version does", "Examples:", "--move-rate 50", "until Ctrl-C"] {
        assert!(help.contains(piece), "{piece} in {help}");
    }
    for profile in FaultProfile::ALL {
        assert!(help.contains(profile.name()), "{} in {help}", profile.name());
    }
}

#[test]
fn every_example_of_the_help_parses() {
    let examples = WHAT_YOU_SEE.replace("\\\n", " ");
    let lines: Vec<&str> = examples.lines().filter_map(|line| line.trim().strip_prefix("muster ")).collect();
    assert_eq!(lines.len(), 5);
    for line in lines {
        let words = line.split_whitespace().collect::<Vec<_>>().join(" ");
        parse(&words).check().unwrap();
    }
}

#[test]
fn default_nodes_are_those_of_muster_dev() {
    let args = parse("simulate");
    assert_eq!(args.spec(0).base.servers, DEV_NODES);
    assert_eq!(args.enrollment_servers(), DEV_ENROLLMENT);
    assert_eq!(args.spec(0).base.https.unwrap().servers(), DEV_HTTPS);
    assert!(parse("simulate --nodes a:1").spec(0).enroller.is_none());
}

#[test]
fn options_set_the_agent_timings() {
    let spec = parse("simulate --nodes a:1,b:2 --enroll a:3 --agents 7 --restart-gap 250ms --notify 1s").spec(0);
    assert_eq!((spec.base.servers.len(), spec.notify), (2, Some(Duration::from_secs(1))));
    let expected =
        AgentTimings { gap: Duration::from_millis(250), settle: Duration::from_millis(250), ..AgentTimings::real() };
    assert_eq!(spec.base.timings, expected);
    assert!(spec.base.enroller.is_some());
    assert!(parse("simulate --no-renewal").spec(0).base.enroller.is_none());
}

#[test]
fn tuned_agents_retry_once_after_a_second() {
    let timings = parse("simulate --tuned").spec(0).base.timings;
    assert_eq!((timings.attempts, timings.retry, timings.notify), (1, Duration::from_secs(1), Duration::from_secs(5)));
}

#[test]
fn v5_agents_need_only_their_port_or_a_token() {
    let spec = parse("simulate --nodes a:1 --https a:2,b:2 --agent-version 5.0").spec(0);
    assert_eq!((spec.base.https.unwrap().servers().len(), spec.enroller.is_some()), (2, true));
    let token = EnrollmentToken {
        address: "muster.example".to_owned(),
        authority: Authority::Certificate("PEM".to_owned()),
        credential: None,
    };
    let args = parse(&format!("simulate --nodes a:1 --agent-version 5.0 --enrollment-token {token}"));
    assert_eq!(args.spec(0).base.https.unwrap().servers(), ["muster.example:1517"]);
    args.check().unwrap();
    let error = parse("simulate --nodes a:1 --agent-version 4.14,5.0").check().unwrap_err().to_string();
    assert!(error.contains("--https"), "{error}");
}

#[test]
fn versions_transports_and_ciphers_are_lists() {
    let spec = parse("simulate --agent-version mix,4.9.2 --transport tcp,udp --cipher blowfish").spec(0);
    assert_eq!((spec.releases.len(), spec.transports.len()), (6, 2));
    assert_eq!(spec.methods, [Cipher::Blowfish]);
    for bad in ["--agent-version four", "--transport tls", "--cipher rot13", "--behave sings=1"] {
        assert!(command().try_get_matches_from(format!("simulate {bad}").split(' ')).is_err(), "{bad}");
    }
}

#[test]
fn invalid_options_are_refused() {
    for (bad, expected) in [
        ("--agents 0", "--agents"),
        ("--events -1", "--events"),
        ("--behave flaps=60,clones=50", "110 %"),
        ("--every 0s", "--every"),
        ("--event-bytes 70000", "--event-bytes"),
    ] {
        let (name, value) = bad.split_once(' ').unwrap();
        let error = parse(&format!("simulate {name}={value}")).check().unwrap_err().to_string();
        assert!(error.contains(expected), "{bad}: {error}");
    }
}
