//! The versions of one group that are not staged.
//!
//! A version stores only the files that it changed, and of each one the side that cannot be derived:
//!
//! - A version that is or was current stores the former contents. Undoing these versions, the newest first, leads from
//!   the current files to those of any earlier version.
//! - A version that was rolled back stores its own contents. It is based on the version that was current at its time.
//!
//! No version depends on an older one, so the oldest can always be removed.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};

use imbl::OrdMap;

use crate::base::VersionNumber;
use crate::group::{FileContent, FilePath};
use crate::group_version::{ContentId, Contents, FileDiff, GroupVersion, StagingPlan, VersionState};

/// All files of one version.
pub(crate) type Files = BTreeMap<FilePath, FileContent>;

/// Contents of some files. `None` stands for a file that does not exist.
pub(crate) type Edits = BTreeMap<FilePath, Option<FileContent>>;

/// Size that a former version counts for, without its files, in bytes.
const VERSION_BYTES: usize = 1_024;

/// Size that a changed file counts for, without its content, in bytes.
const EDIT_BYTES: usize = 256;

/// The versions of one group, and its setting for new ones. Exactly one version is current.
#[derive(Clone, Debug)]
pub(super) struct History {
    /// Highest number that a version has had, also a staged one.
    pub(super) last: VersionNumber,
    /// Plan for all changes, if the group requires staging.
    pub(super) plan: Option<StagingPlan>,
    pub(super) versions: OrdMap<VersionNumber, StoredVersion>,
}

/// A version with the files that it changed.
#[derive(Clone, Debug)]
pub(super) struct StoredVersion {
    pub(super) version: GroupVersion,
    /// It is `None` if the files before this version are not known.
    pub(super) edits: Option<OrdMap<FilePath, Option<ContentId>>>,
    /// Size that the edits count for. Contents that other versions share count too.
    bytes: usize,
}

impl StoredVersion {
    pub(super) fn new(version: GroupVersion, has_edits: bool) -> Self {
        Self { version, edits: has_edits.then(OrdMap::new), bytes: 0 }
    }

    /// Checks whether a content of this file is still to be stored. Of several changes of a file, the first one counts.
    pub(super) fn lacks(&self, path: &FilePath) -> bool {
        self.edits.as_ref().is_some_and(|edits| !edits.contains_key(path))
    }

    pub(super) fn add_edit(&mut self, path: FilePath, content: Option<ContentId>, contents: &mut Contents) {
        if let Some(edits) = &mut self.edits {
            self.bytes += EDIT_BYTES + content.map_or(0, |id| contents.acquire(id));
            edits.insert(path, content);
        }
    }

    fn remove_edits(&mut self, contents: &mut Contents) {
        let edits = self.edits.take().unwrap_or_default();
        edits.values().flatten().for_each(|id| contents.release(*id));
        self.bytes = 0;
    }

    fn is_rolled_back(&self) -> bool {
        matches!(self.version.state, VersionState::RolledBack(_))
    }

    fn write_edits(&self, files: &mut Files, contents: &Contents) {
        for (path, id) in self.edits.iter().flatten() {
            match id.and_then(|id| contents.get(id)) {
                Some(content) => files.insert(path.clone(), content.clone()),
                None => files.remove(path),
            };
        }
    }
}

impl History {
    pub(super) fn new(first: GroupVersion) -> Self {
        let last = first.number;
        Self { last, plan: None, versions: OrdMap::unit(last, StoredVersion::new(first, false)) }
    }

    pub(super) fn current(&self) -> Option<&GroupVersion> {
        self.versions.values().rev().map(|stored| &stored.version).find(|it| it.state == VersionState::Current)
    }

    /// Adds a version that is current or was rolled back, unless it exists.
    pub(super) fn push(&mut self, version: GroupVersion) {
        if self.versions.contains_key(&version.number) {
            return;
        }
        let replaced = self.current().map(|current| current.number).filter(|_| version.state == VersionState::Current);
        if let Some(replaced) = replaced.and_then(|number| self.versions.get_mut(&number)) {
            replaced.version.state = VersionState::Replaced;
        }
        self.last = self.last.max(version.number);
        self.versions.insert(version.number, StoredVersion::new(version, true));
    }

    /// Returns the size that [`History::shrink`] can free, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let edits: usize = self.versions.values().map(|stored| stored.bytes).sum();
        edits + self.versions.len().saturating_sub(1) * VERSION_BYTES
    }

    /// Removes the oldest version that is not current. If there is none, removes the diff of the current one.
    pub(super) fn shrink(&mut self, contents: &mut Contents) {
        let former = self.versions.values().find(|stored| stored.version.state != VersionState::Current);
        match former.map(|stored| stored.version.number).and_then(|number| self.versions.remove(&number)) {
            Some(mut removed) => removed.remove_edits(contents),
            None => self.remove_all_edits(contents),
        }
    }

    pub(super) fn remove_all_edits(&mut self, contents: &mut Contents) {
        let numbers: Vec<_> = self.versions.keys().copied().collect();
        for number in numbers {
            if let Some(stored) = self.versions.get_mut(&number) {
                stored.remove_edits(contents);
            }
        }
    }

    /// Returns the files of a version. `current` is those of the current version.
    pub(super) fn files(&self, number: VersionNumber, current: Files, contents: &Contents) -> Option<Files> {
        let stored = self.versions.get(&number)?;
        let mut files = self.undo((Bound::Excluded(number), Bound::Unbounded), current, contents);
        if stored.is_rolled_back() {
            stored.write_edits(&mut files, contents);
        }
        Some(files)
    }

    /// Returns what a version has changed, if that is known. `current` is the files of the current version.
    pub(super) fn diff(&self, number: VersionNumber, current: Files, contents: &Contents) -> Option<Vec<FileDiff>> {
        let edits = self.versions.get(&number)?.edits.as_ref()?;
        let before = self.undo(number.., current.clone(), contents);
        let after = self.files(number, current, contents)?;
        let diffs = edits.keys().map(|path| FileDiff {
            path: path.clone(),
            before: before.get(path).cloned(),
            after: after.get(path).cloned(),
        });
        Some(diffs.filter(|diff| diff.before != diff.after).collect())
    }

    fn undo(&self, numbers: impl RangeBounds<VersionNumber>, mut files: Files, contents: &Contents) -> Files {
        let newest_first = self.versions.values().rev();
        for stored in newest_first.filter(|it| numbers.contains(&it.version.number) && !it.is_rolled_back()) {
            stored.write_edits(&mut files, contents);
        }
        files
    }
}
