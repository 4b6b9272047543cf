//! Versions of the files of a group: the current one, former ones, and at most one that is staged.
//!
//! A staged version reaches the agents through a rollout. It then becomes the current one, or it is rolled back. The
//! transitions are in `group::apply`, because each change of a file is also a version.

mod change;
mod contents;
mod history;
mod plan;
mod untested;
mod versions;

use minicbor::{Decode, Encode};

use crate::base::{CommandId, GroupName, LogIndex, ShortText, Timestamp, UserName, VersionNumber};
use crate::command::StopCause;
use crate::group::{FileContent, FilePath, Group};

pub use change::{ChangeGroupFiles, FileEdit, NewFiles, NewVersion, RequireStaging};
use contents::{ContentId, Contents};
use history::History;
pub(crate) use history::{Edits, Files};
pub use plan::{StagingPlan, StagingRequest};
pub(crate) use untested::{Untested, UntestedGroups};
pub use versions::VersionRecord;
pub(crate) use versions::{GroupVersions, StagedVersion};

/// A version of a group, without its files.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupVersion {
    /// Number of the version.
    #[n(0)]
    pub number: VersionNumber,
    /// Log index of the change. All changes of a group in one entry are one version.
    #[n(1)]
    pub index: LogIndex,
    /// User that requested the change. The first version has none.
    #[n(2)]
    pub author: Option<UserName>,
    /// Time of the change.
    #[n(3)]
    pub created_at: Timestamp,
    /// Reason that the author gave.
    #[n(4)]
    pub message: Option<ShortText>,
    /// Whether agents get this version.
    #[n(5)]
    pub state: VersionState,
    /// Version whose files this one restores.
    #[n(6)]
    pub restores: Option<VersionNumber>,
    /// The rollout, if the version is or was staged.
    #[n(7)]
    pub rollout: Option<VersionRollout>,
}

impl GroupVersion {
    /// Returns the version of a group without a recorded change. It is not stored, so such a group needs no history.
    pub(crate) fn first_of(group: &Group) -> Self {
        Self {
            number: VersionNumber::FIRST,
            index: group.revision,
            author: None,
            created_at: group.files_changed_at.unwrap_or(group.created_at),
            message: None,
            state: VersionState::Current,
            restores: None,
            rollout: None,
        }
    }

    /// Returns the command that rolls the version out, or did so.
    pub fn command(&self) -> Option<CommandId> {
        self.rollout.and_then(|rollout| rollout.command)
    }
}

/// State of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum VersionState {
    /// All members get it, except those that a rollout has reached.
    #[n(0)]
    Current,
    /// Only the members get it that its rollout has reached.
    #[n(1)]
    Staged,
    /// It was the current version.
    #[n(2)]
    Replaced,
    /// Its rollout was stopped. It never was the current version.
    #[n(3)]
    RolledBack(#[n(0)] StopCause),
}

/// The rollout of a version. It stays in the history after the command was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct VersionRollout {
    /// Settings of the rollout.
    #[n(0)]
    pub request: StagingRequest,
    /// The command. An entry issues only one, so a version may wait some entries for it.
    #[n(1)]
    pub command: Option<CommandId>,
    /// Number of agents that had confirmed the version when the rollout ended.
    #[n(2)]
    pub confirmed: u32,
    /// Time when the version became current, or was rolled back.
    #[n(3)]
    pub ended_at: Option<Timestamp>,
}

/// The members for which a staged version waits, after all connected ones have had their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AwaitedMembers {
    /// Number of agents that get their turn when they connect.
    pub absent: u32,
    /// Number of further confirmations that the version needs. It is 0 if it only waits for their windows.
    pub needed: u32,
}

/// A file that a version has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileDiff {
    /// Path of the file.
    pub path: FilePath,
    /// Former content. A new file has none.
    pub before: Option<FileContent>,
    /// Content in the version. A removed file has none.
    pub after: Option<FileContent>,
}

/// What one group contributes to one file of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigurationPart {
    /// Path of the file.
    pub path: FilePath,
    /// The group.
    pub group: GroupName,
    /// Version of the group that the agent gets.
    pub version: VersionNumber,
    /// Whether that version is staged.
    pub is_staged: bool,
    /// Whether the agent gets the content. It does not if a later group replaces the file.
    pub is_used: bool,
    /// Content of the file in the group.
    pub content: FileContent,
}
