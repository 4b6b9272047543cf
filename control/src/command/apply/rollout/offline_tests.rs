use super::tests::{Case, agent, fleet};
use super::*;
use crate::agent::RETURN_WITHIN;
use crate::base::{Millis, Selector};
use crate::command::FailureThreshold;
use crate::command::PROVE_WITHIN;
use crate::command::apply::restart_grace::RESTART_GRACE;
use crate::enrollment::EnrollAgent;
use crate::log::Change;
use crate::session::{CloseCause, RecordLiveness, RefusedStartup};
use crate::testing::{Script, enrollment};

#[test]
fn offline_agent_fails_at_once_and_is_no_canary() {
    let mut case = Case::new(5, |plan| {
        plan.not_before = Some(plan.deadline);
        plan.deadline = plan.deadline.plus(Millis::from_secs(60));
        plan.canaries = 1;
    });
    assert_eq!(case.agents(Stage::Held), [1, 2, 3, 4, 5], "the rollout has not started");
    case.leave(1);
    case.script.remove(agent(2));
    case.script.keep_leases(3_600_000);
    assert_eq!((case.agents(Stage::Expired), case.agents(Stage::Cancelled)), (vec![1], vec![2]));
    assert_eq!(case.script.delivery(case.command, agent(1)).reason, Some(Reason::NotConnected));
    assert_eq!((case.state(), case.agents(Stage::Queued)), (RolloutState::Running, vec![3]));
}

#[test]
fn held_delivery_does_not_reach_a_reinserted_agent() {
    let cancelled = (Stage::Cancelled, Some(Reason::AgentRemoved));
    for (level, expected) in [(FeatureLevel::V0_6, (Stage::Queued, None)), (FeatureLevel::NEWEST, cancelled)] {
        for (is_removed, is_restored) in [(true, false), (true, true), (false, false)] {
            let mut script = Script::at_level(level);
            script.node(1);
            (0..2).for_each(|_| _ = script.connected(1));
            let mut case = Case::of(script, Selector::All, |plan| {
                plan.not_before = Some(plan.deadline);
                plan.deadline = plan.deadline.plus(Millis::from_secs(60));
            });
            let mut again = EnrollAgent { id: Some(agent(2)), ..enrollment("agent-2") };
            if is_removed {
                case.script.remove(agent(2));
            } else {
                (again.force.enabled, again.force.disconnected_for) = (true, None);
                again.force.registered_for = Millis::new(0);
            }
            if is_restored {
                case.restore();
            }
            case.script.apply(Change::EnrollAgent(again));
            case.script.connect(agent(2), 1);
            case.script.keep_leases(3_600_000);
            let delivery = case.script.delivery(case.command, agent(2));
            assert_eq!((delivery.stage, delivery.reason), expected, "level {level}");
            assert_eq!(case.script.delivery(case.command, agent(1)).stage, Stage::Queued);
        }
    }
}

#[test]
fn agent_that_disconnects_before_the_send_is_no_canary() {
    let mut case = Case::new(4, |plan| {
        plan.max_in_flight = Some(1);
        plan.canaries = 1;
    });
    case.leave(1);
    case.script.keep_leases(RESTART_GRACE.get());
    assert_eq!(case.script.delivery(case.command, agent(1)).reason, Some(Reason::NotConnected));
    assert_eq!(
        (case.agents(Stage::Expired), case.agents(Stage::Queued), case.state()),
        (vec![1], vec![2], RolloutState::Running)
    );
    assert!(case.script.control.delivery_queue(agent(1)).is_none(), "the release was taken back");
    case.fail([2]);
    assert_eq!(case.state(), RolloutState::Stopped(StopCause::Canary));
}

#[test]
fn awaited_agent_frees_its_slot_when_it_disconnects() {
    let mut case = Case::new(3, |plan| {
        plan.max_in_flight = Some(1);
        plan.canaries = 1;
        plan.offline = Offline::Wait;
    });
    case.leave(1);
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![2], vec![1, 3]));
    case.restore();
    case.script.connect(agent(1), 1);
    case.send(2);
    let (epoch, unwritten) = (case.epoch(2), crate::command::Evidence::Unwritten);
    case.script.close(agent(2), epoch, CloseCause::Silent).expect("the session is open");
    assert_eq!(case.agents(Stage::Sent), [2], "the message may have been sent");
    case.script.receipt(agent(2), epoch, Some(case.command), unwritten).expect("the delivery was sent");
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![1], vec![2, 3]));
    case.restart(1);
    case.restart(3);
    case.script.connect(agent(2), 1);
    let offered = case.script.control.sendable(agent(2)).expect("the agent gets another turn");
    assert_eq!(offered.attempt, 2, "attempt numbers are not reused");
    case.restart(2);
    assert_eq!((case.command().count(Stage::Confirmed), case.command().is_finished()), (3, true));
}

#[test]
fn agent_of_a_lost_node_does_not_fail_the_rollout() {
    let mut script = Script::new();
    script.node(1);
    script.node(2);
    [1, 1, 1, 2].into_iter().for_each(|node| _ = script.connected(node));
    let mut case = Case::of(script, Selector::All, |plan| {
        plan.max_in_flight = Some(1);
        plan.stop_after = Some(FailureThreshold::Count(1));
    });
    assert_eq!(case.agents(Stage::Queued), [1]);
    case.script.pass(case.script.lease.get() - 1);
    case.script.node(2);
    case.script.pass(1);
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![4], vec![1, 2, 3]));
    case.restore();
    case.script.node(1);
    case.script.connect(agent(2), 2);
    case.restart(4);
    assert_eq!((case.agents(Stage::Queued), case.state()), (vec![2], RolloutState::Running));
    case.restart(2);
    let startup = RefusedStartup { agent: agent(1), code: StatusCode::TooNew, conflict_address: None };
    case.script.apply(Change::RecordLiveness(RecordLiveness { updates: Vec::new(), refused: Some(vec![startup]) }));
    assert_eq!(case.agents(Stage::Expired), [1], "no node accepts the agent");
    assert_eq!(case.state(), RolloutState::Stopped(StopCause::Failures));
}

#[test]
fn agent_of_a_lost_node_is_awaited_until_disconnected() {
    for is_restored in [false, true] {
        let mut script = Script::new();
        script.node(1);
        script.node(2);
        [1, 2].into_iter().for_each(|node| _ = script.connected(node));
        let mut case = Case::of(script, Selector::All, |_| ());
        case.script.restart_node(1);
        if is_restored {
            case.restore();
        }
        case.script.keep_leases(RETURN_WITHIN.get() - 1);
        assert_eq!((case.agents(Stage::Held), case.agents(Stage::Queued)), (vec![1], vec![2]));
        case.script.keep_leases(1);
        assert_eq!((case.agents(Stage::Expired), case.agents(Stage::Queued)), (vec![1], vec![2]));
        assert_eq!(case.script.delivery(case.command, agent(1)).reason, Some(Reason::NotConnected));
    }
}

#[test]
fn delivery_behind_a_running_restart_stays_queued() {
    let mut script = fleet(2);
    let (first, epoch) = (script.restart(agent(1)), script.agent(agent(1)).epoch);
    script.send(agent(1), epoch, first).expect("it is queued for this session");
    let mut case = Case::of(script, Selector::All, |plan| plan.max_in_flight = Some(1));
    case.leave(1);
    assert_eq!(case.agents(Stage::Queued), [1], "the agent is expected on another node");
    case.script.keep_leases(PROVE_WITHIN.get());
    assert_eq!(
        (case.agents(Stage::Expired), case.agents(Stage::Queued)),
        (vec![1], vec![2]),
        "the agent did not connect"
    );
}

#[test]
fn delivery_in_an_effect_window_frees_its_slot_on_disconnect() {
    let mut script = Script::at_level(FeatureLevel::V0_6); // the last level with such windows
    script.node(1);
    (0..2).for_each(|_| _ = script.connected(1));
    let mut case = Case::of(script, Selector::All, |plan| plan.max_in_flight = Some(1));
    case.fail([1]);
    let mut case = Case::of(case.script, Selector::Agents([1, 2].map(agent).to_vec()), |plan| {
        plan.max_in_flight = Some(1);
        plan.offline = Offline::Wait;
    });
    assert_eq!((case.agents(Stage::Queued), case.script.control.sendable(agent(1))), (vec![1], None));
    case.leave(1);
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![2], vec![1]));
}

#[test]
fn awaited_agent_blocks_no_other_and_is_released_on_connect() {
    let mut script = fleet(4);
    let never = script.enroll();
    let mut case = Case { script, command: CommandId::default() };
    case.leave(1);
    case.leave(2);
    let mut case = Case::of(case.script, Selector::All, |plan| {
        plan.max_in_flight = Some(1);
        plan.offline = Offline::Wait;
    });
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![3], vec![1, 2, 4, 5]));
    case.script.connect(agent(2), 1);
    assert_eq!(case.agents(Stage::Queued), [3], "the limit is reached");
    case.restart(3);
    assert_eq!(case.agents(Stage::Queued), [2], "the lowest connected agents");
    case.restore();
    case.restart(2);
    case.restart(4);
    assert_eq!((case.command().in_flight(), case.agents(Stage::Held)), (0, vec![1, 5]));
    case.restore();
    case.script.remove(agent(1));
    assert_eq!(case.agents(Stage::Cancelled), [1]);
    case.script.connect(never, 1);
    assert_eq!(case.agents(Stage::Queued), [5]);
}

#[test]
fn waiting_for_an_agent_ends_at_the_deadline() {
    let mut case = Case::new(2, |_| ());
    case.leave(1);
    let mut case = Case::of(case.script, Selector::All, |plan| {
        plan.max_in_flight = Some(0);
        plan.offline = Offline::Wait;
    });
    case.control_rollout(RolloutAction::Pause);
    case.script.keep_leases(3_600_000);
    assert_eq!((case.agents(Stage::Expired), case.command().is_finished()), (vec![1, 2], true));
    assert_eq!(case.script.delivery(case.command, agent(1)).reason, Some(Reason::NotSentInTime));
    assert!(!case.script.control.commands.has_awaited());
}

#[test]
fn removed_canary_is_replaced() {
    let mut case = Case::new(5, |plan| plan.canaries = 2);
    case.send(1);
    case.script.remove(agent(1));
    case.script.remove(agent(2));
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![3, 4], vec![5]));
    case.restart(3);
    case.restart(4);
    assert_eq!(case.agents(Stage::Queued), [5]);
}
