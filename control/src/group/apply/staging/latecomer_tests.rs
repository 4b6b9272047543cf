//! Staged versions in groups whose members are mostly absent.

use proptest::prelude::*;

use super::testing::{PLAN, bytes, edit, fleet, fleet_at, put, restore, web};
use super::*;
use crate::base::VersionNumber;
use crate::command::{FailureThreshold, ROLLOUTS_OF_ONE};
use crate::group_version::{AwaitedMembers, ChangeGroupFiles};
use crate::log::Change;
use crate::testing::Script;

/// The default limits, with short times.
const WIDE: StagingPlan = StagingPlan { soak: PLAN.soak, finish_within: PLAN.finish_within, ..StagingPlan::DEFAULT };

/// Returns a version that the only connected one of 20 members has confirmed.
fn at_night(level: FeatureLevel) -> (Script, [AgentId; 20], CommandId) {
    let (mut script, agents) = fleet_at(level);
    agents[1..].iter().for_each(|agent| script.shut_down(*agent));
    let command = script.stage_conf("web", WIDE);
    script.soak(&agents[..1]);
    (script, agents, command)
}

fn reached(script: &Script, agents: &[AgentId]) -> Vec<AgentId> {
    agents.iter().copied().filter(|agent| script.gets_new_conf(*agent)).collect()
}

fn awaited(script: &Script, command: CommandId) -> Option<AwaitedMembers> {
    script.control.awaited_members(script.control.command(command).expect("it is stored"))
}

#[test]
fn one_agent_does_not_approve_for_nineteen() {
    let (script, agents, _) = at_night(FeatureLevel::V0_3);
    assert_eq!(reached(&script, &agents).len(), 20);
    let (mut script, agents, command) = at_night(FeatureLevel::NEWEST);
    assert_eq!(reached(&script, &agents).len(), 1);
    assert_eq!(awaited(&script, command), Some(AwaitedMembers { absent: 19, needed: 9 }));
    script.keep_leases(WIDE.finish_within.get());
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::TooFewConfirmed));
}

#[test]
fn threshold_limits_latecomers_until_half_have_confirmed() {
    let (mut script, agents, command) = at_night(FeatureLevel::NEWEST);
    agents[1..].iter().for_each(|agent| _ = script.connect(*agent, 1));
    assert_eq!(awaited(&script, command), None);
    for expected in (2..=10).chain([20]) {
        let wave = reached(&script, &agents);
        assert_eq!(wave.len(), expected);
        script.soak(&wave);
    }
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn agents_that_lost_their_node_are_no_latecomers() {
    let (mut script, agents) = fleet::<6>();
    script.stage_conf("web", WIDE);
    script.restart_node(1);
    agents.iter().for_each(|agent| _ = script.connect(*agent, 2));
    script.soak(&agents[..1]);
    assert_eq!(reached(&script, &agents), agents);
}

#[test]
fn version_is_current_when_half_have_confirmed() {
    let (mut script, agents, _) = at_night(FeatureLevel::NEWEST);
    for agent in &agents[1..10] {
        assert_eq!(script.newest_state("web"), VersionState::Staged);
        script.connect(*agent, 1);
        script.soak(&[*agent]);
    }
    assert_eq!(script.newest_state("web"), VersionState::Current);
}

#[test]
fn members_that_are_gone_for_a_month_do_not_count() {
    // A jump of the clock makes no agent older.
    for (hours, steps, state) in
        [(1, 721, VersionState::Current), (1, 719, VersionState::Staged), (721, 1, VersionState::Staged)]
    {
        let (mut script, [live, gone @ ..]) = fleet::<4>();
        gone.iter().for_each(|agent| script.shut_down(*agent));
        (0..steps).for_each(|_| script.pass(hours * 3_600_000));
        script.node(1);
        script.connect(live, 1);
        script.stage_conf("web", WIDE);
        script.soak(&[live]);
        assert_eq!(script.newest_state("web"), state, "{steps} steps of {hours} h");
    }
}

#[test]
fn one_closed_laptop_does_not_roll_back_early() {
    let (mut script, agents) = fleet::<40>();
    agents[2..].iter().for_each(|agent| script.shut_down(*agent));
    let command = script.stage_conf("web", WIDE);
    script.soak(&agents[..1]);
    let mut silent = script.clone();
    script.shut_down(agents[1]);
    for (script, stage) in [(&mut script, Stage::Failed), (&mut silent, Stage::Unproven)] {
        script.keep_leases(WIDE.report_within.get());
        assert_eq!(script.delivery(command, agents[1]).stage, stage);
        assert_eq!(script.newest_state("web"), VersionState::Staged);
    }
}

#[test]
fn author_must_have_read_the_version_that_is_superseded() {
    let (mut script, ..) = at_night(FeatureLevel::NEWEST);
    let based_on = |number| ChangeGroupFiles { based_on: Some(VersionNumber::new(number)), ..restore(1) };
    assert_eq!(script.change_files(based_on(1)), Err(VersionRefusal::Staged.into()));
    assert!(script.change_files(based_on(2)).is_ok());
}

#[test]
fn members_that_join_during_a_rollout_get_turns() {
    let (mut script, [canary]) = fleet();
    let command = script.stage_conf("web", WIDE);
    let new = [(); 5].map(|()| script.connected(1).0);
    new.iter().for_each(|agent| script.join(*agent, "web", true));
    script.soak(&[canary]);
    assert_eq!((reached(&script, &new), script.delivery(command, new[4]).stage), (vec![new[0]], Stage::Held));
    assert_eq!(script.control.commands.stats(), script.control.restored().commands.stats());
    script.reject_files(new[0]);
    assert_eq!(script.newest_state("web"), VersionState::RolledBack(StopCause::Failures));
}

#[test]
fn new_member_continues_a_waiting_rollout() {
    let (mut script, _, command) = at_night(FeatureLevel::NEWEST);
    let new = script.enroll();
    script.join(new, "web", true);
    script.connect(new, 1);
    assert_eq!(script.delivery(command, new).stage, Stage::Sent);
}

#[test]
fn next_change_takes_over_a_waiting_version() {
    let (mut script, agents, first) = at_night(FeatureLevel::NEWEST);
    assert_eq!(script.apply(Change::PutGroupFile(put("web", "list", "1"))), Outcome::Done);
    let versions = script.control.group_versions(&web());
    let states: Vec<_> = versions.iter().map(|version| version.state).collect();
    assert_eq!(states, [VersionState::Staged, VersionState::RolledBack(StopCause::Superseded), VersionState::Current]);
    assert_eq!(script.control.version_diff(&web(), versions[0].number).map(|diff| diff.len()), Some(2));
    assert_eq!(script.ending(first, agents[1]), (Stage::Cancelled, Some(Reason::Stopped(StopCause::Superseded))));
    assert_eq!(reached(&script, &agents), [agents[0]]);
    assert_eq!(script.change_files(restore(1)), Err(VersionRefusal::Staged.into()), "its canary is in flight");
}

#[test]
fn return_to_the_current_files_needs_no_rollout() {
    let (mut script, agents, _) = at_night(FeatureLevel::NEWEST);
    script.require_plan("web", Some(WIDE));
    assert_eq!(script.change_files(restore(1)).map(|it| (it.is_new, it.command)), Ok((true, None)));
    assert!(script.events.contains(&Event::FilesChanged { agent: agents[0] }));
    assert!(reached(&script, &agents).is_empty() && !script.control.has_staged_versions());
}

#[test]
fn waiting_changes_of_a_group_count_as_one_rollout() {
    let (mut script, [agent]) = fleet();
    script.shut_down(agent);
    script.require_plan("web", Some(PLAN));
    for number in 0..=ROLLOUTS_OF_ONE {
        script.change_files(edit("web", &[("list", Some(&number.to_string()))])).expect("it supersedes the last one");
    }
    assert_eq!(script.control.commands.stats().all_rollouts(), 1);
}

proptest! {
    #![proptest_config(crate::testing::fixed_cases(8))]

    /// Of 60 members, 3 are connected and accept the files. The others return in random batches: during the soak time
    /// of the canary, later, or after the deadline. Up to 20 of the first ones accept the files, and the rest reject them.
    #[test]
    #[ignore = "slow"]
    fn bad_file_reaches_no_more_latecomers_than_the_threshold(
        order in Just((0..60_usize).collect::<Vec<_>>()).prop_shuffle(),
        accepting in prop_oneof![Just(0), 0..=20_usize],
        returns in prop::collection::vec(
            (prop_oneof![Just(0), Just(1), 0..58_usize, Just(57)], prop_oneof![9 => Just(30_u64), 1 => Just(600)]),
            1..10,
        ),
        stop_after in prop_oneof![Just(WIDE.stop_after), (1..6_u32).prop_map(FailureThreshold::Count)],
    ) {
        let (mut script, agents) = fleet::<60>();
        let agents: Vec<_> = order.into_iter().map(|position| agents[position]).collect();
        let ((tolerant, rejecting), absent) = (agents.split_at(3 + accepting), &agents[3..]);
        absent.iter().for_each(|agent| script.shut_down(*agent));
        script.stage_conf("web", StagingPlan { stop_after, ..WIDE });
        let mut replica = script.clone();
        for (script, is_restored) in [(&mut script, false), (&mut replica, true)] {
            let (mut away, mut harmed) = (absent.iter(), BTreeSet::new());
            for (count, seconds) in returns.iter().copied().chain([(57, 600)]) {
                if is_restored {
                    script.control = script.control.restored();
                }
                away.by_ref().take(count).for_each(|agent| _ = script.connect(*agent, 1));
                let connected: Vec<_> = tolerant.iter().copied().filter(|it| script.agent(*it).is_connected()).collect();
                script.soak(&connected);
                for agent in rejecting {
                    if script.gets_new_conf(*agent) && script.agent(*agent).is_connected() {
                        harmed.extend(reached(script, rejecting));
                        script.reject_files(*agent);
                    }
                }
                harmed.extend(reached(script, rejecting));
                script.keep_leases(seconds * 1_000);
            }
            prop_assert!(harmed.len() as u64 <= stop_after.failures_of(60), "{harmed:?}");
            prop_assert!(matches!(script.newest_state("web"), VersionState::RolledBack(_)));
        }
        prop_assert!(bytes(&replica.control) == bytes(&script.control));
    }
}
