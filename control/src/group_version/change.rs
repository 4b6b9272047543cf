//! Changes of the versions of a group, and their result.

use minicbor::{Decode, Encode};

use crate::base::{CommandId, GroupName, ShortText, VersionNumber, levels};
use crate::group::{FileContent, FilePath};
use crate::group_version::{StagingPlan, StagingRequest};

/// See [`Change::ChangeGroupFiles`](crate::Change::ChangeGroupFiles).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeGroupFiles {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// Files of the new version.
    #[n(1)]
    pub files: NewFiles,
    /// Reason for the change, for the history.
    #[n(2)]
    pub message: Option<ShortText>,
    /// Settings of the rollout. Without them, the change is staged only if the group requires this.
    #[n(3)]
    pub staging: Option<StagingRequest>,
    /// Version that the author has read. The change is refused if another one is current, or would be superseded.
    #[n(4)]
    pub based_on: Option<VersionNumber>,
}
levels! { struct ChangeGroupFiles { V0_3: group, files, message, staging, based_on } }

/// Files of a new version.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum NewFiles {
    /// The present files with these edits.
    #[n(0)]
    Edits(#[n(0)] Vec<FileEdit>),
    /// The files of a stored version.
    #[n(1)]
    Version(#[n(0)] VersionNumber),
}
levels! { enum NewFiles { V0_3: Edits(a), Version(a) } }

/// A change of one file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FileEdit {
    /// Path of the file.
    #[n(0)]
    pub path: FilePath,
    /// New content. `None` removes the file if it exists. An empty configuration replaces a removed `agent.conf`.
    #[n(1)]
    pub content: Option<FileContent>,
}
levels! { struct FileEdit { V0_3: path, content } }

/// See [`Change::RequireStaging`](crate::Change::RequireStaging).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RequireStaging {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// Plan for all changes of its files. `None` allows direct changes again.
    #[n(1)]
    pub plan: Option<StagingPlan>,
}
levels! { struct RequireStaging { V0_3: group, plan } }

/// Result of a change of the files of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NewVersion {
    /// The version that has the requested files.
    #[n(0)]
    pub number: VersionNumber,
    /// Whether the change has created it. Otherwise the group had these files already.
    #[n(1)]
    pub is_new: bool,
    /// Command of its rollout, if the version is staged.
    #[n(2)]
    pub command: Option<CommandId>,
}
