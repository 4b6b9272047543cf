//! Staged versions: the start and the end of their rollouts. `command::apply::configuration` has the deliveries.
//!
//! A version ends in the entry that ends its command. So no state has a stopped command whose agents still get the
//! staged files.

use std::collections::BTreeSet;

use crate::base::{AgentId, CommandId, FeatureLevel, GroupName, Millis, Refusal, Timestamp, VersionRefusal};
use crate::command::{Command, Configuration, Reason, RolloutState, Stage, StopCause};
use crate::control::{ApplyContext, Control};
use crate::group_version::{GroupVersion, RequireStaging, StagingPlan, StagingRequest, VersionState};
use crate::log::{Event, Outcome};

/// Largest number of staged versions that wait for their commands. So one entry can stage this many groups.
const UNSTARTED_LIMIT: usize = 100;

/// Reads.
impl Control {
    /// Returns the staged version of a group.
    pub fn staged_version(&self, group: &GroupName) -> Option<&GroupVersion> {
        self.versions.staged(group).map(|staged| &staged.version)
    }

    /// Returns whether any group has a staged version.
    pub fn has_staged_versions(&self) -> bool {
        self.versions.has_staged()
    }

    /// Returns the plan for all changes of a group's files, if the group requires staging.
    pub fn required_staging(&self, group: &GroupName) -> Option<StagingPlan> {
        self.versions.plan(group)
    }

    /// Returns the agents that a version staged now would have deliveries for, in order of their ids. Members that never
    /// connected have no files to lose, and can prove nothing.
    pub fn staging_targets(&self, group: &GroupName) -> Vec<AgentId> {
        self.agents.seen_in_group(group).map(|agent| agent.id).collect()
    }

    /// Returns the command of the staged version of a group.
    fn staged_command(&self, group: &GroupName) -> Option<&Command> {
        self.commands.get(self.staged_version(group)?.command()?).map(|command| &**command)
    }

    /// Returns when the next entry is needed, if files wait for the start of their rollout.
    pub(crate) fn next_staged_start(&self) -> Option<Timestamp> {
        let is_needed = !self.versions.unstarted().is_empty() || self.next_untested_group().is_some();
        is_needed.then(|| self.clock.plus(Millis::new(1)))
    }
}

/// Checks before a version is staged.
impl Control {
    /// Returns the settings for a change of this group that has none of its own, if it has to be staged.
    pub(super) fn implied_staging(&self, group: &GroupName) -> Option<StagingRequest> {
        match self.staged_version(group).and_then(|staged| staged.rollout) {
            Some(of_this_entry) if of_this_entry.command.is_none() => Some(of_this_entry.request),
            waiting => self.required_staging(group).or(waiting.map(|it| it.request.plan)).map(StagingRequest::from),
        }
    }

    /// Checks that the group has no staged version, except one that this entry is still adding files to, or one that
    /// only waits for absent members.
    pub(super) fn check_not_staged(&self, group: &GroupName, context: &ApplyContext) -> Result<(), Refusal> {
        match self.staged_version(group) {
            Some(_) if self.staged_command(group).is_some_and(|command| self.waits_only_for_absent(command)) => Ok(()),
            Some(staged) if staged.index != context.index || staged.command().is_some() => {
                Err(VersionRefusal::Staged.into())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn check_requested_plan(&self, group: &GroupName, plan: &StagingPlan) -> Result<(), VersionRefusal> {
        plan.check()?;
        match self.required_staging(group) {
            Some(required) if plan.is_weaker_than(&required, self.agents.group_len(group)) => {
                Err(VersionRefusal::WeakPlan)
            }
            _ => Ok(()),
        }
    }

    /// Checks whether the command for a new staged version can be issued.
    pub(super) fn check_rollout(
        &self,
        group: &GroupName,
        request: &StagingRequest,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        if self.versions.unstarted().contains(group) {
            return Ok(()); // checked with the first file
        }
        if self.versions.unstarted().len() >= UNSTARTED_LIMIT {
            return Err(Refusal::TooManyRollouts);
        }
        let targets = self.staging_targets(group);
        if !request.ignores_windows {
            // The times are searched twice more when the command is issued.
            self.reserve_work(context, || 3 * self.calendar_cost(&targets))?;
        }
        let plan = self.plan_for_windows(request.rollout_plan(context.now), &targets)?;
        // The commands of these versions are issued later, without another check.
        let unstarted: usize = self.versions.unstarted().iter().map(|group| self.agents.group_len(group)).sum();
        let user = context.permissions.user();
        let replaced = self.staged_command(group).filter(|command| command.head.issuer.as_ref() == user);
        let deliveries = unstarted + targets.len().saturating_sub(replaced.map_or(0, |it| it.deliveries.len()));
        self.commands.check_capacity(user, replaced.is_none().then_some(&plan), deliveries)?;
        self.check_delivery_quota(deliveries, &context.permissions)
    }
}

/// Changes.
impl Control {
    pub(crate) fn require_staging(&mut self, require: &RequireStaging, context: &ApplyContext) -> Outcome {
        let RequireStaging { group, plan } = require;
        let checked = self.check_versioned(group).and_then(|()| match plan {
            Some(plan) => plan.check().map_err(Refusal::from),
            None => Ok(()),
        });
        if checked.is_ok() && self.required_staging(group) != *plan {
            self.begin_history(group);
            let was_required = self.required_staging(group).is_some();
            self.versions.set_plan(group, *plan);
            if was_required != plan.is_some() {
                self.review_requirement(group, context);
            }
            self.touch_group(group, context);
        }
        checked.map_or_else(Outcome::Refused, |()| Outcome::Done)
    }

    /// Records a change of a group that leaves its current files as they are.
    pub(super) fn touch_group(&mut self, group: &GroupName, context: &ApplyContext) {
        if let Some(group) = self.groups.get_mut(group) {
            group.revision = context.index;
        }
    }

    /// Continues the commands that this entry affected, and ends the staged versions whose commands have ended.
    pub(crate) fn advance_commands(&mut self, context: &mut ApplyContext) {
        self.defer_skipped_agents(context);
        for id in std::mem::take(&mut self.versions.superseded) {
            self.stop(id, StopCause::Superseded, context);
            self.commands.get(id).into_iter().for_each(|command| announce_rollback(command, context));
        }
        for command in self.advance_rollouts(context) {
            self.conclude_staged_version(&command, context);
        }
        self.record_ended_commands(context);
    }

    /// Starts the rollout of the next staged version that has none, and attends to new members and latecomers. It is
    /// the last step of an entry.
    pub(crate) fn start_staged_version(&mut self, context: &mut ApplyContext) {
        if self.versions.unstarted().is_empty() {
            self.stage_untested_files(context);
        }
        if let Some(group) = self.versions.unstarted().get_min().cloned() {
            self.issue_staged_version(&group, context);
        }
        // Untested files are left to the next entry, because this one may have counted as quick.
        context.concerned.extend(self.note_new_members());
        self.review_latecomers(context);
        if !context.concerned.is_empty() {
            self.advance_commands(context);
        }
    }

    /// Records which groups with untested or staged files have gained members. Returns their commands.
    fn note_new_members(&mut self) -> Vec<CommandId> {
        let (groups, mut commands) = (self.agents.take_grown_groups(), Vec::new());
        if self.level >= FeatureLevel::V0_4 {
            for group in &groups {
                self.look_for_testers(group);
                commands.extend(self.staged_version(group).and_then(GroupVersion::command));
                self.versions.set_grown(group, true);
            }
        }
        commands
    }

    /// Issues the command for the staged version of a group, if it has none. The id of a command is a log index, so this
    /// does nothing if the entry has issued another one.
    pub(super) fn issue_staged_version(&mut self, group: &GroupName, context: &mut ApplyContext) {
        let is_free = self.commands.get(CommandId::new(context.index.get())).is_none();
        let staged = self.staged_version(group).filter(|staged| is_free && staged.command().is_none());
        let Some(GroupVersion { number, author, rollout: Some(rollout), .. }) = staged.cloned() else { return };
        let StagingPlan { soak, report_within, .. } = rollout.request.plan;
        let targets = self.staging_targets(group);
        let plan = rollout.request.rollout_plan(context.now);
        // If windows have changed since the check, the deadline rolls the version back.
        let plan = self.plan_for_windows(plan, &targets).unwrap_or(plan);
        let configuration = Configuration { group: group.clone(), version: number, soak, report_within };
        let command = self.issue_configuration(configuration, &targets, plan, author, context);
        self.versions.start(group, command);
        // Copies of the state share the caches, and in another copy this id may stand for other files.
        self.agents.invalidate_checksums(&BTreeSet::from([group.clone()]));
        self.touch_group(group, context);
    }

    /// Makes the staged version of a finished command the current one, or rolls it back.
    fn conclude_staged_version(&mut self, command: &Command, context: &mut ApplyContext) {
        let (id, Some(configuration)) = (command.head.id, command.head.configuration()) else { return };
        let group = &configuration.group;
        if self.staged_version(group).and_then(GroupVersion::command) != Some(id) {
            return;
        }
        let cause = match command.head.state {
            RolloutState::Stopped(cause) => Some(cause),
            _ => self.missing_proof(command, group, context),
        };
        if let Some(cause) = cause {
            self.commands.set_state(id, RolloutState::Stopped(cause), context.index);
            announce_rollback(command, context);
        }
        let state = cause.map_or(VersionState::Current, VersionState::RolledBack);
        self.end_staged_version(group, state, command.count(Stage::Confirmed), context);
    }

    /// Returns why the version of a finished command must not become current, if there is a reason.
    fn missing_proof(&self, command: &Command, group: &GroupName, context: &ApplyContext) -> Option<StopCause> {
        if command.count(Stage::Confirmed) > 0 {
            return (!self.have_enough_confirmed(command, context)).then_some(StopCause::TooFewConfirmed);
        }
        // An unaffected member gets the files as soon as no later group replaces them.
        let is_required = self.level >= FeatureLevel::V0_4 && self.required_staging(group).is_some();
        let needs_proof = self.agents.seen_in_group(group).any(|agent| {
            is_required || command.deliveries.get(&agent.id).is_none_or(|it| it.reason != Some(Reason::Unaffected))
        });
        (needs_proof || command.failures() > 0).then_some(StopCause::Unproven)
    }

    /// Ends the staged version of a group if it has a command. [`Control::check_not_staged`] must have allowed this.
    ///
    /// # Errors
    /// If the change would exceed its limit of work. Nothing has changed then.
    pub(super) fn supersede_waiting_version(
        &mut self,
        group: &GroupName,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        let Some(command) = self.staged_command(group) else { return Ok(()) };
        // The deliveries are cancelled, and the next command passes over their agents.
        self.reserve_work(context, || {
            command.deliveries.keys().map(|agent| 2 * self.delivery_cost(*agent, false)).sum()
        })?;
        let (id, confirmed) = (command.head.id, command.count(Stage::Confirmed));
        self.versions.superseded.push(id);
        self.end_staged_version(group, VersionState::RolledBack(StopCause::Superseded), confirmed, context);
        Ok(())
    }

    /// Moves the staged version of a group to its history.
    pub(super) fn end_staged_version(
        &mut self,
        group: &GroupName,
        state: VersionState,
        confirmed: u32,
        context: &ApplyContext,
    ) {
        let Some(staged) = self.versions.take_staged(group) else { return };
        let (edits, mut version) = (staged.edits(), staged.version);
        version.state = state;
        if let Some(rollout) = &mut version.rollout {
            (rollout.confirmed, rollout.ended_at) = (confirmed, Some(context.now));
        }
        let edits = if state == VersionState::Current {
            // An undo names the entry of the author's change.
            let replaced = self.write_files(group, edits, version.index, context);
            let untested = self.versions.untested.remove(group);
            if confirmed == 0 {
                let last_tested = untested.map_or(Some(self.current_version(group)), |it| it.last_tested);
                self.withhold_current_files(group, last_tested, context);
            }
            replaced
        } else {
            self.files_changed(&BTreeSet::from([group.clone()]), context);
            edits
        };
        self.record_version_end(group, &version, context);
        self.versions.record(group, version, edits);
    }

    /// Rolls back the staged versions that wait for their commands, for the seed state of a new cluster.
    pub(crate) fn cancel_unstarted_versions(&mut self, context: &ApplyContext) {
        self.note_new_members(); // rules may have moved the agents whose sessions have ended
        while let Some(group) = self.versions.unstarted().get_min().cloned() {
            self.end_staged_version(&group, VersionState::RolledBack(StopCause::Cancelled), 0, context);
        }
    }

    /// Removes the versions of a removed group, and cancels its rollout.
    pub(super) fn remove_versions(&mut self, group: &GroupName, context: &mut ApplyContext) {
        if let Some(command) = self.staged_version(group).and_then(GroupVersion::command) {
            self.stop(command, StopCause::Cancelled, context);
        }
        if let Some(staged) = self.staged_version(group).cloned() {
            let state = VersionState::RolledBack(StopCause::Cancelled);
            self.record_version_end(group, &GroupVersion { state, ..staged }, context);
        }
        self.versions.remove_group(group);
    }
}

/// Tells the nodes that the agents which had the version of a command get the current files again.
fn announce_rollback(command: &Command, context: &mut ApplyContext) {
    let reached = command.deliveries.iter().filter(|(_, delivery)| delivery.sent_at.is_some());
    context.events.extend(reached.map(|(agent, _)| Event::FilesChanged { agent: *agent }));
}

#[cfg(test)]
mod cost_tests;
#[cfg(test)]
mod daemon_tests;
#[cfg(test)]
mod evidence_tests;
#[cfg(test)]
mod kind_tests;
#[cfg(test)]
mod latecomer_tests;
#[cfg(test)]
mod search_tests;
#[cfg(test)]
pub(super) mod testing;
#[cfg(test)]
mod tests;
