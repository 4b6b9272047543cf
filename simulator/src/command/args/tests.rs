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
    for habit in FaultProfile::ALL {
        assert!(help.contains(habit.name()), "{} in {help}", habit.name());
    }
}

#[test]
fn every_example_of_the_help_can_be_typed() {
    let examples = WHAT_YOU_SEE.replace("\\\n", " ");
    let lines: Vec<&str> = examples.lines().filter_map(|line| line.trim().strip_prefix("muster ")).collect();
    assert_eq!(lines.len(), 5);
    for line in lines {
        let words = line.split_whitespace().collect::<Vec<_>>().join(" ");
        parse(&words).check().unwrap();
    }
}

#[test]
fn without_nodes_the_cluster_of_muster_dev_is_meant() {
    let args = parse("simulate");
    assert_eq!(args.casting(0).base.servers, DEV_NODES);
    assert_eq!(args.enrollment_servers(), DEV_ENROLLMENT);
    assert_eq!(args.casting(0).base.https.unwrap().servers(), DEV_HTTPS);
    assert!(parse("simulate --nodes a:1").casting(0).enroller.is_none());
}

#[test]
fn the_command_line_becomes_a_pace() {
    let casting = parse("simulate --nodes a:1,b:2 --enroll a:3 --agents 7 --restart-gap 250ms --notify 1s").casting(0);
    assert_eq!((casting.base.servers.len(), casting.notify), (2, Some(Duration::from_secs(1))));
    let expected =
        AgentTimings { gap: Duration::from_millis(250), settle: Duration::from_millis(250), ..AgentTimings::real() };
    assert_eq!(casting.base.pace, expected);
    assert!(casting.base.enroller.is_some());
    assert!(parse("simulate --no-renewal").casting(0).base.enroller.is_none());
}

#[test]
fn tuned_agents_retry_once_after_a_second() {
    let pace = parse("simulate --tuned").casting(0).base.pace;
    assert_eq!((pace.attempts, pace.retry, pace.notify), (1, Duration::from_secs(1), Duration::from_secs(5)));
}

#[test]
fn agents_of_version_5_need_only_their_own_port_and_a_token_names_it() {
    let casting = parse("simulate --nodes a:1 --https a:2,b:2 --agent-version 5.0").casting(0);
    assert_eq!((casting.base.https.unwrap().servers().len(), casting.enroller.is_some()), (2, true));
    let token = EnrollmentToken {
        address: "muster.example".to_owned(),
        authority: Authority::Certificate("PEM".to_owned()),
        credential: None,
    };
    let args = parse(&format!("simulate --nodes a:1 --agent-version 5.0 --enrollment-token {token}"));
    assert_eq!(args.casting(0).base.https.unwrap().servers(), ["muster.example:1517"]);
    args.check().unwrap();
    let error = parse("simulate --nodes a:1 --agent-version 4.14,5.0").check().unwrap_err().to_string();
    assert!(error.contains("--https"), "{error}");
}

#[test]
fn versions_transports_and_ciphers_are_lists() {
    let casting = parse("simulate --agent-version mix,4.9.2 --transport tcp,udp --cipher blowfish").casting(0);
    assert_eq!((casting.releases.len(), casting.transports.len()), (6, 2));
    assert_eq!(casting.methods, [Cipher::Blowfish]);
    for bad in ["--agent-version four", "--transport tls", "--cipher rot13", "--behave sings=1"] {
        assert!(command().try_get_matches_from(format!("simulate {bad}").split(' ')).is_err(), "{bad}");
    }
}

#[test]
fn what_can_not_be_meant_is_refused() {
    for (bad, says) in [
        ("--agents 0", "--agents"),
        ("--events -1", "--events"),
        ("--behave flaps=60,clones=50", "110 %"),
        ("--every 0s", "--every"),
        ("--event-bytes 70000", "--event-bytes"),
    ] {
        let (name, value) = bad.split_once(' ').unwrap();
        let error = parse(&format!("simulate {name}={value}")).check().unwrap_err().to_string();
        assert!(error.contains(says), "{bad}: {error}");
    }
}
