//! Checks the proofs of restarts, reconnects, upgrades and staged versions against a model of an agent.
//!
//! Each search tries every order of events for one agent, two nodes and the real state machine, but only with the faults that its
//! test lists. For restarts, the tests cover:
//!
//! - each [`Fault`] alone, while any time can pass;
//! - the combinations of faults that each rule of the counting proof guards against, while little or no time passes;
//! - a rollout, a young process, an agent before 4.2, an agent without markers and a slow stop, each with some single faults;
//! - in `make seeds`, each pair of a move or a dying node with any fault, while any time can pass.
//!
//! `nodes` imitates the gateway, because the search has to copy each state, and the real session manager holds channels. So the
//! gateway's own tests check which agents get markers, and how it counts messages that are duplicated or out of order.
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
    self, Cancel, Garble, GiveUp, Ignore, Keepalive, Lag, LeaseExpires, LongWait, Lose, LoseCounter, Move, NodeDies,
    Reboot, Reissue, Reload, RestartByHand, RewindCounter, Sleep, Unwritten,
};
use world::Scope;

/// Faults after which a restart can still be proved.
const RECOVERABLE: &[Fault] = &[
    Move,
    RestartByHand,
    Reboot,
    Sleep,
    Reload,
    Garble,
    Keepalive,
    NodeDies,
    LeaseExpires,
    Lag,
    Lose,
    Unwritten,
    Reissue,
];

/// Faults after which a restart may end without a proof.
const OTHERS: &[Fault] = &[Ignore, GiveUp, LongWait, Cancel, LoseCounter, RewindCounter];

const RESTART: Scope = Scope {
    level: FeatureLevel::NEWEST,
    kind: CommandKind::Restart,
    variant: Variant::Established,
    is_rollout: false,
    markers: Some(1),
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
    let slow_stop = Scope { variant: Variant::StopsSlowly, ..RESTART };
    assert_eq!(check(Scope { faults: (&[Garble], 1), ..slow_stop }).most_attempts, 1);
    check(Scope { faults: (&[Lose], 1), ..slow_stop });
    for faults in [(&[][..], 0), (&[Garble], 1)] {
        let failure =
            explore(Scope { level: FeatureLevel::V0_7, faults, ..slow_stop }).expect_err("level 11 repeats it");
        assert!(failure.starts_with("one command restarts the agent twice"), "{failure}");
    }
}

#[test]
fn lost_restart_is_repeated_without_a_clock() {
    for variant in [Variant::Established, Variant::AtWrap] {
        assert_eq!(check(Scope { variant, ..at_once(CommandKind::Restart, &[Move]) }).most_attempts, 2);
    }
}

/// Each scope restarts the agent twice if the rule in its comment is missing.
#[test]
#[ignore = "slow"]
fn message_numbers_fake_no_loss() {
    let restart = |variant, faults| Scope { variant, ..at_once(CommandKind::Restart, faults) };
    // The reply to the restart is one unseen number more than the markers, also across the wrap.
    check(restart(Variant::AtWrap, &[Move, Lose]));
    // The count is that of a later connection.
    check(Scope { ticks: Some(1), ..restart(Variant::Established, &[Lose]) });
    // Replies are not counted.
    check(restart(Variant::Established, &[Move, Lag, Lose]));
    // The process has begun before the probe.
    check(restart(Variant::Young, &[RewindCounter, Keepalive, Lose]));
    // No startup had a lower number than the probe's reply.
    check(restart(Variant::Young, &[LoseCounter, Keepalive, Move]));
    // An active response uses no number.
    check(Scope { ticks: Some(2), ..restart(Variant::Established, &[Reload, Reload, Move]) });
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
    // An old agent has a slow stop, which makes the search with a move long. `make seeds` has it with unlimited time.
    check(Scope { variant: Variant::Old, ticks: Some(2), ..at_once(CommandKind::Restart, &[Move]) });
    for (variant, faults) in
        [(Variant::Young, &[Move, Reboot, Ignore, Lose][..]), (Variant::Old, &[Reboot, Ignore, Lose])]
    {
        let explored = check(Scope { variant, faults: (faults, 1), ..RESTART });
        assert!(explored.endings.contains("confirmed Started") && explored.most_attempts == 2, "{explored:?}");
    }
}

#[test]
#[ignore = "slow"]
fn rollout_and_agent_without_markers_keep_the_promise() {
    check(Scope { is_rollout: true, faults: (&[RestartByHand, NodeDies, LeaseExpires, Cancel], 1), ..RESTART });
    assert_eq!(check(Scope { markers: None, faults: (&[Move, Lose], 1), ..RESTART }).most_attempts, 2);
}

#[test]
#[ignore = "slow"]
fn restart_keeps_the_promise_after_a_move_and_another_fault() {
    for faults in [&[Move, Reboot], &[Move, Reissue], &[Move, NodeDies]] {
        check(at_once(CommandKind::Restart, faults));
    }
}

/// The searches without time come first, because they find most faults in a fraction of the time.
#[test]
#[ignore = "takes long: run `make seeds`"]
fn restart_keeps_the_promise_with_each_pair_of_faults() {
    for ticks in [Some(0), None] {
        for first in [NodeDies, Move] {
            for second in RECOVERABLE.iter().chain(OTHERS).filter(|second| (first, **second) != (Move, NodeDies)) {
                check(Scope { faults: (vec![first, *second].leak(), 2), ticks, ..RESTART });
            }
        }
    }
    check(Scope { variant: Variant::Old, faults: (&[Move], 1), ..RESTART });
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
