//! The command that rolls out a staged version, as a whole. `configuration.rs` judges each of its deliveries.
//!
//! When a version becomes current, the members that have not had their turn get it at once. So from
//! [`FeatureLevel::V0_4`] on, **enough** agents must confirm it: at least one, and at least as many as there are such
//! members. From [`FeatureLevel::V0_5`] on, each affected kind of these members also needs a confirmation. Until then, the
//! command waits for absent members and admits new ones.
//!
//! These latecomers may all differ from the agents that were connected, and may all return in one moment. So a latecomer
//! gets its turn only if the failures stay within the threshold even if all deliveries in flight fail.

use crate::agent::{Agent, Status};
use crate::base::{AgentId, CommandId, FeatureLevel, Millis, Selector, Shared, UserName};
use crate::command::apply::rollout::waits_for;
use crate::command::{
    Command, CommandHead, Configuration, Deliveries, Delivery, Offline, Payload, Reason, Rollout, RolloutPlan,
    RolloutState, Stage, StopCause,
};
use crate::control::{ApplyContext, Control};
use crate::group_version::AwaitedMembers;

/// Time offline after which a staged version no longer waits for a member: 30 days. In many fleets, most registered agents belong
/// to machines that no longer exist.
const GONE_AFTER: Millis = Millis::from_secs(30 * 86_400);

impl Control {
    /// Issues the command for a staged version. The caller has checked the limits. The ids must ascend.
    pub(crate) fn issue_configuration(
        &mut self,
        configuration: Configuration,
        targets: &[AgentId],
        plan: RolloutPlan,
        issuer: Option<UserName>,
        context: &mut ApplyContext,
    ) -> CommandId {
        let id = CommandId::new(context.index.get());
        let canaries = self.version_canaries(&configuration.group, plan, &context.work);
        let head = CommandHead {
            id,
            selector: Shared::new(Selector::Group(configuration.group.clone())),
            issuer,
            issued_at: context.now,
            send_before: plan.deadline,
            revision: context.index,
            rollout: Some(Rollout::new(plan)),
            state: RolloutState::default(),
            listed: 0,
            skipped: 0,
            cancelled_by: None,
            payload: Payload::Configuration { version: Shared::new(configuration), canaries },
        };
        self.forget_old_commands(targets.len());
        let deliveries = Deliveries::all(targets, Delivery::held(context.now, context.index));
        self.commands.insert(Command::new(head, deliveries), context.now);
        self.cancel_never_open(id, context);
        context.concerned.insert(id);
        id
    }

    /// Ends the held deliveries if they are the last open ones, and all their agents are offline. Returns whether it
    /// did. Until enough agents have confirmed the version, the command waits for them instead.
    pub(super) fn pass_over_offline(&mut self, id: CommandId, context: &mut ApplyContext) -> bool {
        let Some(command) = self.commands.get(id).filter(|command| command.in_flight() == 0) else { return false };
        let has_failed = self.level >= FeatureLevel::V0_4 && command.has_failed_so_far();
        let is_done = (has_failed || self.have_enough_confirmed(command, context))
            && !self.has_waiting_agent(command)
            && self.end_version_or_postpone(id, context);
        if is_done {
            self.cancel_deliveries(id, |stage| stage == Stage::Held, &Reason::NotConnected, context);
        }
        is_done
    }

    /// Ends the held deliveries at the deadline. If the version became current now, their agents would get it at once.
    /// So it is rolled back, unless they are all offline or never open.
    pub(super) fn expire_configuration(&mut self, id: CommandId, context: &mut ApplyContext) {
        if self.commands.get(id).is_some_and(|command| command.head.state == RolloutState::Running) {
            self.cancel_never_open(id, context);
        }
        let Some(command) = self.commands.get(id) else { return };
        if command.head.state == RolloutState::Paused || self.has_waiting_agent(command) {
            self.stop(id, StopCause::Deadline, context);
        } else {
            self.cancel_deliveries(id, |stage| stage == Stage::Held, &Reason::NotConnected, context);
        }
    }

    /// Checks whether a held delivery waits for any other reason than an offline agent.
    pub(super) fn has_waiting_agent(&self, command: &Command) -> bool {
        let windows = command.head.rollout.and_then(|rollout| rollout.plan.windows);
        let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
        held.filter_map(|(agent, _)| self.agents.get(*agent))
            .any(|agent| !self.is_absent_member(agent) || self.windows.hold_back(windows, &agent.groups))
    }

    /// Checks whether an agent is offline, and not just changing its node or restarting for another staged version.
    fn is_absent_member(&self, agent: &Agent) -> bool {
        !agent.is_connected()
            && !waits_for(agent, Offline::Fail)
            && self.commands.open_configuration(agent.id).is_none()
    }

    /// Handles the deadline or the stop of a command. A stop also ends the deliveries in flight, because their agents
    /// get the current files again.
    pub(super) fn stop_configuration(&mut self, id: CommandId, context: &mut ApplyContext) {
        if let Some(RolloutState::Stopped(cause)) = self.commands.get(id).map(|command| command.head.state) {
            self.cancel_deliveries(id, |stage| !stage.is_final(), &Reason::Stopped(cause), context);
        }
        context.concerned.insert(id);
    }

    fn cancel_deliveries(
        &mut self,
        id: CommandId,
        is_selected: fn(Stage) -> bool,
        reason: &Reason,
        context: &mut ApplyContext,
    ) {
        let Some(command) = self.commands.get(id) else { return };
        let selected = command.deliveries.iter().filter(|(_, delivery)| is_selected(delivery.stage));
        for agent in selected.map(|(agent, _)| *agent).collect::<Vec<_>>() {
            self.commands.stop_waiting_for(agent, id);
            self.end_configuration(agent, id, Stage::Cancelled, reason, context);
        }
    }
}

/// Members that were absent at the start.
impl Control {
    /// Returns what the command of a staged version waits for, if only absent members remain. It then scans the group.
    pub fn awaited_members(&self, command: &Command) -> Option<AwaitedMembers> {
        self.waits_only_for_absent(command).then(|| {
            let confirmed = command.count(Stage::Confirmed);
            let others = u32::try_from(self.members_without_turn(command).count()).unwrap_or(u32::MAX);
            let needed = others.saturating_sub(confirmed).div_ceil(2);
            let needed = needed.max(u32::try_from(self.untested_kinds(command).len()).unwrap_or(u32::MAX));
            AwaitedMembers { absent: command.count(Stage::Held), needed: needed.max(1) }
        })
    }

    /// Checks whether the command of a staged version can continue only when absent members return.
    pub fn waits_only_for_absent(&self, command: &Command) -> bool {
        let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
        self.level >= FeatureLevel::V0_4
            && command.head.configuration().is_some()
            && command.head.state == RolloutState::Running
            && command.head.rollout.and_then(|rollout| rollout.plan.not_before) <= Some(self.clock)
            && command.in_flight() == 0
            && command.count(Stage::Held) > 0
            && !self.backlog.rollouts.contains(command.head.id)
            && !(self.level >= FeatureLevel::V0_6 && self.backlog.stops.contains(command.head.id))
            && held.filter_map(|(agent, _)| self.agents.get(*agent)).all(|agent| self.is_absent_member(agent))
    }

    /// Checks whether the members that have not had their turn may get the version at once.
    pub(crate) fn have_enough_confirmed(&self, command: &Command, context: &ApplyContext) -> bool {
        self.are_confirmations_the_majority(command) && self.are_all_kinds_tested(command, context)
    }

    /// Checks whether at least as many agents have confirmed the version as members have not had their turn.
    pub(super) fn are_confirmations_the_majority(&self, command: &Command) -> bool {
        let confirmed = command.count(Stage::Confirmed) as usize;
        confirmed > 0
            && (self.level < FeatureLevel::V0_4 || self.members_without_turn(command).nth(confirmed).is_none())
    }

    /// Returns the members that have ever connected, are not gone, and have neither tested the version nor are
    /// unaffected by it.
    pub(super) fn members_without_turn<'a>(&'a self, command: &'a Command) -> impl Iterator<Item = &'a Agent> {
        let lacks_turn = |delivery: &Delivery| {
            matches!(delivery.stage, Stage::Held | Stage::Cancelled) && delivery.reason != Some(Reason::Unaffected)
        };
        let members = command.head.configuration().into_iter().flat_map(|it| self.agents.seen_in_group(&it.group));
        let start = self.clock_jumps.shifted(command.head.issued_at);
        let is_recent = move |at| start.since(self.clock_jumps.shifted(at)) <= GONE_AFTER;
        let members = members.filter(move |agent| agent.disconnected_at().is_none_or(is_recent));
        members.filter(move |agent| command.deliveries.get(&agent.id).is_none_or(lacks_turn)).map(|agent| &**agent)
    }

    /// Adds deliveries for new members, if the command has run out of agents before enough have confirmed. Returns
    /// whether it did.
    pub(super) fn admit_members(&mut self, id: CommandId, context: &ApplyContext) -> bool {
        let Some(command) = self.commands.get(id).filter(|_| self.level >= FeatureLevel::V0_4) else { return false };
        let Some(group) = command.head.configuration().map(|it| it.group.clone()) else { return false };
        // New members of this entry are not noted yet, and the command must not end without them.
        let staged = self.versions.staged(&group).filter(|staged| staged.has_grown || command.is_finished());
        if staged.and_then(|staged| staged.version.command()) != Some(id)
            || command.head.is_over(context.now)
            || command.in_flight() > 0
            || self.have_enough_confirmed(command, context)
        {
            return false;
        }
        // At the limit of work, one delivery keeps the command open for a later entry.
        let is_postponed = !self.allows_deliveries(context);
        let new = self
            .agents
            .seen_in_group(&group)
            .map(|agent| agent.id)
            .filter(|agent| !command.deliveries.contains_key(agent));
        let new: Vec<_> = new.take(if is_postponed { 1 } else { usize::MAX }).collect();
        let fits = self.commands.check_capacity(None, None, new.len()).is_ok();
        self.versions.set_grown(&group, !new.is_empty() && (is_postponed || !fits));
        if new.is_empty() || !fits {
            return false;
        }
        context.work.deliveries.add(new.iter().map(|agent| self.delivery_cost(*agent, false)).sum());
        self.count_search(command.deliveries.len() + new.len(), context);
        self.commands.hold_for(id, &new, context.at());
        if is_postponed {
            self.backlog.rollouts.insert(id, ());
        }
        true
    }

    /// Checks whether an agent is a latecomer that has to wait for the deliveries in flight.
    pub(super) fn is_ahead_of_its_wave(&self, agent: AgentId, id: CommandId) -> bool {
        self.commands.get(id).is_some_and(|command| command.is_late_wave_full() && self.is_latecomer(agent, command))
    }

    /// Checks whether the agent of a held delivery has joined or has been disconnected since the command was issued. One
    /// that has only changed its node is no latecomer, unless its history no longer reaches back to the start.
    fn is_latecomer(&self, agent: AgentId, command: &Command) -> bool {
        let Some(record) = self.agents.get(agent).filter(|_| self.level >= FeatureLevel::V0_4) else { return false };
        let start = command.head.id.get();
        let was_away = record.history.iter().fold(true, |was_away, change| {
            change.status == Status::Disconnected || (was_away && change.index.get() > start)
        });
        was_away || command.deliveries.get(&agent).is_some_and(|delivery| delivery.revision.get() > start)
    }

    /// Checks whether the next agent of a command may be a latecomer that waits.
    pub(super) fn limits_latecomers(&self, id: CommandId) -> bool {
        self.level >= FeatureLevel::V0_4
            && self.commands.get(id).is_some_and(|it| it.head.configuration().is_some() && it.is_late_wave_full())
    }

    /// Continues the commands that limit latecomers, once per entry, because nothing else notices when a waiting latecomer leaves.
    /// The set of awaited agents cannot trigger this step: a replica that has restored a snapshot awaits more agents than the
    /// other replicas.
    pub(crate) fn review_latecomers(&self, context: &mut ApplyContext) {
        let commands = self.versions.all_staged().filter_map(|staged| staged.version.command());
        context.concerned.extend(commands.filter(|id| self.limits_latecomers(*id)));
    }
}

impl Command {
    /// Applies the failure threshold to the agents that have had their turn, so that absent members do not hide failures for days.
    /// Agents that merely fell silent stop the command only if they are the majority, because one closed laptop is a large share
    /// of the first few agents.
    fn has_failed_so_far(&self) -> bool {
        let (confirmed, failures) = (self.count(Stage::Confirmed), self.failures());
        let threshold = self.head.rollout.and_then(|rollout| rollout.plan.stop_after);
        let is_reached = |count| threshold.is_some_and(|it| it.is_reached(count, (confirmed + failures) as usize));
        let is_harmed = |it: &Delivery| matches!(it.reason, Some(Reason::FilesRejected(_) | Reason::DaemonsSilent(_)));
        let harmed = self.deliveries.values().map(|delivery| u32::from(is_harmed(delivery)));
        is_reached(failures) && (failures > confirmed || is_reached(harmed.sum()))
    }

    /// Checks whether latecomers have to wait. Once half of the agents have confirmed, they never do.
    fn is_late_wave_full(&self) -> bool {
        let threshold = self.head.rollout.and_then(|rollout| rollout.plan.stop_after);
        let all = self.deliveries.len() - self.count(Stage::Cancelled) as usize;
        all > 2 * self.count(Stage::Confirmed) as usize
            && threshold.is_some_and(|it| it.is_reached(self.in_flight() + self.failures(), all))
    }
}
