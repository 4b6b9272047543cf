//! Checks the proofs of restarts, reconnects, upgrades and staged versions against a model of an agent.
//!
//! Each search tries every order of events, but only with the faults that its test lists: each single fault, and a few pairs.
//! Leases do not expire, sessions do not resume, and a restart is never a rollout.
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
    self, Cancel, Garble, GiveUp, Ignore, Keepalive, LongWait, Lose, LoseCounter, Move, NodeDies, Reboot, Reissue,
    Reload, RestartByHand, Sleep, Unwritten,
};
use world::Scope;

/// Faults after which a restart can still be proved.
const RECOVERABLE: &[Fault] =
    &[Move, RestartByHand, Reboot, Sleep, Reload, Garble, Keepalive, NodeDies, Lose, Unwritten, Reissue];

/// Faults after which a restart may end without a proof.
const OTHERS: &[Fault] = &[Ignore, GiveUp, LongWait, Cancel];

const RESTART: Scope = Scope {
    level: FeatureLevel::NEWEST,
    kind: CommandKind::Restart,
    variant: Variant::Established,
    faults: (&[], 0),
    ticks: None,
};

/// Returns a scope in which all of these faults can happen, but no time passes.
fn at_once(kind: CommandKind, faults: &'static [Fault]) -> Scope {
    Scope { kind, faults: (faults, faults.len()), ticks: Some(0), ..RESTART }
}

#[track_caller]
fn check(scope: Scope) -> Explored {
    let explored = explore(scope).unwrap_or_else(|failure| panic!("{failure}"));
    println!("{} states: {scope:?}", explored.states);
    explored
}

#[test]
fn restart_runs_exactly_once_after_any_single_fault() {
    let explored = check(Scope { faults: (RECOVERABLE, 1), ..RESTART });
    let endings = ["confirmed NewProcess", "confirmed ShutdownThenStartup", "confirmed Started"];
    assert_eq!(Vec::from_iter(explored.endings), endings);
    assert_eq!(explored.most_attempts, 2);
    check(Scope { faults: (OTHERS, 1), ..RESTART });
}

#[test]
fn agent_with_a_hung_daemon_restarts_once() {
    let slow_stop = Scope { variant: Variant::StopsSlowly, faults: (&[Garble], 1), ..RESTART };
    assert_eq!(check(slow_stop).most_attempts, 1);
    for faults in [(&[][..], 0), slow_stop.faults] {
        let failure =
            explore(Scope { level: FeatureLevel::V0_7, faults, ..slow_stop }).expect_err("level 11 repeats it");
        assert!(failure.starts_with("one command restarts the agent twice"), "{failure}");
    }
}

#[test]
fn late_messages_confirm_no_restart() {
    check(at_once(CommandKind::Restart, &[RestartByHand, Reissue, Cancel]));
}

/// The rules of level 10 trust the order of arrival, so they show that the search finds such faults.
#[test]
fn search_finds_the_faults_of_the_legacy_rules() {
    let slow_line = Scope { ticks: Some(12), ..at_once(CommandKind::Restart, &[Keepalive, Keepalive]) };
    for (scope, violation) in [
        (slow_line, "one command restarts the agent twice"),
        (at_once(CommandKind::Restart, &[RestartByHand]), "confirmed, but the process is older"),
        (at_once(CommandKind::Restart, &[Reboot]), "confirmed, but the process is older"),
        (at_once(CommandKind::Reconnect, &[Move]), "confirmed, but the connection is older"),
        (at_once(CommandKind::Upgrade, &[Move, Reissue]), "confirmed, but the agent has not installed"),
    ] {
        let failure = explore(Scope { level: FeatureLevel::V0_6, ..scope }).expect_err(violation);
        assert!(failure.starts_with(violation), "{failure}");
    }
}

#[test]
#[ignore = "slow"]
fn restart_of_a_young_or_old_agent_keeps_the_promise() {
    for variant in [Variant::Young, Variant::Old] {
        let explored = check(Scope { variant, faults: (&[Move, Reboot, Ignore, Lose], 1), ..RESTART });
        assert!(explored.endings.contains("confirmed Started") && explored.most_attempts == 2, "{explored:?}");
    }
}

#[test]
#[ignore = "slow"]
fn restart_keeps_the_promise_after_a_move_and_another_fault() {
    check(at_once(CommandKind::Restart, &[Move, Reboot]));
    check(at_once(CommandKind::Restart, &[Move, Reissue]));
    check(Scope { faults: (&[Move, Reload], 2), ..RESTART });
    check(Scope { variant: Variant::Young, faults: (&[Move, LoseCounter], 2), ..RESTART });
}

#[test]
#[ignore = "slow"]
fn late_messages_confirm_no_reconnect_or_upgrade() {
    let reconnects = check(at_once(CommandKind::Reconnect, &[Move, Reissue, GiveUp]));
    assert!(reconnects.endings.contains("confirmed Reconnected"), "{reconnects:?}");
    let upgrades = check(at_once(CommandKind::Upgrade, &[Move, Reissue]));
    assert!(upgrades.endings.contains("confirmed Upgraded"), "{upgrades:?}");
}

#[test]
#[ignore = "slow"]
fn canary_is_confirmed_only_after_its_soak_time() {
    let staged =
        |variant| check(Scope { kind: CommandKind::Configuration, variant, faults: (&[Reboot], 1), ..RESTART });
    assert!(staged(Variant::Established).endings.contains("confirmed DaemonsAnswered"));
    assert!(staged(Variant::SkipsReload).endings.contains("confirmed Soaked"));
    staged(Variant::HarmedByFiles);
}
