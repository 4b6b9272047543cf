//! Groups that require staging, and whose current files no agent has had.

use std::sync::LazyLock;

use imbl::{OrdMap, OrdSet};
use minicbor::{Decode, Encode};

use crate::base::{GroupName, LogIndex, VersionNumber};
use crate::group::{Directory, EMPTY_AGENT_CONF, FileContent, FilePath, GroupFile};

/// What is stored for a group with untested files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Untested {
    /// Newest version that agents may get without a rollout.
    #[n(0)]
    pub(crate) last_tested: Option<VersionNumber>,
    /// Whether a member has arrived that can test the files.
    #[n(1)]
    pub(crate) is_due: bool,
}

/// The groups with untested files. There are none before [`FeatureLevel::V0_4`](crate::FeatureLevel::V0_4).
#[derive(Clone, Debug, Default)]
pub(crate) struct UntestedGroups {
    by_name: OrdMap<GroupName, Untested>,
    /// Groups with [`Untested::is_due`]. Derived.
    due: OrdSet<GroupName>,
}

impl UntestedGroups {
    /// Returns what bundles contain instead of untested files: the files of a new group.
    pub(crate) fn substitute() -> &'static Directory {
        static FILES: LazyLock<Directory> = LazyLock::new(|| {
            let (path, content) = (FilePath::agent_conf(), FileContent::new(EMPTY_AGENT_CONF.as_bytes()));
            Directory::unit(path.clone(), GroupFile { path, content, revision: LogIndex::default(), previous: None })
        });
        &FILES
    }

    pub(crate) fn contains(&self, group: &GroupName) -> bool {
        self.by_name.contains_key(group)
    }

    pub(crate) fn get(&self, group: &GroupName) -> Option<Untested> {
        self.by_name.get(group).copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GroupName, &Untested)> {
        self.by_name.iter()
    }

    pub(crate) fn due(&self) -> &OrdSet<GroupName> {
        &self.due
    }

    pub(crate) fn insert(&mut self, group: &GroupName, untested: Untested) {
        self.by_name.insert(group.clone(), untested);
        if untested.is_due {
            self.due.insert(group.clone());
        } else {
            self.due.remove(group);
        }
    }

    pub(crate) fn remove(&mut self, group: &GroupName) -> Option<Untested> {
        self.due.remove(group);
        self.by_name.remove(group)
    }
}
