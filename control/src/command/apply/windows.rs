//! Rollouts and maintenance windows.
//!
//! An agent is *open* while the maintenance windows of all its groups are open, and *closed* otherwise. A rollout skips a closed
//! agent, and awaits it like an offline agent. The rollout checks the agent again only when one of the agent's groups opens,
//! closes or gets other windows, or when the agent's groups change.
//!
//! An agent can report facts that put it into groups without a common open time. Such an agent must not block the rollout for all
//! others, so from [`FeatureLevel::V0_4`] on, the rollout leaves the agent out. A staged version still needs a canary of that
//! agent's kind.

use crate::agent::RefusedAgent;
use crate::agent::apply::selection::SelectedAgents;
use crate::base::{AgentId, CommandId, FeatureLevel, GroupName, Millis, Refusal, Timestamp, WindowRefusal};
use crate::command::{Command, Delivery, Reason, Rollout, RolloutPlan, Stage};
use crate::control::{ApplyContext, Control};
use crate::maintenance_window::{OpenSpan, WindowMode};

/// Longest time from now to which a deadline is extended: 30 days.
const EXTEND_UP_TO: Millis = Millis::from_secs(30 * 86_400);

impl Control {
    /// Returns the plan that a rollout for these agents has if it is issued now: see [`WindowMode::ExtendDeadline`].
    ///
    /// # Errors
    /// If the rollout would have to wait for an agent beyond its deadline, or if none of the agents is ever open.
    pub fn plan_for_windows(&self, plan: RolloutPlan, targets: &[AgentId]) -> Result<RolloutPlan, Refusal> {
        self.plan_and_conflicts(plan, targets).map(|(plan, _)| plan)
    }

    /// Like [`Control::plan_for_windows`], and moves the targets that are never open to the refused agents.
    pub(super) fn fit_to_windows(
        &self,
        plan: RolloutPlan,
        (targets, refused): &mut SelectedAgents,
    ) -> Result<RolloutPlan, Refusal> {
        let (plan, never_open) = self.plan_and_conflicts(plan, targets)?;
        if !never_open.is_empty() {
            targets.retain(|agent| never_open.binary_search(agent).is_err());
            let skipped = |agent| RefusedAgent { agent, refusal: WindowRefusal::NeverOpen(agent).into() };
            refused.extend(never_open.into_iter().map(skipped));
            refused.sort_by_key(|refused| refused.agent);
        }
        Ok(plan)
    }

    /// Returns the plan, and the targets that are never open, in order of their ids.
    fn plan_and_conflicts(
        &self,
        mut plan: RolloutPlan,
        targets: &[AgentId],
    ) -> Result<(RolloutPlan, Vec<AgentId>), Refusal> {
        let extends = plan.windows.take_if(|mode| *mode == WindowMode::ExtendDeadline).is_some();
        if plan.windows == Some(WindowMode::Override) || self.windows.is_empty() {
            return Ok((plan, Vec::new()));
        }
        let start = plan.not_before.unwrap_or(self.clock).max(self.clock);
        let (needed, limit) = (plan.deadline.since(start), self.clock.plus(EXTEND_UP_TO));
        let mut calendar = self.windows.calendar(start);
        let (mut latest, mut never_open) = (None, Vec::new());
        for cohort in self.windows.cohorts(targets.iter().filter_map(|id| self.agents.get(*id)).map(|agent| &**agent)) {
            let Some(&agent) = cohort.agents.first() else { continue };
            let spans = calendar.open_spans(&cohort);
            let Some(first) = spans.first() else {
                never_open.extend(cohort.agents);
                if self.level < FeatureLevel::V0_4 || never_open.len() == targets.len() {
                    return Err(WindowRefusal::NeverOpen(agent).into());
                }
                continue;
            };
            latest = latest.max(Some((first.start, agent)));
            if extends {
                plan.deadline = plan.deadline.max(after_open_time(&spans, needed).min(limit));
            }
        }
        never_open.sort_unstable();
        match latest {
            Some((opens_at, agent)) if opens_at >= plan.deadline => Err(WindowRefusal::OpensTooLate(agent).into()),
            _ => Ok((plan, never_open)),
        }
    }

    /// Cancels the held deliveries of a staged version whose agents are never open.
    ///
    /// This happens at the start and at the deadline. In between, a conflict may last only until an operator has
    /// changed the next group.
    pub(super) fn cancel_never_open(&mut self, id: CommandId, context: &mut ApplyContext) {
        let Some(command) = self.commands.get(id).filter(|_| self.level >= FeatureLevel::V0_4) else { return };
        let start = command.head.rollout.and_then(|rollout| rollout.plan.not_before).unwrap_or_default();
        let mut calendar = self.windows.calendar(start.max(self.clock));
        let closed = self.closed_agents(command).into_iter().filter_map(|id| self.agents.get(id));
        let mut cohorts = self.windows.cohorts(closed.map(|agent| &**agent));
        cohorts.retain(|cohort| calendar.is_never_open(cohort.groups.iter().copied()));
        for agent in cohorts.into_iter().flat_map(|cohort| cohort.agents).collect::<Vec<_>>() {
            self.commands.stop_waiting_for(agent, id);
            self.end(agent, id, Stage::Cancelled, &Reason::WindowsConflict, context);
        }
    }

    /// Lets a rollout release its held deliveries outside their windows.
    pub(super) fn override_windows(&mut self, id: CommandId, context: &mut ApplyContext) {
        let waiting = self.commands.get(id).map(|command| self.closed_agents(command)).unwrap_or_default();
        self.commands.override_windows(id, context.index);
        let deliveries = self.commands.rollouts_of_each(waiting.len());
        for agent in waiting {
            if self.review_or_postpone(agent, deliveries, context) {
                self.end_waiting_for(agent, context);
            }
        }
    }

    /// Finds the agents that rollouts await because of their windows. Snapshots do not contain them.
    pub(crate) fn find_closed_agents(&mut self) {
        let waiting: Vec<_> =
            self.commands.iter().map(|command| (command.head.id, self.closed_agents(command))).collect();
        for (id, agents) in waiting {
            agents.into_iter().for_each(|agent| self.commands.wait_for(agent, id));
        }
    }

    /// Returns the agents with a held delivery that must wait for their windows.
    fn closed_agents(&self, command: &Command) -> Vec<AgentId> {
        if self.windows.is_empty() || command.count(Stage::Held) == 0 {
            return Vec::new();
        }
        let held = command.deliveries.iter().filter(|(_, delivery)| delivery.stage == Stage::Held);
        held.map(|(agent, _)| *agent).filter(|agent| self.is_closed_for(command, *agent)).collect()
    }

    fn is_closed_for(&self, command: &Command, agent: AgentId) -> bool {
        let both = command.head.rollout.zip(self.agents.get(agent));
        both.is_some_and(|(rollout, agent)| self.windows.hold_back(rollout.plan.windows, &agent.groups))
    }

    /// Reviews the members of groups that may have opened or closed.
    pub(crate) fn review_members(&mut self, groups: &[GroupName], context: &mut ApplyContext) {
        if self.commands.may_have_rollout_above(0) {
            let members = groups.iter().flat_map(|group| self.agents.in_group(group)).collect();
            self.review_windows(members, context);
        }
    }

    /// Reviews the agents whose groups this entry has changed.
    pub(super) fn review_regrouped(&mut self, context: &mut ApplyContext) {
        let regrouped = self.agents.take_regrouped();
        if !regrouped.is_empty() && self.commands.may_have_rollout_above(0) {
            self.review_windows(regrouped, context);
        }
    }

    /// Gives open agents their turn, and takes unsent deliveries back from closed ones.
    fn review_windows(&mut self, mut agents: Vec<AgentId>, context: &mut ApplyContext) {
        agents.sort_unstable();
        agents.dedup();
        let deliveries = self.commands.rollouts_of_each(agents.len());
        for agent in agents {
            if !self.review_or_postpone(agent, deliveries, context) {
                continue;
            }
            if self.agents.get(agent).is_some_and(|record| self.windows.hold_back(None, &record.groups)) {
                self.take_back_from_closed(agent, context);
            } else {
                self.end_waiting_for(agent, context);
            }
        }
    }

    /// Holds released deliveries again, unless they were sent once. Otherwise an upgrade that waits for its package could
    /// start hours after the end of the window.
    pub(super) fn take_back_from_closed(&mut self, agent: AgentId, context: &mut ApplyContext) {
        let Some(queue) = self.commands.queue(agent) else { return };
        let is_unsent = |delivery: &Delivery| delivery.stage == Stage::Queued && delivery.sent_at.is_none();
        let must_wait = |command: &Command| {
            self.is_closed_for(command, agent) && command.deliveries.get(&agent).is_some_and(is_unsent)
        };
        let unsent: Vec<CommandId> =
            queue.commands().filter(|id| self.commands.get(*id).is_some_and(|command| must_wait(command))).collect();
        if unsent.is_empty() {
            return;
        }
        let (commands, has_new_head) = self.commands.take_out(agent, &unsent, context.at());
        for id in commands {
            self.commands.progress(id, Rollout::take_back);
            self.commands.update(agent, id, context.at(), |delivery| {
                delivery.stage = Stage::Held;
                delivery.reason = None;
                delivery.coalesced_into = None;
            });
            self.commands.wait_for(agent, id);
            context.concerned.insert(id);
        }
        if has_new_head {
            self.offer(agent, context);
        }
    }
}

/// Returns when the periods have been open for the time `needed`, or the end of the last one.
fn after_open_time(spans: &[OpenSpan], needed: Millis) -> Timestamp {
    let (mut left, mut end) = (needed, Timestamp::default());
    for span in spans {
        let enough = span.start.plus(left);
        if enough <= span.end {
            return enough;
        }
        (left, end) = (enough.since(span.end), span.end);
    }
    end
}
