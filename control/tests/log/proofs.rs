//! Checks the proofs of restarts, reconnects, upgrades and staged versions in every order of events.
//!
//! In every state of a search, no delivery is confirmed falsely, no command restarts the agent twice, and each delivery ends
//! even if no message arrives any more. A failure prints the shortest history that leads to it.

mod agent;
mod nodes;
mod search;
mod world;

use muster_control::{CommandKind, FeatureLevel};

use agent::Variant;
use search::{Explored, explore};
use world::Fault::{
    self, Garble, GiveUp, Ignore, Keepalive, LongWait, Lose, LoseCounter, Move, NodeDies, Reboot, Reissue, Reload,
    RestartByHand, Sleep, Unwritten,
};
use world::Scope;

/// Faults after which a restart can still be proved.
const RECOVERABLE: &[Fault] =
    &[Move, RestartByHand, Reboot, Sleep, Reload, Ignore, Garble, Keepalive, NodeDies, Lose, Unwritten, Reissue];

const ALL: &[Fault] = &[
    Move,
    RestartByHand,
    Reboot,
    Sleep,
    Reload,
    Ignore,
    Garble,
    Keepalive,
    NodeDies,
    Lose,
    Unwritten,
    Reissue,
    GiveUp,
    LongWait,
];

const RESTART: Scope = Scope {
    level: FeatureLevel::NEWEST,
    kind: CommandKind::Restart,
    variant: Variant::Established,
    faults: (ALL, 1),
    ticks: None,
};

#[track_caller]
fn check(scope: Scope) -> Explored {
    let began = std::time::Instant::now();
    let explored = explore(scope).unwrap_or_else(|failure| panic!("{failure}"));
    println!("{} states in {:?}: {scope:?}", explored.states, began.elapsed());
    explored
}

#[track_caller]
fn assert_violates(scope: Scope, violation: &str) {
    let failure = explore(scope).expect_err("the search must find the fault");
    println!("{failure}");
    assert!(failure.starts_with(violation), "{failure}");
}

#[test]
fn restart_runs_exactly_once_after_any_single_fault() {
    let explored = check(Scope { faults: (RECOVERABLE, 1), ..RESTART });
    let endings = ["confirmed NewProcess", "confirmed ShutdownThenStartup", "confirmed Started"];
    assert_eq!(Vec::from_iter(explored.endings), endings);
    assert_eq!(explored.most_attempts, 2);
}

#[test]
fn restart_of_a_young_or_old_agent_keeps_the_promise() {
    for variant in [Variant::Young, Variant::Old] {
        let explored =
            check(Scope { variant, faults: (&[Move, Reboot, Ignore, Lose, GiveUp, LongWait], 1), ..RESTART });
        assert!(explored.endings.contains("confirmed Started") && explored.most_attempts == 2, "{explored:?}");
    }
}

#[test]
fn late_messages_confirm_no_restart() {
    check(Scope { faults: (&[RestartByHand, Reissue], 2), ticks: Some(0), ..RESTART });
}

#[test]
fn late_messages_confirm_no_reconnect_or_upgrade() {
    let explored = check(Scope {
        kind: CommandKind::Reconnect,
        faults: (&[Move, Reboot, Reissue, GiveUp], 2),
        ticks: Some(0),
        ..RESTART
    });
    assert!(explored.endings.contains("confirmed Reconnected"), "{explored:?}");
    let explored =
        check(Scope { kind: CommandKind::Upgrade, faults: (&[Move, Reissue], 2), ticks: Some(0), ..RESTART });
    assert!(explored.endings.contains("confirmed Upgraded"), "{explored:?}");
}

#[test]
fn canary_is_confirmed_only_after_its_soak_time() {
    let staged = |variant| {
        check(Scope {
            kind: CommandKind::Configuration,
            variant,
            faults: (&[Move, Reboot], 1),
            ticks: Some(3),
            ..RESTART
        })
    };
    assert!(staged(Variant::Established).endings.contains("confirmed DaemonsAnswered"));
    assert!(staged(Variant::SkipsReload).endings.contains("confirmed Soaked"));
    staged(Variant::HarmedByFiles);
}

/// The rules of level 10 trust the order of arrival, so they show that the search finds such faults.
#[test]
fn search_finds_the_faults_of_the_legacy_rules() {
    let legacy = |kind, faults, ticks| Scope { level: FeatureLevel::V0_6, kind, faults, ticks: Some(ticks), ..RESTART };
    let twice = legacy(CommandKind::Restart, (&[Keepalive], 2), 12);
    assert_violates(twice, "one command restarts the agent twice");
    for fault in [&[RestartByHand], &[Reboot]] {
        assert_violates(legacy(CommandKind::Restart, (fault, 1), 0), "confirmed, but the process is older");
    }
    assert_violates(legacy(CommandKind::Reconnect, (&[Move], 1), 0), "confirmed, but the connection is older");
    assert_violates(
        legacy(CommandKind::Upgrade, (&[Move, Reissue], 2), 0),
        "confirmed, but the agent has not installed",
    );
}

#[test]
#[ignore = "slow"]
fn lost_counter_causes_no_second_restart() {
    check(Scope { variant: Variant::Young, faults: (&[LoseCounter, Keepalive], 2), ..RESTART });
}

#[test]
#[ignore = "release check"]
fn restart_keeps_the_promise_after_any_two_faults() {
    check(Scope { faults: (ALL, 2), ..RESTART });
}

#[test]
#[ignore = "tmp"]
fn tmp_scope() {
    let v: Vec<String> = std::env::var("SCOPE").unwrap().split(' ').map(str::to_owned).collect();
    let kind = CommandKind::ALL.into_iter().find(|k| k.as_str() == v[0]).unwrap();
    let variant = [Variant::Established, Variant::Young, Variant::Old, Variant::HarmedByFiles, Variant::SkipsReload]
        [v[1].parse::<usize>().unwrap()];
    let faults: Vec<Fault> = ALL
        .iter()
        .copied()
        .chain([LoseCounter])
        .filter(|f| v[2] == "all" && *f != LoseCounter || v[2].split(',').any(|n| n == format!("{f:?}")))
        .collect();
    println!(
        "{:?}",
        check(Scope {
            level: FeatureLevel::NEWEST,
            kind,
            variant,
            faults: (faults.leak(), v[3].parse().unwrap()),
            ticks: v[4].parse().ok()
        })
    );
}
