use super::*;
use crate::base::{Epoch, Millis, Selector};
use crate::command::PROVE_WITHIN;
use crate::command::{CommandKind, FailureThreshold, IssueCommand, RolloutPlan};
use crate::log::Change;
use crate::session::CloseCause;
use crate::testing::Script;

/// Agents 1, 2 and so on, on node 1, and a restart of all of them.
pub(super) struct Case {
    pub(super) script: Script,
    pub(super) command: CommandId,
}

pub(super) fn agent(number: u32) -> AgentId {
    AgentId::new(number)
}

pub(super) fn fleet(count: u32) -> Script {
    let mut script = Script::new();
    script.node(1);
    (0..count).for_each(|_| _ = script.connected(1));
    script
}

impl Case {
    pub(super) fn new(count: u32, change: impl FnOnce(&mut RolloutPlan)) -> Self {
        Self::of(fleet(count), Selector::All, change)
    }

    pub(super) fn of(mut script: Script, selector: Selector, change: impl FnOnce(&mut RolloutPlan)) -> Self {
        let mut plan = script.plan();
        change(&mut plan);
        let command = script.roll_out(selector, plan).expect("the command is not refused as a whole").command;
        Self { script, command }
    }

    pub(super) fn command(&self) -> &Command {
        self.script.control.command(self.command).expect("the command is stored")
    }

    /// Returns the agents whose delivery is in this stage.
    pub(super) fn agents(&self, stage: Stage) -> Vec<u32> {
        let deliveries = self.command().deliveries.iter();
        deliveries.filter(|(_, delivery)| delivery.stage == stage).map(|(agent, _)| agent.get()).collect()
    }

    pub(super) fn state(&self) -> RolloutState {
        self.command().head.state
    }

    pub(super) fn epoch(&self, number: u32) -> Epoch {
        self.script.agent(agent(number)).epoch
    }

    pub(super) fn send(&mut self, number: u32) {
        let epoch = self.epoch(number);
        self.script.send(agent(number), epoch, self.command).expect("it is queued for this session");
    }

    /// Sends the restart to the agent, which executes it.
    pub(super) fn restart(&mut self, number: u32) {
        self.send(number);
        self.leave(number);
        self.script.connect(agent(number), 1);
    }

    pub(super) fn leave(&mut self, number: u32) {
        let epoch = self.epoch(number);
        self.script.close(agent(number), epoch, CloseCause::Shutdown).expect("the session is open");
    }

    /// Sends the restarts to the agents, which do not execute them.
    pub(super) fn fail<const N: usize>(&mut self, numbers: [u32; N]) {
        numbers.into_iter().for_each(|number| self.send(number));
        self.script.keep_leases(PROVE_WITHIN.get());
    }

    pub(super) fn control_rollout(&mut self, action: RolloutAction) -> Outcome {
        self.script.control_rollout(self.command, action)
    }

    /// Replaces the state by its restored snapshot.
    pub(super) fn restore(&mut self) {
        self.script.control = self.script.control.restored();
    }
}

#[test]
fn deliveries_are_released_in_order_of_agent_ids() {
    let mut case = Case::new(5, |plan| plan.max_in_flight = Some(2));
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Held)), (vec![1, 2], vec![3, 4, 5]));
    let offered: Vec<_> = case.script.offered().iter().map(|dispatch| dispatch.agent.get()).collect();
    assert_eq!(offered, [1, 2]);
    case.restart(2);
    assert_eq!((case.agents(Stage::Queued), case.agents(Stage::Confirmed)), (vec![1, 3], vec![2]));
    case.restart(1);
    case.restart(3);
    case.restore();
    case.restart(4);
    case.restart(5);
    assert_eq!((case.command().count(Stage::Confirmed), case.command().is_finished()), (5, true));
}

#[test]
fn failure_threshold_cancels_unsent_deliveries() {
    let mut case = Case::new(9, |plan| {
        plan.max_in_flight = Some(3);
        plan.stop_after = Some(FailureThreshold::Count(2));
    });
    case.restart(1);
    case.fail([2]);
    assert_eq!((case.state(), case.command().failures(), case.command().in_flight()), (RolloutState::Running, 1, 3));
    case.send(4);
    case.fail([3]);
    let stopped = RolloutState::Stopped(StopCause::Failures);
    assert_eq!((case.state(), case.command().failures()), (stopped, 3), "both ended in one entry");
    assert_eq!(case.agents(Stage::Cancelled), [5, 6, 7, 8, 9]);
    let reason = case.script.delivery(case.command, agent(5)).reason;
    assert_eq!(reason, Some(Reason::Stopped(StopCause::Failures)));
    assert!(case.script.control.delivery_queue(agent(5)).is_none(), "the release was taken back");
    assert_eq!(case.control_rollout(RolloutAction::Resume), Outcome::Refused(Refusal::NoWaitingDelivery));
}

#[test]
fn entry_that_stops_a_rollout_sends_nothing() {
    let mut case = Case::new(3, |plan| {
        plan.max_in_flight = Some(2);
        plan.stop_after = Some(FailureThreshold::Count(1));
    });
    case.send(1);
    case.script.keep_leases(PROVE_WITHIN.get() - 1);
    case.script.pass_unnoticed(1);
    let epoch = case.epoch(2);
    assert_eq!(case.script.send(agent(2), epoch, case.command), Err(Refusal::NotQueued));
    assert_eq!((case.state(), case.agents(Stage::Cancelled)), (RolloutState::Stopped(StopCause::Failures), vec![2, 3]));
}

#[test]
fn failure_percentage_stops_a_rollout() {
    let mut case = Case::new(10, |plan| {
        plan.max_in_flight = Some(1);
        plan.stop_after = Some(FailureThreshold::Percent(20));
    });
    case.fail([1]);
    assert_eq!(case.state(), RolloutState::Running);
    case.fail([2]);
    assert_eq!((case.state(), case.agents(Stage::Cancelled).len()), (RolloutState::Stopped(StopCause::Failures), 8));
}

#[test]
fn paused_rollout_releases_nothing_until_resumed() {
    let mut case = Case::new(5, |plan| plan.max_in_flight = Some(2));
    assert_eq!(case.control_rollout(RolloutAction::Pause), Outcome::Done);
    case.restart(1);
    case.restart(2);
    assert_eq!((case.command().in_flight(), case.agents(Stage::Held)), (0, vec![3, 4, 5]));
    case.restore();
    assert_eq!((case.control_rollout(RolloutAction::Pause), case.state()), (Outcome::Done, RolloutState::Paused));
    assert_eq!(case.control_rollout(RolloutAction::Resume), Outcome::Done);
    assert_eq!((case.agents(Stage::Queued), case.state()), (vec![3, 4], RolloutState::Running));
    assert_eq!(case.control_rollout(RolloutAction::Resume), Outcome::Done);
    assert_eq!(case.command().in_flight(), 2);
}

#[test]
fn failure_stops_a_paused_rollout() {
    let mut case = Case::new(3, |plan| {
        plan.max_in_flight = Some(1);
        plan.stop_after = Some(FailureThreshold::Count(1));
    });
    case.control_rollout(RolloutAction::Pause);
    case.fail([1]);
    assert_eq!((case.state(), case.agents(Stage::Cancelled)), (RolloutState::Stopped(StopCause::Failures), vec![2, 3]));
}

#[test]
fn sent_delivery_is_cancelled_only_if_unwritten() {
    let mut case = Case::new(4, |plan| plan.max_in_flight = Some(3));
    case.send(1);
    case.send(2);
    assert_eq!(case.control_rollout(RolloutAction::Cancel), Outcome::Done);
    assert_eq!((case.agents(Stage::Sent), case.agents(Stage::Cancelled)), (vec![1, 2], vec![3, 4]));
    let epoch = case.epoch(1);
    let unwritten = crate::command::Evidence::Unwritten;
    case.script.receipt(agent(1), epoch, Some(case.command), unwritten).expect("the delivery was sent");
    assert_eq!(case.agents(Stage::Cancelled), [1, 3, 4]);
    assert_eq!(case.control_rollout(RolloutAction::Cancel), Outcome::Done, "a repeated request has no further effect");
    assert_eq!(case.control_rollout(RolloutAction::Pause), Outcome::Refused(Refusal::NoWaitingDelivery));
}

#[test]
fn cancelling_a_command_keeps_coalesced_ones() {
    let mut script = fleet(1);
    let first = script.restart(agent(1));
    let second = script.restart(agent(1));
    assert_eq!(script.control_rollout(first, RolloutAction::Pause), Outcome::Refused(Refusal::NoWaitingDelivery));
    assert_eq!(script.control_rollout(first, RolloutAction::Cancel), Outcome::Done);
    assert_eq!(script.delivery(first, agent(1)).stage, Stage::Cancelled);
    let coalesced = script.delivery(second, agent(1));
    assert_eq!((coalesced.stage, coalesced.coalesced_into), (Stage::Queued, None));
    assert_eq!(
        script.control_rollout(CommandId::new(1), RolloutAction::Cancel),
        Outcome::Refused(Refusal::UnknownCommand)
    );
}

#[test]
fn rollout_continues_after_all_canaries_succeed() {
    let mut case = Case::new(6, |plan| {
        plan.max_in_flight = Some(3);
        plan.canaries = 2;
    });
    assert_eq!(case.agents(Stage::Queued), [1, 2]);
    case.restart(1);
    assert_eq!(case.agents(Stage::Queued), [2]);
    case.restart(2);
    assert_eq!(case.agents(Stage::Queued), [3, 4, 5]);
    case.fail([3]);
    assert_eq!(
        (case.state(), case.agents(Stage::Queued)),
        (RolloutState::Running, vec![4, 5, 6]),
        "the agent is not a canary"
    );
}

#[test]
fn a_canary_that_fails_stops_the_command() {
    let mut case = Case::new(6, |plan| plan.canaries = 2);
    case.restart(1);
    case.fail([2]);
    assert_eq!(
        (case.state(), case.agents(Stage::Cancelled)),
        (RolloutState::Stopped(StopCause::Canary), vec![3, 4, 5, 6])
    );
}

#[test]
fn listed_agent_is_refused_only_if_it_cannot_be_awaited() {
    let mut script = fleet(1);
    let never = script.enroll();
    let list = vec![AgentId::MANAGER, agent(1), never, agent(99)];
    let refused_by = |script: &mut Script, offline| {
        let plan = RolloutPlan { offline, ..script.plan() };
        let issued =
            script.roll_out(Selector::Agents(list.clone()), plan).expect("a list of agents is not refused as a whole");
        issued.refused.iter().map(|refused| (refused.agent.get(), refused.refusal)).collect::<Vec<_>>()
    };
    let impossible = [(0, Refusal::Manager), (99, Refusal::UnknownAgent)];
    assert_eq!(refused_by(&mut script, Offline::Wait), impossible);
    assert_eq!(refused_by(&mut script, Offline::Fail), [impossible[0], (2, Refusal::NotActive), impossible[1]]);
}

#[test]
fn several_groups_or_nodes_are_one_selection() {
    let mut script = fleet(3);
    script.node(2);
    script.connect(agent(2), 2);
    let all = script.roll_out(Selector::Groups(vec!["default".parse().expect("a name"); 2]), script.plan());
    assert_eq!(all.expect("the group exists").targets, [1, 2, 3].map(agent));
    let nodes = Selector::Nodes(["node-2", "node-1"].map(|name| name.parse().expect("a name")).to_vec());
    assert_eq!(script.roll_out(nodes, script.plan()).expect("the nodes exist").targets, [1, 2, 3].map(agent));
    let unknown = Selector::Nodes(["node-1", "nobody"].map(|name| name.parse().expect("a name")).to_vec());
    assert_eq!(script.roll_out(unknown, script.plan()), Err(Refusal::UnknownNode));
}

#[test]
fn unlisted_agents_are_selected_only_if_reachable() {
    let mut script = fleet(1);
    script.enroll();
    let some = || Selector::Among(vec![agent(2), agent(1), agent(9), AgentId::MANAGER, agent(1)]);
    let active = script.roll_out(some(), script.plan()).expect("the command is not refused as a whole");
    assert_eq!((active.targets, active.refused), (vec![agent(1)], vec![]));
    let plan = RolloutPlan { offline: Offline::Wait, ..script.plan() };
    let known = script.roll_out(some(), plan).expect("the command is not refused as a whole");
    assert_eq!((known.targets, known.refused), (vec![agent(1), agent(2)], vec![]));
}

#[test]
fn rollout_without_time_before_its_deadline_is_refused() {
    let mut script = fleet(1);
    let now = script.control.clock();
    let early = RolloutPlan { deadline: now, ..script.plan() };
    assert_eq!(script.roll_out(Selector::All, early), Err(Refusal::NoTimeToSend));
    let late = RolloutPlan { not_before: Some(script.plan().deadline), ..script.plan() };
    assert_eq!(script.roll_out(Selector::All, late), Err(Refusal::NoTimeToSend));
}

#[test]
fn rollout_control_requires_permission_for_all_agents() {
    let mut script = Script::initialized();
    script.node(1);
    [(); 2].into_iter().for_each(|()| _ = script.connected(1));
    for (name, ids) in [("all", &["agent:id:*"][..]), ("some", &["agent:id:001"]), ("others", &["agent:id:009"])] {
        script.user_with(name, &[("allow", &["agent:restart"], ids)]);
    }
    script.node(1);
    script.connect(agent(1), 1);
    script.connect(agent(2), 1);
    let plan = RolloutPlan { max_in_flight: Some(1), ..script.plan() };
    let command = script.roll_out(Selector::All, plan).expect("two agents are active").command;
    for (name, action, outcome) in [
        ("others", RolloutAction::Pause, Outcome::Refused(Refusal::UnknownCommand)),
        ("some", RolloutAction::Pause, Outcome::Refused(Refusal::Denied(crate::base::Action::AgentRestart))),
        ("all", RolloutAction::Pause, Outcome::Done),
        ("all", RolloutAction::Cancel, Outcome::Done),
    ] {
        let request = Change::ControlRollout(ControlRollout { command, action });
        assert_eq!(script.apply_by(name, request), outcome, "{name}");
    }
}

#[test]
fn dry_run_lists_targets_without_issuing() {
    let script = fleet(2);
    let list = Selector::Agents(vec![agent(2), agent(99)]);
    let issue = IssueCommand::new(CommandKind::Restart, list, None, Millis::new(0));
    let roll_out = RollOut { issue, plan: script.plan() };
    let (targets, refused) = script
        .control
        .preview_targets(&roll_out, &crate::security::Permissions::of_the_cluster())
        .expect("a list of agents is not refused as a whole");
    assert_eq!((targets, refused.len()), (vec![agent(2)], 1));
    assert_eq!(script.control.commands().count(), 0);
}

#[test]
fn rollout_control_ignores_finished_and_removed_agents() {
    let mut script = Script::initialized();
    script.user_with("ops", &[("allow", &["agent:restart"], &["agent:id:001", "agent:id:004", "agent:id:005"])]);
    script.node(1);
    (0..5).for_each(|_| _ = script.connected(1));
    let mut case = Case::of(script, Selector::All, |plan| plan.max_in_flight = Some(1));
    let by_ops = |case: &mut Case, action| {
        let (command, author) = (case.command, case.script.author("ops"));
        case.script.pass(1_000);
        case.script.node(1);
        let change = Change::ControlRollout(ControlRollout { command, action });
        case.script.apply(
            change.with_author(crate::security::Author { token_issued_at: case.script.control.clock(), ..author }),
        )
    };
    let denied = Outcome::Refused(Refusal::Denied(crate::base::Action::AgentRestart));
    case.restart(1);
    assert_eq!(by_ops(&mut case, RolloutAction::Pause), denied, "agents 2 and 3 have open deliveries");
    case.restart(2);
    assert_eq!(by_ops(&mut case, RolloutAction::Pause), denied, "the delivery to agent 3 is open");
    case.script.remove(agent(3));
    assert_eq!(
        [RolloutAction::Pause, RolloutAction::Cancel].map(|action| by_ops(&mut case, action)),
        [Outcome::Done, Outcome::Done]
    );
    assert_eq!(case.agents(Stage::Cancelled), [3, 4, 5]);
}

#[test]
fn rollout_allocates_events_for_its_first_step_only() {
    let mut script = fleet(100);
    let plan = RolloutPlan { max_in_flight: Some(2), ..script.plan() };
    script.roll_out(Selector::All, plan).expect("the command is not refused as a whole");
    assert_eq!(script.offered().len(), 2);
    assert!(script.events.capacity() < 50, "room for {}", script.events.capacity());
}
