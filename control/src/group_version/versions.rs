//! The versions of all groups.

use imbl::{OrdMap, OrdSet};
use minicbor::{Decode, Encode};

use crate::base::{CommandId, GroupName, LogIndex, Timestamp, VersionNumber};
use crate::group::secrets::holds_secret;
use crate::group::{Directory, FileContent, FilePath, Group, GroupFile, GroupFiles};
use crate::group_version::history::StoredVersion;
use crate::group_version::{
    ContentId, Contents, Edits, FileDiff, FileEdit, Files, GroupVersion, History, StagingPlan, Untested, UntestedGroups,
};

/// Largest number of versions of one group, without the staged one.
const VERSIONS_OF_GROUP: usize = 50;

/// Largest size of all histories, in bytes. Above it, the largest history loses its oldest versions, so a busy group
/// displaces only its own.
const HISTORY_BYTES_LIMIT: usize = 64 << 20;

/// The versions of all groups. A group has no entry until its first change, or its first plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupVersions {
    histories: OrdMap<GroupName, History>,
    contents: Contents,
    staged: OrdMap<GroupName, StagedVersion>,
    /// Groups whose staged version has no command yet. Derived.
    unstarted: OrdSet<GroupName>,
    pub(crate) untested: UntestedGroups,
    /// Commands whose versions the current entry has superseded, and that it has to stop. It is empty between entries.
    pub(crate) superseded: Vec<CommandId>,
    /// Histories by their size. Derived.
    by_size: OrdSet<(usize, GroupName)>,
    /// Sum of `by_size`.
    bytes: usize,
}

/// A staged version with its files. The current files of its group do not change while it exists.
#[derive(Clone, Debug)]
pub(crate) struct StagedVersion {
    pub(crate) version: GroupVersion,
    /// Whether the group may have members for which the command has no delivery.
    pub(crate) has_grown: bool,
    edits: OrdMap<FilePath, Option<FileContent>>,
    /// The current files with the edits. Derived.
    directory: Directory,
    /// Size of the contents in the edits. Derived.
    bytes: usize,
    /// Edited files that hold a secret. Derived.
    with_secrets: OrdSet<FilePath>,
}

impl StagedVersion {
    fn new(version: GroupVersion, current: Option<&Directory>) -> Self {
        Self {
            version,
            has_grown: false,
            edits: OrdMap::new(),
            directory: current.cloned().unwrap_or_default(),
            bytes: 0,
            with_secrets: OrdSet::new(),
        }
    }

    fn edit(&mut self, path: FilePath, content: Option<FileContent>) {
        self.with_secrets.remove(&path);
        if let Some(content) = content.clone() {
            self.with_secrets.extend(holds_secret(&content).then(|| path.clone()));
            self.bytes += content.len();
            let file = GroupFile { path: path.clone(), content, revision: self.version.index, previous: None };
            self.directory.insert(path.clone(), file);
        } else {
            self.directory.remove(&path);
        }
        self.bytes -= self.edits.insert(path, content).flatten().map_or(0, |replaced| replaced.len());
    }

    /// Returns whether an edited file holds a secret.
    pub(crate) fn has_secrets(&self) -> bool {
        !self.with_secrets.is_empty()
    }

    /// Returns all files of the version.
    pub(crate) fn directory(&self) -> &Directory {
        &self.directory
    }

    /// Returns the files that the version changes.
    pub(crate) fn edits(&self) -> Edits {
        self.edits.iter().map(|(path, content)| (path.clone(), content.clone())).collect()
    }

    /// Returns the number of files and bytes that the version can add to its group.
    pub(crate) fn reserved(&self) -> (usize, usize) {
        (self.edits.len(), self.bytes)
    }
}

/// Reads.
impl GroupVersions {
    pub(crate) fn staged(&self, group: &GroupName) -> Option<&StagedVersion> {
        self.staged.get(group)
    }

    pub(crate) fn all_staged(&self) -> impl Iterator<Item = &StagedVersion> {
        self.staged.values()
    }

    pub(crate) fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Returns the groups whose staged version has no command yet.
    pub(crate) fn unstarted(&self) -> &OrdSet<GroupName> {
        &self.unstarted
    }

    pub(crate) fn plan(&self, group: &GroupName) -> Option<StagingPlan> {
        self.histories.get(group)?.plan
    }

    pub(crate) fn current(&self, group: &GroupName) -> VersionNumber {
        self.histories.get(group).and_then(History::current).map_or(VersionNumber::FIRST, |current| current.number)
    }

    /// Returns the newest version of a group that is not staged.
    pub(crate) fn last_ended(&self, group: &GroupName) -> Option<&GroupVersion> {
        self.histories.get(group)?.versions.get_max().map(|(_, stored)| &stored.version)
    }

    /// Returns the number for a change of a group by this entry.
    pub(crate) fn number_at(&self, group: &GroupName, index: LogIndex, is_staged: bool) -> VersionNumber {
        let Some(history) = self.histories.get(group) else { return VersionNumber::FIRST.next() };
        let open = if is_staged { self.staged(group).map(|staged| &staged.version) } else { history.current() };
        let open = open.filter(|open| open.index == index && open.number != VersionNumber::FIRST);
        open.map_or(history.last.next(), |open| open.number)
    }

    /// Returns the versions of a group, the newest first.
    pub(crate) fn of(&self, group: &Group) -> Vec<GroupVersion> {
        let Some(history) = self.histories.get(&group.name) else { return vec![GroupVersion::first_of(group)] };
        let staged = self.staged(&group.name).map(|staged| &staged.version);
        staged.into_iter().chain(history.versions.values().rev().map(|stored| &stored.version)).cloned().collect()
    }

    /// Returns the files of a version.
    pub(crate) fn files(&self, group: &GroupName, number: VersionNumber, current: &GroupFiles) -> Option<Files> {
        match (self.staged(group), self.histories.get(group)) {
            (Some(staged), _) if staged.version.number == number => Some(files_of(staged.directory.values())),
            (_, Some(history)) => history.files(number, files_of(current.of(group)), &self.contents),
            (_, None) => (number == VersionNumber::FIRST).then(|| files_of(current.of(group))),
        }
    }

    /// Returns what a version has changed, if that is known.
    pub(crate) fn diff(&self, group: &GroupName, number: VersionNumber, current: &GroupFiles) -> Option<Vec<FileDiff>> {
        let Some(staged) = self.staged(group).filter(|staged| staged.version.number == number) else {
            return self.histories.get(group)?.diff(number, files_of(current.of(group)), &self.contents);
        };
        let diffs = staged.edits().into_iter().map(|(path, after)| {
            let before = current.get(group, &path).map(|file| file.content.clone());
            FileDiff { path, before, after }
        });
        Some(diffs.filter(|diff| diff.before != diff.after).collect())
    }
}

fn files_of<'a>(files: impl Iterator<Item = &'a GroupFile>) -> Files {
    files.map(|file| (file.path.clone(), file.content.clone())).collect()
}

/// Changes.
impl GroupVersions {
    /// Stores the first version of a group. It must be called before the first change of the group's record.
    pub(crate) fn begin_history(&mut self, group: &Group) {
        if !self.histories.contains_key(&group.name) {
            self.histories.insert(group.name.clone(), History::new(GroupVersion::first_of(group)));
        }
    }

    pub(crate) fn set_plan(&mut self, group: &GroupName, plan: Option<StagingPlan>) {
        self.change(group, |history, _| history.plan = plan);
    }

    /// Adds a version to the history, or adds edits to it. The edits have the former contents if the version is current,
    /// and its own if it was rolled back.
    pub(crate) fn record(&mut self, group: &GroupName, version: GroupVersion, edits: Edits) {
        self.change(group, |history, contents| {
            let number = version.number;
            history.push(version);
            if let Some(stored) = history.versions.get_mut(&number) {
                for (path, content) in edits {
                    if stored.lacks(&path) {
                        let id = content.map(|content| contents.add(content));
                        stored.add_edit(path, id, contents);
                    }
                }
            }
            if history.versions.len() > VERSIONS_OF_GROUP {
                history.shrink(contents);
            }
        });
        while self.bytes > HISTORY_BYTES_LIMIT
            && let Some((_, largest)) = self.by_size.get_max().cloned()
        {
            self.change(&largest, History::shrink);
        }
    }

    /// Stages a version, or adds edits to the staged one.
    pub(crate) fn stage(&mut self, group: &GroupName, version: GroupVersion, edits: Edits, current: &GroupFiles) {
        self.change(group, |history, _| history.last = history.last.max(version.number));
        if !self.staged.contains_key(group) {
            if version.command().is_none() {
                self.unstarted.insert(group.clone());
            }
            self.staged.insert(group.clone(), StagedVersion::new(version, current.directory(group)));
        }
        if let Some(staged) = self.staged.get_mut(group) {
            edits.into_iter().for_each(|(path, content)| staged.edit(path, content));
        }
    }

    /// Records the command of a staged version.
    pub(crate) fn start(&mut self, group: &GroupName, command: CommandId) {
        self.unstarted.remove(group);
        if let Some(rollout) = self.staged.get_mut(group).and_then(|staged| staged.version.rollout.as_mut()) {
            rollout.command = Some(command);
        }
    }

    /// Sets [`StagedVersion::has_grown`].
    pub(crate) fn set_grown(&mut self, group: &GroupName, has_grown: bool) {
        if let Some(staged) = self.staged.get_mut(group) {
            staged.has_grown = has_grown;
        }
    }

    pub(crate) fn take_staged(&mut self, group: &GroupName) -> Option<StagedVersion> {
        self.unstarted.remove(group);
        self.staged.remove(group)
    }

    /// Removes all versions of a group but the current one, and its diff. Returns whether there was any of this.
    pub(crate) fn purge(&mut self, group: &GroupName) -> bool {
        let before = self.bytes;
        self.change(group, |history, contents| {
            while history.bytes() > 0 {
                history.shrink(contents);
            }
        });
        self.bytes < before
    }

    pub(crate) fn remove_group(&mut self, group: &GroupName) {
        self.take_staged(group);
        self.untested.remove(group);
        self.change(group, |history, contents| {
            history.remove_all_edits(contents);
            history.versions.clear();
        });
        self.histories.remove(group);
    }

    /// Changes a history, and updates the sizes.
    fn change(&mut self, group: &GroupName, change: impl FnOnce(&mut History, &mut Contents)) {
        let Some(history) = self.histories.get_mut(group) else { return };
        let before = history.bytes();
        change(history, &mut self.contents);
        let after = history.bytes();
        self.bytes = self.bytes + after - before;
        self.by_size.remove(&(before, group.clone()));
        if after > 0 {
            self.by_size.insert((after, group.clone()));
        }
    }
}

/// See [`Record::GroupVersion`](crate::Record::GroupVersion).
#[derive(Clone, Debug, Encode, Decode)]
#[cbor(transparent)]
pub struct VersionRecord(#[n(0)] Box<Part>);

/// A part of the versions. Each part refers only to earlier ones, and to the current files.
#[derive(Clone, Debug, Encode, Decode)]
enum Part {
    #[n(0)]
    Content(#[n(0)] ContentId, #[n(1)] FileContent),
    /// The highest version number of a group, and its plan.
    #[n(1)]
    History(#[n(0)] GroupName, #[n(1)] VersionNumber, #[n(2)] Option<StagingPlan>),
    #[n(2)]
    Version(#[n(0)] GroupName, #[n(1)] GroupVersion, #[n(2)] Option<Vec<StoredEdit>>),
    #[n(3)]
    Staged(#[n(0)] GroupName, #[n(1)] GroupVersion),
    /// One edit of a staged version. Each has its own record, so that no record is larger than a file.
    #[n(4)]
    StagedEdit(#[n(0)] GroupName, #[n(1)] FileEdit),
    #[n(5)]
    Untested(#[n(0)] GroupName, #[n(1)] Untested),
    /// See [`StagedVersion::has_grown`].
    #[n(6)]
    Grown(#[n(0)] GroupName),
}

#[derive(Clone, Debug, Encode, Decode)]
struct StoredEdit(#[n(0)] FilePath, #[n(1)] Option<ContentId>);

impl VersionRecord {
    /// Sets all later times back to `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        if let Part::Version(_, version, _) | Part::Staged(_, version) = &mut *self.0 {
            now.cap([&mut version.created_at]);
            if let Some(rollout) = &mut version.rollout {
                now.cap(rollout.ended_at.iter_mut().chain(&mut rollout.request.not_before));
            }
        }
    }
}

/// Snapshots.
impl GroupVersions {
    pub(crate) fn records(&self) -> impl Iterator<Item = VersionRecord> {
        let contents = self.contents.iter().map(|(id, content)| Part::Content(id, content.clone()));
        let histories = self.histories.iter().flat_map(|(group, history)| {
            let versions = history.versions.values().map(move |stored| {
                let edits = stored.edits.as_ref();
                let edits = edits.map(|edits| edits.iter().map(|(path, id)| StoredEdit(path.clone(), *id)).collect());
                Part::Version(group.clone(), stored.version.clone(), edits)
            });
            std::iter::once(Part::History(group.clone(), history.last, history.plan)).chain(versions)
        });
        let staged = self.staged.iter().flat_map(|(group, staged)| {
            let edits = staged.edits().into_iter();
            let edits = edits.map(move |(path, content)| Part::StagedEdit(group.clone(), FileEdit { path, content }));
            let grown = staged.has_grown.then(|| Part::Grown(group.clone()));
            std::iter::once(Part::Staged(group.clone(), staged.version.clone())).chain(edits).chain(grown)
        });
        let untested = self.untested.iter().map(|(group, untested)| Part::Untested(group.clone(), *untested));
        contents.chain(histories).chain(staged).chain(untested).map(|part| VersionRecord(Box::new(part)))
    }

    /// Adds the next record of a snapshot. The current files must be complete.
    pub(crate) fn restore(&mut self, record: VersionRecord, current: &GroupFiles) {
        match *record.0 {
            Part::Content(id, content) => self.contents.restore(id, content),
            Part::History(group, last, plan) => {
                self.histories.insert(group, History { last, plan, versions: OrdMap::new() });
            }
            Part::Version(group, version, edits) => self.change(&group, |history, contents| {
                let mut stored = StoredVersion::new(version, edits.is_some());
                edits.into_iter().flatten().for_each(|StoredEdit(path, id)| stored.add_edit(path, id, contents));
                history.versions.insert(stored.version.number, stored);
            }),
            Part::Grown(group) => self.set_grown(&group, true),
            Part::Untested(group, untested) => self.untested.insert(&group, untested),
            Part::Staged(group, version) => self.stage(&group, version, Edits::new(), current),
            Part::StagedEdit(group, FileEdit { path, content }) => {
                if let Some(staged) = self.staged.get_mut(&group) {
                    staged.edit(path, content);
                }
            }
        }
    }
}
