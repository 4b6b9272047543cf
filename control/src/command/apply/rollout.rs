//! Rollouts: commands that are sent in steps. This module selects the next agents, and stops a command after failures.
//!
//! The next delivery is the held one with the lowest agent id whose agent is connected, or is not waited for. Staged
//! versions and upgrades first go to the agents that `canaries` selects. All decisions depend on the state at the end of an
//! entry. A new leader, or a replica that received a snapshot, therefore continues in the same way.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::agent::{Agent, Status, StatusCode};
use crate::base::{Action, AgentId, CommandId, FeatureLevel, Refusal, Timestamp};
use crate::command::{
    Command, ControlRollout, Delivery, KindSearch, Offline, Reason, RollOut, Rollout, RolloutAction, RolloutPlan,
    RolloutState, Stage, StopCause,
};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::Resource;

/// Result of an agent's turn.
enum Next {
    /// The delivery is queued.
    Release(AgentId),
    /// The agent is offline and is not waited for, so the delivery fails.
    Fail(AgentId),
    /// The agent was removed.
    Cancel(AgentId),
}

impl Control {
    pub(crate) fn roll_out(&mut self, roll_out: &RollOut, context: &mut ApplyContext) -> Outcome {
        if let Err(refusal) = roll_out.plan.check_deadline(context.now) {
            return Outcome::Refused(refusal);
        }
        self.issue(&roll_out.issue, Some(roll_out.plan), context)
    }

    /// Continues the commands that this entry affected. Returns those of them that are finished configurations.
    #[must_use = "their staged versions have to end in the same entry"]
    pub(crate) fn advance_rollouts(&mut self, context: &mut ApplyContext) -> Vec<Arc<Command>> {
        self.review_regrouped(context);
        let mut finished = BTreeMap::new();
        while let Some(id) = context.concerned.pop_first() {
            while self.step(id, context) {}
            let command = self.commands.get(id).filter(|it| it.head.configuration().is_some() && it.is_finished());
            finished.extend(command.map(|command| (id, Arc::clone(command))));
        }
        finished.into_values().collect()
    }

    /// Executes one step of a command. Returns `false` if there is nothing to do now.
    fn step(&mut self, id: CommandId, context: &mut ApplyContext) -> bool {
        let Some(command) = self.commands.get(id) else { return false };
        if let Some(cause) = command.stop_cause(context.now) {
            if self.end_version_or_postpone(id, context) {
                self.stop(id, cause, context);
                self.end_canary_round(id, context); // a later step may be one that only some replicas take
            }
            return false;
        }
        self.end_canary_round(id, context);
        let Some(command) = self.commands.get(id) else { return false };
        let is_configuration = command.head.configuration().is_some();
        if is_configuration && command.is_finished() {
            // A finished command cannot wait for a later entry. At the limit of work, the kinds count as untested.
            self.take_search(id);
            let budget = context.work.budget.take(); // other work of the entry must not roll the version back
            _ = self.search_untested(id, KindSearch::START, context);
            context.work.budget = budget;
            return self.admit_members(id, context);
        }
        if is_configuration && command.count(Stage::Held) > 0 && command.head.is_over(context.now) {
            let is_now = self.end_version_or_postpone(id, context);
            if is_now {
                self.expire_configuration(id, context);
            }
            return is_now;
        }
        let Some(rollout) = command.head.rollout.filter(|rollout| {
            command.head.state == RolloutState::Running
                && command.count(Stage::Held) > 0
                && rollout.plan.not_before.is_none_or(|begin| begin <= context.now)
                && rollout.has_capacity(command.in_flight(), command.head.canaries())
                && !self.backlog.rollouts.contains(id)
                && !self.backlog.stops.contains(id)
                && self.backlog.reviews.is_empty()
        }) else {
            return false;
        };
        let are_canaries_due = command.head.canaries().is_some_and(|canaries| canaries.are_due);
        let search = self.take_search(id);
        if are_canaries_due {
            return self.release_canaries(id, search, context);
        }
        match self.next_held(id, rollout.plan) {
            None if !is_configuration => return false,
            None => {
                if let Err(search) = self.search_untested(id, search, context) {
                    self.postpone_search(id, search);
                    return false;
                }
                return self.admit_members(id, context) || self.pass_over_offline(id, context);
            }
            // A failure could not be attributed to one of two staged versions.
            Some(Next::Release(agent)) if is_configuration && self.commands.open_configuration(agent).is_some() => {
                self.commands.wait_for(agent, id);
            }
            Some(Next::Release(agent)) if self.must_postpone_kind(id, context) => {
                self.postpone_turn(agent, id);
                return false;
            }
            Some(Next::Release(agent)) if self.must_be_canary(agent, id, context) => {
                self.commands.put_back_held(agent, id);
                self.commands.change_canaries(id, |canaries| canaries.are_due = true);
            }
            Some(Next::Release(agent)) if is_configuration && self.is_ahead_of_its_wave(agent, id) => {
                self.commands.put_back_held(agent, id);
                return false;
            }
            Some(Next::Release(agent) | Next::Fail(agent) | Next::Cancel(agent))
                if !self.count_step(agent, is_configuration.then_some(id), context) =>
            {
                self.postpone_turn(agent, id);
                return false;
            }
            Some(Next::Release(agent)) if is_configuration => self.release_configuration(agent, id, context),
            Some(Next::Release(agent)) => self.release(agent, id, context),
            Some(Next::Fail(agent)) => self.fail_absent(agent, id, context),
            Some(Next::Cancel(agent)) => self.end(agent, id, Stage::Cancelled, &Reason::AgentRemoved, context),
        }
        true
    }

    /// Leaves the turn of an agent to a later tick.
    fn postpone_turn(&mut self, agent: AgentId, id: CommandId) {
        self.commands.put_back_held(agent, id);
        self.backlog.rollouts.insert(id, ());
    }

    /// Counts the work for one step of a delivery, or returns `false` if the step must wait for a later entry. `staged` is the
    /// command's id if the command rolls out a staged version.
    pub(super) fn count_step(&self, agent: AgentId, staged: Option<CommandId>, context: &mut ApplyContext) -> bool {
        if !context.work.is_limited {
            return true;
        }
        if !self.allows_deliveries(context) {
            return false;
        }
        context.work.deliveries.add(self.delivery_cost(agent, staged.is_some()));
        let bundles = staged.and_then(|command| Some((self.agents.get(agent)?, command)));
        bundles.is_none_or(|(agent, command)| self.count_checksums(agent, command, &mut context.work))
    }

    /// Returns the next delivery and what to do with it.
    fn next_held(&mut self, id: CommandId, plan: RolloutPlan) -> Option<Next> {
        self.commands.next_held(id, |agent| match self.agents.get(agent) {
            None => Some(Next::Cancel(agent)),
            Some(record) if self.windows.hold_back(plan.windows, &record.groups) => None,
            Some(record) if record.is_connected() => Some(Next::Release(agent)),
            Some(record) if waits_for(record, plan.offline) => None,
            Some(_) => Some(Next::Fail(agent)),
        })
    }

    pub(super) fn release(&mut self, agent: AgentId, id: CommandId, context: &mut ApplyContext) {
        let Some(kind) = self.commands.get(id).map(|command| command.head.kind()) else { return };
        let coalesced_into = self.enqueue(agent, id, kind, context);
        self.commands.update(agent, id, context.at(), |delivery| {
            delivery.stage = Stage::Queued;
            delivery.coalesced_into = coalesced_into;
        });
        self.commands.progress(id, |rollout| rollout.released += 1);
    }

    fn fail_absent(&mut self, agent: AgentId, id: CommandId, context: &mut ApplyContext) {
        self.end(agent, id, Stage::Expired, &Reason::NotConnected, context);
        self.commands.progress(id, |rollout| rollout.absent += 1);
    }

    /// Takes unsent deliveries of rollouts back from an agent that cannot receive them now, so that other agents can use
    /// their place. The agent gets its next turn when it connects, or the delivery fails. If an earlier delivery to the
    /// agent was sent and is still open, nothing changes: an agent that restarts disconnects and returns.
    pub(crate) fn take_back_from_absent(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.agents.get(agent).is_none_or(|agent| agent.is_connected()) {
            return;
        }
        let Some(queue) = self.commands.queue(agent) else { return };
        let Some(head) = queue.head().filter(|head| head.sent().is_none()) else { return };
        let number = head.attempts();
        let of_plans: Vec<_> =
            queue.commands().filter(|id| self.plan_of(*id).is_some() && !self.backlog.stops.contains(*id)).collect();
        if of_plans.is_empty()
            || self.waits_for_restart(agent, &of_plans, context)
            || !self.review_or_postpone(agent, of_plans.len(), context)
        {
            return;
        }
        let (commands, _) = self.commands.take_out(agent, &of_plans, context.at());
        for id in commands {
            // The next attempt needs a higher number than all earlier attempts in this queue, including attempts for other
            // commands.
            self.commands.update(agent, id, context.at(), |delivery| delivery.attempts = delivery.attempts.max(number));
            self.hold_or_fail(agent, id, context);
        }
    }

    fn hold_or_fail(&mut self, agent: AgentId, id: CommandId, context: &mut ApplyContext) {
        let Some(offline) = self.plan_of(id).map(|plan| plan.offline) else { return };
        let is_awaited = self.agents.get(agent).is_some_and(|agent| waits_for(agent, offline));
        let reason = self.commands.update(agent, id, context.at(), |delivery| delivery.reason.clone()).flatten();
        match (is_awaited, reason) {
            (false, Some(reason @ Reason::Refused(_))) => self.end(agent, id, Stage::Failed, &reason, context),
            (false, _) => {
                self.commands.progress(id, Rollout::take_back);
                self.fail_absent(agent, id, context);
            }
            (true, _) => {
                self.commands.progress(id, Rollout::take_back);
                self.commands.update(agent, id, context.at(), |delivery| {
                    delivery.stage = Stage::Held;
                    delivery.reason = None;
                    delivery.coalesced_into = None;
                });
                self.commands.wait_for(agent, id);
                context.concerned.insert(id);
            }
        }
    }

    pub(super) fn plan_of(&self, id: CommandId) -> Option<RolloutPlan> {
        self.commands.get(id).and_then(|command| command.head.rollout).map(|rollout| rollout.plan)
    }

    /// Wakes the rollouts that await this agent, because the agent has connected or will not connect.
    pub(crate) fn end_waiting_for(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let commands = self.commands.end_waiting_for(agent);
        context.concerned.extend(commands.into_iter().filter(|id| !self.limits_latecomers(*id)));
    }

    /// Cancels the held deliveries of a removed agent whose id is registered again. Their issuers may have no permission
    /// for the new registration.
    ///
    /// The removal itself leaves them to their turns, because one entry can remove all agents of all rollouts. A staged
    /// version keeps its delivery: it is for the members of a group, and checks the membership at the agent's turn.
    pub(crate) fn cancel_held_of_removed(&mut self, agent: AgentId, context: &mut ApplyContext) {
        if self.level < FeatureLevel::V0_7 {
            return;
        }
        let holds = |command: &&Arc<Command>| {
            command.head.configuration().is_none()
                && command.deliveries.get(&agent).is_some_and(|delivery| delivery.stage == Stage::Held)
        };
        let held: Vec<_> = self.commands.rollouts().filter(holds).map(|command| command.head.id).collect();
        context.work.deliveries.add(held.len() * self.delivery_cost(agent, false));
        for id in held {
            self.commands.stop_waiting_for(agent, id);
            self.end(agent, id, Stage::Cancelled, &Reason::AgentRemoved, context);
        }
    }

    /// Rebuilds the set of awaited agents, which snapshots do not store.
    pub(crate) fn find_awaited(&mut self) {
        self.commands.find_awaited(|agent, offline| {
            let is_awaited = |agent: &Arc<Agent>| !agent.is_connected() && waits_for(agent, offline);
            self.agents.get(agent).is_some_and(is_awaited)
        });
    }

    pub(crate) fn control_rollout(&mut self, change: &ControlRollout, context: &mut ApplyContext) -> Outcome {
        match self.change_rollout_state(change, context) {
            Ok(()) => Outcome::Done,
            Err(refusal) => Outcome::Refused(refusal),
        }
    }

    fn change_rollout_state(&mut self, change: &ControlRollout, context: &mut ApplyContext) -> Result<(), Refusal> {
        let id = change.command;
        let command = self.authorize_control(id, context)?;
        let holds = command.count(Stage::Held) > 0;
        match (change.action, command.head.state) {
            (RolloutAction::Cancel, RolloutState::Stopped(StopCause::Cancelled)) => {}
            (_, RolloutState::Stopped(_)) => return Err(Refusal::NoWaitingDelivery),
            (RolloutAction::Cancel, _) if !command.is_finished() => self.stop(id, StopCause::Cancelled, context),
            (RolloutAction::Pause, _) if holds => self.commands.set_state(id, RolloutState::Paused, context.index),
            (RolloutAction::Resume, _) if holds => {
                self.commands.set_state(id, RolloutState::Running, context.index);
                context.concerned.insert(id);
            }
            (RolloutAction::OverrideWindows, _) if holds => self.override_windows(id, context),
            _ => return Err(Refusal::NoWaitingDelivery),
        }
        Ok(())
    }

    /// Returns the command if the author may issue it for all agents with an open delivery. An author without the
    /// permission for any of its agents does not learn that it exists. A configuration needs the permission for its group.
    fn authorize_control(&self, id: CommandId, context: &ApplyContext) -> Result<&Command, Refusal> {
        let command = self.commands.get(id).ok_or(Refusal::UnknownCommand)?;
        if let Some(configuration) = command.head.configuration() {
            let authorize = |action| context.permissions.authorize(action, Resource::Group(&configuration.group));
            return match authorize(Action::GroupUpdateConfig) {
                Ok(()) => Ok(command),
                Err(refusal) if authorize(Action::GroupRead).is_ok() => Err(refusal),
                Err(_) => Err(Refusal::UnknownCommand),
            };
        }
        let scope = context.permissions.scope(command.head.kind().action());
        if scope.has_all_agents() {
            return Ok(command);
        }
        self.check_lookups(&scope, command.deliveries.keys().copied(), context)?;
        let (mut is_known, mut is_denied) = (false, false);
        for (agent, delivery) in &command.deliveries {
            let may = self.may(&scope, *agent);
            is_known |= may;
            is_denied |= !may && !delivery.stage.is_final() && self.agents.get(*agent).is_some();
            if is_known && is_denied {
                return Err(Refusal::Denied(scope.action()));
            }
        }
        if is_known { Ok(command) } else { Err(Refusal::UnknownCommand) }
    }

    /// Stops a command: its unsent deliveries end.
    pub(crate) fn stop(&mut self, id: CommandId, cause: StopCause, context: &mut ApplyContext) {
        if cause == StopCause::Cancelled && self.level >= FeatureLevel::V0_4 {
            self.commands.set_cancelled_by(id, context.permissions.user());
        }
        self.commands.set_state(id, RolloutState::Stopped(cause), context.index);
        self.stop_sending(&[id], context);
    }
}

/// Checks whether an offline agent gets its turn later. If the agent lost its node, it is expected on another one: the
/// loss of a node fails no command. This ends when the agent is disconnected, because it connected to no other node.
///
/// Before [`FeatureLevel::FLEET_MAINTENANCE`], agents were disconnected at
/// once, and their history has no reason. Rollouts wait for them until the deadline.
pub(super) fn waits_for(agent: &Agent, offline: Offline) -> bool {
    let is_gone =
        || agent.history.last().is_some_and(|last| last.status == Status::Disconnected && last.reason.is_some());
    offline == Offline::Wait || (agent.status_code == StatusCode::NodeLost && !is_gone())
}

impl Command {
    /// Returns the reason to stop the command now, if there is one. Expired and finished commands are not stopped.
    ///
    /// A configuration is stopped even then, because its version would otherwise become current. Its percentage leaves
    /// out the cancelled deliveries, so that offline agents do not hide failures.
    pub(super) fn stop_cause(&self, now: Timestamp) -> Option<StopCause> {
        let (is_over, left_out) = match self.head.configuration() {
            Some(_) => (matches!(self.head.state, RolloutState::Stopped(_)), self.count(Stage::Cancelled) as usize),
            None => (self.head.is_over(now) || self.is_finished(), 0),
        };
        let rollout = self.head.rollout.filter(|_| !is_over)?;
        let failures = self.failures();
        let threshold = rollout.plan.stop_after;
        let is_reached = threshold.is_some_and(|it| it.is_reached(failures, self.deliveries.len() - left_out));
        let has_failed_canary = failures > rollout.absent
            && self.head.canaries().map_or(rollout.is_with_canaries(), |canaries| {
                let mut agents = canaries.round.iter().flat_map(|round| &round.agents);
                agents.any(|agent| self.deliveries.get(agent).is_some_and(Delivery::is_failed_canary))
            });
        // A group's history names the failed canary, so `StopCause::Canary` wins even if that one failure also reaches the
        // threshold.
        if is_reached && !(has_failed_canary && self.head.configuration().is_some()) {
            return Some(StopCause::Failures);
        }
        has_failed_canary.then_some(StopCause::Canary)
    }
}

#[cfg(test)]
mod offline_tests;
#[cfg(test)]
mod tests;
