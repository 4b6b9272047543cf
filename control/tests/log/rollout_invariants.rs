//! Invariants of all rollouts, which are checked after each entry.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use muster_control::{
    Agent, Change, Command, CommandId, Control, DeliveryQueue, Event, FailureThreshold, FeatureLevel, Millis, Offline,
    Reason, RolloutAction, RolloutState, Stage, StatusCode,
};

/// State of the commands after the last entry.
#[derive(Default)]
pub(crate) struct RolloutChecker(BTreeMap<CommandId, Progress>);

#[derive(Clone, Copy)]
struct Progress {
    state: RolloutState,
    released: u32,
    failures: u32,
    /// Whether the rollout has waited for an agent whose node was lost, or may have waited for windows.
    has_waited: bool,
}

impl RolloutChecker {
    pub(crate) fn check(&mut self, control: &Control, change: &Change, events: &[Event]) {
        events.iter().for_each(|event| invariant_stopped_commands_are_not_sent(control, event));
        for command in control.commands() {
            let Some(rollout) = command.head.rollout else { continue };
            let before = self.0.get(&command.head.id).copied();
            invariant_no_more_are_in_flight_than_allowed(command);
            invariant_failures_and_canaries_stop_a_rollout(control, command);
            let is_lost = |agent| control.agents().get(agent).is_some_and(|agent| has_lost_its_node(agent));
            let has_waited = before.is_some_and(|before| before.has_waited)
                || !control.maintenance_windows().is_empty()
                || command.deliveries.iter().any(|(id, delivery)| delivery.stage == Stage::Held && is_lost(*id));
            invariant_releasable_deliveries_are_released(control, command, has_waited);
            invariant_offline_agents_use_no_slot(control, command);
            if let Some(before) = before {
                invariant_only_running_rollouts_release(control, command, before, change);
            }
            let (state, released, failures) = (command.head.state, rollout.released, command.failures());
            let progress = Progress { state, released, failures, has_waited };
            self.0.insert(command.head.id, progress);
        }
    }
}

fn has_lost_its_node(agent: &Agent) -> bool {
    agent.status_code == StatusCode::NodeLost
}

fn in_stages(command: &Command, stages: &[Stage]) -> usize {
    command.deliveries.values().filter(|delivery| stages.contains(&delivery.stage)).count()
}

fn failures(command: &Command) -> usize {
    in_stages(command, &[Stage::Failed, Stage::Unproven, Stage::Expired])
}

fn unsent(command: &Command) -> usize {
    in_stages(command, &[Stage::Held, Stage::Queued])
}

/// Counts the deliveries themselves. If agents after the canaries were released, all canaries have ended.
fn invariant_no_more_are_in_flight_than_allowed(command: &Command) {
    let in_flight = in_stages(command, &[Stage::Queued, Stage::Sent, Stage::Acknowledged]);
    assert_eq!(in_flight, command.in_flight() as usize, "command {}", command.head.id);
    let rollout = command.head.rollout.expect("the command is a rollout");
    let most = rollout.plan.max_in_flight.map_or(usize::MAX, |most| most as usize);
    assert!(in_flight <= most, "command {}: {in_flight} deliveries in flight, the limit is {most}", command.head.id);
    if command.head.canaries().is_some() {
        let open = command.deliveries.values().filter(|delivery| delivery.stage.is_in_flight());
        let canaries = open.filter(|delivery| delivery.is_canary.is_some()).count();
        assert!(canaries == 0 || canaries == in_flight, "command {}: canaries are still in flight", command.head.id);
        assert!(canaries <= rollout.plan.canaries as usize, "command {}: {canaries} canaries", command.head.id);
        let is_tested = in_stages(command, &[Stage::Confirmed]) > 0;
        assert!(canaries == in_flight || is_tested, "command {}: no canary has confirmed", command.head.id);
        return;
    }
    let (released, canaries) = (rollout.released as usize, rollout.plan.canaries as usize);
    let others = released.saturating_sub(canaries);
    assert!(others == 0 || in_flight <= others, "command {}: canaries are still in flight", command.head.id);
    let proven = in_stages(command, &[Stage::Confirmed, Stage::Written]);
    assert!(
        others == 0 || proven >= canaries,
        "command {}: other agents follow {proven} proven canaries",
        command.head.id
    );
}

fn invariant_failures_and_canaries_stop_a_rollout(control: &Control, command: &Command) {
    let rollout = command.head.rollout.expect("the command is a rollout");
    let (failures, all) = (failures(command), command.deliveries.len());
    assert_eq!(failures, command.failures() as usize, "command {}", command.head.id);
    let reached = failures > 0
        && rollout.plan.stop_after.is_some_and(|threshold| match threshold {
            FailureThreshold::Count(count) => failures >= count as usize,
            FailureThreshold::Percent(percent) => failures * 100 >= usize::from(percent) * all,
        });
    let canary_failed = if command.head.canaries().is_some() {
        let mut canaries = command.deliveries.values().filter(|delivery| delivery.is_canary.is_some());
        canaries.any(|delivery| delivery.stage.is_failure() && delivery.reason != Some(Reason::NotConnected))
    } else {
        rollout.released <= rollout.plan.canaries && failures > rollout.absent as usize
    };
    let stopped = matches!(command.head.state, RolloutState::Stopped(_));
    let is_over = command.is_finished() || command.head.send_before <= control.clock();
    assert!(
        stopped || is_over || !(reached || canary_failed),
        "command {} continues after its failure threshold",
        command.head.id
    );
    assert!(!is_over || unsent(command) == 0, "command {} has ended with unsent deliveries", command.head.id);
    assert!(!stopped || unsent(command) == 0, "command {} has stopped with unsent deliveries", command.head.id);
}

/// If a command may release deliveries and is below its limits, it holds only those that must wait.
fn invariant_releasable_deliveries_are_released(control: &Control, command: &Command, has_waited: bool) {
    let rollout = command.head.rollout.expect("the command is a rollout");
    let has_begun = rollout.plan.not_before.is_none_or(|begin| begin <= control.clock());
    let in_flight = command.in_flight();
    let are_first = rollout.plan.canaries > 0 && rollout.released == rollout.plan.canaries;
    let are_canaries_due = command.head.canaries().map_or(are_first, |canaries| canaries.are_due());
    let has_capacity =
        rollout.plan.max_in_flight.is_none_or(|most| in_flight < most) && (!are_canaries_due || in_flight == 0);
    let mut held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
    if command.head.state == RolloutState::Running && has_begun && has_capacity {
        for (agent, _) in held {
            let waits_for_all = rollout.plan.offline == Offline::Wait;
            let is_away = |agent: &Agent| !agent.is_connected();
            let is_awaited = |agent: &Agent| is_away(agent) && (waits_for_all || has_lost_its_node(agent));
            let is_closed =
                |agent: &Agent| control.maintenance_windows().hold_back(rollout.plan.windows, &agent.groups);
            let is_awaited = control.agents().get(*agent).is_some_and(|agent| is_awaited(agent) || is_closed(agent));
            let confirms = |other: &Arc<Command>| {
                let is_in_flight = other.deliveries.get(agent).is_some_and(|delivery| delivery.stage.is_in_flight());
                other.head.configuration().is_some() && is_in_flight
            };
            let is_busy = command.head.configuration().is_some() && control.commands().any(confirms);
            // A latecomer waits for the deliveries in flight, and the agents after it wait too.
            let is_late = |agent: &Arc<Agent>| {
                let changes = agent.history.iter().map(|change| change.index);
                changes.chain([command.deliveries[&agent.id].revision]).any(|at| at.get() > command.head.id.get())
            };
            let may_wait = command.head.configuration().is_some() && in_flight > 0 && !is_awaited;
            if may_wait && control.agents().get(*agent).is_some_and(is_late) {
                break;
            }
            assert!(is_awaited || is_busy, "agent {agent} was skipped");
        }
    } else if rollout.plan.offline == Offline::Fail
        && !has_waited
        && command.head.canaries().is_none()
        && let Some((first, _)) = held.next()
    {
        // The delivery of a removed agent ends before its turn if the id is inserted again.
        let overtaken = command
            .deliveries
            .starting_at(Bound::Included(*first))
            .find(|(_, delivery)| delivery.stage != Stage::Held && delivery.reason != Some(Reason::AgentRemoved));
        assert_eq!(overtaken.map(|(agent, _)| agent), None, "before agent {first} in command {}", command.head.id);
    }
}

/// This also applies to the entry in which the command stops. Another command may share the send, and continues the
/// attempts of the first one.
fn invariant_stopped_commands_are_not_sent(control: &Control, event: &Event) {
    let Event::DeliverySent(dispatch) = event else { return };
    let is_sent = |command: &&Arc<Command>| {
        let delivery = command.deliveries.get(&dispatch.agent);
        delivery.is_some_and(|delivery| delivery.stage == Stage::Sent && delivery.epoch == Some(dispatch.epoch))
    };
    let goes_on = |command: &Arc<Command>| !matches!(command.head.state, RolloutState::Stopped(_));
    let is_requested = control.commands().filter(is_sent).any(goes_on);
    assert!(is_requested, "command {} is sent to agent {} after it stopped", dispatch.command, dispatch.agent);
}

/// A queued delivery for a disconnected agent waits for an earlier delivery to that agent, and ends with it. From level 11 on,
/// it may also wait for 90 s after a shutdown, because the agent may be restarting.
fn invariant_offline_agents_use_no_slot(control: &Control, command: &Command) {
    let queued = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Queued);
    for (agent, _) in queued {
        let is_there = control.agents().get(*agent).is_some_and(|agent| agent.is_connected());
        let head = control.delivery_queue(*agent).and_then(DeliveryQueue::head);
        let waits_behind = head.is_some_and(|head| head.sent().is_some());
        let stopped = control.agents().get(*agent).filter(|agent| agent.status_code == StatusCode::Shutdown);
        let may_be_restarting = control.feature_level() >= FeatureLevel::V0_7
            && stopped
                .and_then(|it| it.disconnected_at())
                .is_some_and(|at| control.clock().since(at) < Millis::from_secs(90));
        assert!(
            is_there || waits_behind || may_be_restarting,
            "agent {agent} is disconnected and counts towards the limit of command {}",
            command.head.id
        );
    }
}

fn invariant_only_running_rollouts_release(control: &Control, command: &Command, before: Progress, change: &Change) {
    let id = command.head.id;
    let rollout = command.head.rollout.expect("the command is a rollout");
    let plain = match change {
        Change::Authored(_) | Change::Idempotent(_) => return, // the change inside is not examined
        plain => plain,
    };
    let resumes = matches!(plain, Change::ControlRollout(request) if request.command == id && request.action == RolloutAction::Resume);
    let has_begun = rollout.plan.not_before.is_none_or(|begin| begin <= control.clock());
    let may_release =
        has_begun && (before.state == RolloutState::Running || before.state == RolloutState::Paused && resumes);
    assert!(command.failures() >= before.failures, "command {id} has fewer failures than before");
    assert!(may_release || rollout.released <= before.released, "command {id} releases deliveries: {:?}", before.state);
    assert!(!matches!(before.state, RolloutState::Stopped(_)) || before.state == command.head.state, "command {id}");
}
