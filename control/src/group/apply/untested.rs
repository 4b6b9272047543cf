//! Current files of a group that requires staging, while no agent has had them.
//!
//! A group without members takes new files at once, because nobody could test them. They are **untested**, and no bundle
//! contains them. So it does not matter how an agent enters the group. When the first one has, the last tested files
//! become current again, and the untested ones become an ordinary staged version.

use std::collections::BTreeSet;

use crate::agent::{Agent, Status};
use crate::base::{Epoch, FeatureLevel, GroupName, MILLISECOND, ShortText, VersionNumber};
use crate::command::StopCause;
use crate::control::{ApplyContext, Control};
use crate::group::{Group, GroupFile};
use crate::group_version::{
    Edits, Files, GroupVersion, StagingRequest, Untested, UntestedGroups, VersionRollout, VersionState,
};

/// Work of a change above which its entry leaves the staging of untested files to the next one.
const SMALL_CHANGE: usize = 50 * MILLISECOND;

/// Reads.
impl Control {
    /// Returns whether the current files of a group wait for its first member, and then go out as a rollout.
    pub fn has_untested_files(&self, group: &GroupName) -> bool {
        self.versions.untested.contains(group)
    }

    /// Returns whether one of the next entries may start a rollout for this group, without another request.
    pub fn expects_rollout(&self, group: &GroupName) -> bool {
        let may_gain_members = self.group_rules.checked_agents().is_some() && self.group_rules.get(group).is_some();
        let is_next =
            |untested: Untested| if untested.is_due { self.next_untested_group().is_some() } else { may_gain_members };
        self.versions.unstarted().contains(group) || self.versions.untested.get(group).is_some_and(is_next)
    }

    /// Returns the group whose untested files are staged next, with the settings, if the limits allow another rollout.
    pub(super) fn next_untested_group(&self) -> Option<(GroupName, StagingRequest)> {
        let group = self.versions.untested.due().iter().find(|group| self.staged_version(group).is_none())?;
        let request = StagingRequest::from(self.required_staging(group)?);
        self.commands
            .check_capacity(None, Some(&request.rollout_plan(self.clock)), self.agents.group_len(group))
            .ok()?;
        Some((group.clone(), request))
    }

    /// Checks whether a member may run files of the group. An imported agent may have them from its former manager.
    fn may_have_files(&self, agent: &Agent, group: &Group) -> bool {
        if agent.epoch == Epoch::default() {
            agent.status != Status::NeverConnected || (self.imported_at.is_some() && agent.registered_from.is_none())
        } else {
            agent.disconnected_at().is_none_or(|at| at >= group.created_at)
        }
    }

    /// Returns the edits that turn the current files of a group into these.
    fn edits_towards(&self, group: &GroupName, files: Files) -> Edits {
        let mut edits: Edits = self.files.of(group).map(|file| (file.path.clone(), None)).collect();
        edits.extend(files.into_iter().map(|(path, content)| (path, Some(content))));
        edits.retain(|path, content| self.files.get(group, path).map(|file| &file.content) != content.as_ref());
        edits
    }
}

/// Changes.
impl Control {
    /// Decides whether the current files are untested, after the group has begun or ceased to require staging. Files
    /// that a member may run already are never withheld.
    pub(crate) fn review_requirement(&mut self, name: &GroupName, context: &ApplyContext) {
        let Some(group) = self.group(name).filter(|_| self.required_staging(name).is_some()) else {
            return self.stop_withholding(name, context);
        };
        if self.agents.in_group(name).filter_map(|id| self.agents.get(id)).any(|it| self.may_have_files(it, group)) {
            return;
        }
        let is_tested = |version: &GroupVersion| {
            matches!(version.state, VersionState::Current | VersionState::Replaced)
                && version.rollout.is_some_and(|rollout| rollout.confirmed > 0)
        };
        let last_tested = self.group_versions(name).into_iter().find(is_tested).map(|version| version.number);
        if last_tested != Some(self.current_version(name)) {
            self.withhold_current_files(name, last_tested, context);
        }
    }

    /// Marks the current files of a group as untested, if it requires staging and has more than a new group.
    pub(super) fn withhold_current_files(
        &mut self,
        group: &GroupName,
        last_tested: Option<VersionNumber>,
        context: &ApplyContext,
    ) {
        if self.level >= FeatureLevel::V0_4
            && self.required_staging(group).is_some()
            && !self.files.of(group).all(|file| self.is_empty_agent_conf(file))
        {
            self.versions.untested.insert(group, Untested { last_tested, is_due: false });
            self.look_for_testers(group);
            self.files_changed(&BTreeSet::from([group.clone()]), context);
        }
    }

    fn stop_withholding(&mut self, group: &GroupName, context: &ApplyContext) {
        if self.versions.untested.remove(group).is_some() {
            self.files_changed(&BTreeSet::from([group.clone()]), context);
        }
    }

    /// Records whether a group with untested files has a member that can test them.
    pub(super) fn look_for_testers(&mut self, group: &GroupName) {
        if let Some(untested) = self.versions.untested.get(group) {
            let is_due = self.agents.seen_in_group(group).next().is_some();
            self.versions.untested.insert(group, Untested { is_due, ..untested });
        }
    }

    /// Stages the untested files of one group that has got a member.
    pub(super) fn stage_untested_files(&mut self, context: &ApplyContext) {
        let next = self.next_untested_group().filter(|_| context.work.change.get() <= SMALL_CHANGE);
        let Some((ref group, request)) = next else { return };
        self.look_for_testers(group); // they may have left since an earlier entry
        let Some(Untested { last_tested, is_due: true }) = self.versions.untested.get(group) else { return };
        let Some(untested) = self.group_version(group, self.current_version(group)) else { return };
        context
            .work
            .count_file_pass(self.level, 5 * self.files.of(group).map(|file| file.content.len()).sum::<usize>());
        // The shares of the entry's author do not apply.
        let context = &ApplyContext::new(context.index, context.now, self.level);
        self.stop_withholding(group, context);
        let (restores, edits) = self.return_to_tested(group, last_tested, context);
        if edits.is_empty() {
            return;
        }
        // Both versions keep the index of the author's change: an undo of this entry concerns its agents.
        let withheld = self.write_files(group, edits, untested.index, context);
        for path in withheld.keys() {
            // An undo of the author's change must not bring the untested content back.
            if let Some(file) = self.files.get(group, path).cloned() {
                self.files.insert(group, GroupFile { previous: None, ..file });
            }
        }
        let tested = GroupVersion {
            number: self.versions.number_at(group, context.index, true),
            index: untested.index,
            author: None,
            created_at: context.now,
            message: Some(ShortText::truncated(&format!("until members have tested version {}", untested.number))),
            state: VersionState::Current,
            restores,
            rollout: None,
        };
        let staged = GroupVersion {
            number: tested.number.next(),
            created_at: context.now,
            state: VersionState::Staged,
            restores: Some(untested.number),
            rollout: Some(VersionRollout { request, command: None, confirmed: 0, ended_at: None }),
            ..untested
        };
        self.versions.record(group, tested, withheld.clone());
        self.versions.stage(group, staged, withheld, &self.files);
        self.note_secrets(group, context);
        // A request for this rollout would be refused.
        if self.reserve_work(context, || 3 * self.calendar_cost(&self.staging_targets(group))).is_err() {
            self.end_staged_version(group, VersionState::RolledBack(StopCause::Unproven), 0, context);
        }
    }

    /// Returns the last tested version, and the edits that restore it. If it is not stored or does not fit, the edits
    /// leave the files of a new group.
    fn return_to_tested(
        &self,
        group: &GroupName,
        tested: Option<VersionNumber>,
        context: &ApplyContext,
    ) -> (Option<VersionNumber>, Edits) {
        let files = tested.and_then(|number| self.version_files(group, number));
        match files.map(|files| self.edits_towards(group, files)) {
            Some(edits) if self.check_space(group, &edits, context).is_ok() => (tested, edits),
            _ => {
                let files = UntestedGroups::substitute().values().map(|file| (file.path.clone(), file.content.clone()));
                (None, self.edits_towards(group, files.collect()))
            }
        }
    }
}

#[cfg(test)]
mod tests;
