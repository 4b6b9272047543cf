//! Versions of a group: each change of its files is one, and each stored one can be restored.

use std::collections::BTreeSet;

use crate::agent::Agent;
use crate::base::{FeatureLevel, GroupName, LogIndex, Refusal, ShortText, VersionNumber, VersionRefusal};
use crate::control::{ApplyContext, Control};
use crate::group::{Directory, EMPTY_AGENT_CONF, FileContent, FilePath, GroupFile, GroupFiles};
use crate::group_version::{
    ChangeGroupFiles, ConfigurationPart, Edits, FileDiff, FileEdit, Files, GroupVersion, NewFiles, NewVersion,
    StagingRequest, VersionRollout, VersionState,
};
use crate::log::Outcome;

/// Largest number of edits in one change. It allows to replace the largest number of files by others.
const EDITS_LIMIT: usize = 2 * GroupFiles::COUNT_LIMIT + 1;

/// What a change says about its version. Changes of single files say nothing.
#[derive(Default)]
pub(super) struct VersionDetails {
    message: Option<ShortText>,
    restores: Option<VersionNumber>,
    staging: Option<StagingRequest>,
}

/// Changes.
impl Control {
    pub(crate) fn change_group_files(&mut self, change: &ChangeGroupFiles, context: &mut ApplyContext) -> Outcome {
        match self.set_group_files(change, context) {
            Ok(version) if version.is_new => {
                self.issue_staged_version(&change.group, context);
                let command = self.staged_version(&change.group).and_then(GroupVersion::command);
                Outcome::Version(NewVersion { command, ..version })
            }
            Ok(version) => Outcome::Version(version),
            Err(refusal) => Outcome::Refused(refusal),
        }
    }

    /// Changes all files or none, directly or as a staged version. It checks no permission. The rollout starts at the
    /// end of the entry.
    pub(crate) fn set_group_files(
        &mut self,
        change: &ChangeGroupFiles,
        context: &ApplyContext,
    ) -> Result<NewVersion, Refusal> {
        let group = &change.group;
        self.check_versioned(group)?;
        let staged = self.staged_version(group).filter(|it| self.level >= FeatureLevel::V0_4 && it.command().is_some());
        let superseded = staged.map(|staged| staged.number);
        if change.based_on.is_some_and(|read| read != self.current_version(group) && Some(read) != superseded) {
            return Err(VersionRefusal::Outdated.into());
        }
        if let Some(request) = &change.staging {
            self.check_requested_plan(group, &request.plan)?;
        }
        let known = self.newest_directory(group);
        let (wanted, restores) = match &change.files {
            NewFiles::Edits(edits) => (by_path(edits)?, None),
            NewFiles::Version(number) => {
                let files = self.version_files(group, *number).ok_or(VersionRefusal::Unknown)?;
                let mut edits: Edits = known.keys().map(|path| (path.clone(), None)).collect();
                edits.extend(files.into_iter().map(|(path, content)| (path, Some(content))));
                (edits, Some(*number))
            }
        };
        let edits = effective(wanted, &known);
        if edits.is_empty() {
            let staged = self.staged_version(group);
            let number = staged.map_or_else(|| self.current_version(group), |staged| staged.number);
            return Ok(NewVersion { number, is_new: false, command: staged.and_then(GroupVersion::command) });
        }
        self.check_not_staged(group, context)?;
        if change.based_on.zip(superseded).is_some_and(|(read, superseded)| read != superseded) {
            return Err(VersionRefusal::Staged.into()); // the author has not seen what the change would replace
        }
        edits.values().flatten().try_for_each(FileContent::check)?;
        check_paths(&edits, &known)?;
        self.check_space(group, &edits, context)?;
        let details = VersionDetails { message: change.message.clone(), restores, staging: change.staging };
        let number = self.add_version(group, edits, details, context)?;
        Ok(NewVersion { number, is_new: true, command: None })
    }

    /// Checks that the group exists, and that the log has versions.
    pub(super) fn check_versioned(&self, group: &GroupName) -> Result<(), Refusal> {
        self.group(group).ok_or(Refusal::UnknownGroup)?;
        if self.level >= FeatureLevel::V0_3 { Ok(()) } else { Err(Refusal::Incomplete) }
    }

    /// Returns the files that changes of a group are compared with: the staged ones, or else the current ones.
    pub(super) fn newest_directory(&self, group: &GroupName) -> Directory {
        let staged = self.versions.staged(group).map(|staged| staged.directory());
        staged.or_else(|| self.files.directory(group)).cloned().unwrap_or_default()
    }

    /// Applies valid edits, or stages them. A staged version that only waits for absent members ends, and the new one
    /// takes over its edits.
    pub(super) fn add_version(
        &mut self,
        group: &GroupName,
        mut edits: Edits,
        details: VersionDetails,
        context: &ApplyContext,
    ) -> Result<VersionNumber, Refusal> {
        self.check_first_secret(group, &edits)?;
        let mut staging = details.staging.or_else(|| self.implied_staging(group));
        if let Some(waiting) = self.versions.staged(group).filter(|staged| staged.version.command().is_some()) {
            let newer = std::mem::replace(&mut edits, waiting.edits());
            edits.extend(newer);
            edits.retain(|path, content| self.files.get(group, path).map(|file| &file.content) != content.as_ref());
            staging = staging.filter(|_| !edits.is_empty()); // a return to the current files needs no test
        }
        if let Some(request) = &staging {
            self.check_rollout(group, request, context)?;
        }
        self.supersede_waiting_version(group, context)?;
        self.begin_history(group);
        let version = self.new_version(group, VersionDetails { staging, ..details }, context);
        let number = version.number;
        if staging.is_some() {
            self.versions.stage(group, version, edits, &self.files);
            self.note_secrets(group, context);
            self.touch_group(group, context);
        } else {
            let replaced = self.write_files(group, edits, context.index, context);
            self.versions.record(group, version, replaced);
        }
        Ok(number)
    }

    /// Stores the first version of a group before its first change. Earlier feature levels have no history, and then
    /// nothing is recorded for the group.
    pub(super) fn begin_history(&mut self, group: &GroupName) {
        if let Some(group) = self.groups.get(group).filter(|_| self.level >= FeatureLevel::V0_3) {
            self.versions.begin_history(group);
        }
    }

    pub(super) fn new_version(
        &self,
        group: &GroupName,
        details: VersionDetails,
        context: &ApplyContext,
    ) -> GroupVersion {
        let VersionDetails { message, restores, staging } = details;
        GroupVersion {
            number: self.versions.number_at(group, context.index, staging.is_some()),
            index: context.index,
            author: context.permissions.user().cloned(),
            created_at: context.now,
            message,
            state: if staging.is_some() { VersionState::Staged } else { VersionState::Current },
            restores,
            rollout: staging.map(|request| VersionRollout { request, command: None, confirmed: 0, ended_at: None }),
        }
    }

    /// Changes the current files of a group. Returns their former contents.
    pub(super) fn write_files(
        &mut self,
        group: &GroupName,
        edits: Edits,
        revision: LogIndex,
        context: &ApplyContext,
    ) -> Edits {
        let mut replaced = Edits::new();
        for (path, content) in edits {
            replaced.insert(path.clone(), self.files.get(group, &path).map(|file| file.content.clone()));
            if let Some(content) = content {
                let previous = self.previous_content(group, &path, context);
                self.files.insert(group, GroupFile { path, content, revision, previous });
            } else {
                self.files.remove(group, &path);
            }
        }
        self.files_changed(&BTreeSet::from([group.clone()]), context);
        replaced
    }
}

/// Reads.
impl Control {
    /// Returns the stored versions of a group, the newest first. An unknown group has none.
    pub fn group_versions(&self, group: &GroupName) -> Vec<GroupVersion> {
        self.group(group).map(|group| self.versions.of(group)).unwrap_or_default()
    }

    /// Returns one version of a group, if it is stored.
    pub fn group_version(&self, group: &GroupName, number: VersionNumber) -> Option<GroupVersion> {
        self.group_versions(group).into_iter().find(|version| version.number == number)
    }

    /// Returns the number of the current version of a group.
    pub fn current_version(&self, group: &GroupName) -> VersionNumber {
        self.versions.current(group)
    }

    /// Returns all files of a version, if it is stored.
    pub fn version_files(&self, group: &GroupName, number: VersionNumber) -> Option<Files> {
        self.group(group).and_then(|_| self.versions.files(group, number, &self.files))
    }

    /// Returns how a version differs from the one that was current before it. It is `None` if that is not stored.
    pub fn version_diff(&self, group: &GroupName, number: VersionNumber) -> Option<Vec<FileDiff>> {
        self.versions.diff(group, number, &self.files)
    }

    /// Returns the files that the groups of an agent contribute to its bundle, in order of their paths, and then in the
    /// order of the groups.
    pub fn configuration_of(&self, agent: &Agent) -> Vec<ConfigurationPart> {
        let released = self.released_commands(agent);
        let Some(bundle) = self.bundle_with(&agent.groups, &released) else { return Vec::new() };
        let is_released = |staged: &&GroupVersion| staged.command().is_some_and(|id| released.contains(&id));
        let parts = bundle.sources().into_iter().map(|(group, file, is_used)| {
            let staged = self.staged_version(group).filter(is_released);
            ConfigurationPart {
                path: file.path.clone(),
                group: group.clone(),
                version: staged.map_or_else(|| self.current_version(group), |staged| staged.number),
                is_staged: staged.is_some(),
                is_used,
                content: file.content.clone(),
            }
        });
        parts.collect()
    }
}

fn by_path(edits: &[FileEdit]) -> Result<Edits, Refusal> {
    if edits.len() > EDITS_LIMIT {
        return Err(Refusal::FilesFull);
    }
    let by_path: Edits = edits.iter().map(|edit| (edit.path.clone(), edit.content.clone())).collect();
    if by_path.len() == edits.len() { Ok(by_path) } else { Err(VersionRefusal::DuplicatePath.into()) }
}

/// Returns the paths that exist after the edits. Some may be repeated.
fn paths_after<'a>(edits: &'a Edits, known: &'a Directory) -> impl Iterator<Item = &'a FilePath> {
    known.keys().chain(edits.keys()).filter(move |path| edits.get(*path).is_none_or(Option::is_some))
}

/// Returns the edits that change a file. If they leave no `agent.conf`, an empty one is added.
fn effective(mut edits: Edits, known: &Directory) -> Edits {
    let agent_conf = FilePath::agent_conf();
    if !paths_after(&edits, known).any(|path| *path == agent_conf || path.is_below_in_any_case(&agent_conf)) {
        edits.insert(agent_conf, Some(FileContent::new(EMPTY_AGENT_CONF.as_bytes())));
    }
    edits.retain(|path, content| known.get(path).map(|file| &file.content) != content.as_ref());
    edits
}

/// Checks that no new file is a directory of another file, or has one as its directory, on any agent.
fn check_paths(edits: &Edits, known: &Directory) -> Result<(), Refusal> {
    let lower_case = |path: &FilePath| path.as_str().to_ascii_lowercase();
    let paths: BTreeSet<String> = paths_after(edits, known).map(lower_case).collect();
    let has_conflict = |path: String| {
        let directory = format!("{path}/");
        path.match_indices('/').any(|(at, _)| paths.contains(&path[..at]))
            || paths.range(directory.clone()..).next().is_some_and(|next| next.starts_with(&directory))
    };
    let mut written = edits.iter().filter(|(_, content)| content.is_some()).map(|(path, _)| lower_case(path));
    if written.any(has_conflict) { Err(Refusal::PathConflict) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
