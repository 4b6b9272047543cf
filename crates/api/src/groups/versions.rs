//! Versions of the files of a group: new ones, their history, and their differences.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::staging::{NewStagingPlan, StagingPlan};
use crate::commands::{AffectedAgents, PlannedCanaries, StopCause, WindowWait};
use crate::query::{DryRunQuery, PageQuery};
use crate::{ApiTimestamp, Confirmation, Raw};

operations! {
    /// Lists the stored versions of a group, newest first.
    ListGroupVersions(group_id): GET "/v1/groups/{group_id}/versions" query PageQuery -> GroupVersions;
    /// Changes files of a group, at once or as a rollout, or returns the dry run of this.
    CreateGroupVersion(group_id): POST "/v1/groups/{group_id}/versions"
        query DryRunQuery with NewGroupVersion -> GroupVersionResult;
    /// Removes all versions of a group except the current one, and the contents that an undo would restore.
    PurgeGroupHistory(group_id): DELETE "/v1/groups/{group_id}/versions" -> Confirmation;
    /// Returns a version of a group, and lists its files.
    GetGroupVersion(group_id, version_id): GET "/v1/groups/{group_id}/versions/{version_id}" -> GroupVersionFiles;
    /// Returns a file of a version.
    GetGroupVersionFile(group_id, version_id, path):
        GET "/v1/groups/{group_id}/versions/{version_id}/files/{*path}" -> Raw {
        media_types: &["application/octet-stream"],
    };
    /// Returns what a version has changed, or how it differs from another one.
    GetGroupDiff(group_id, version_id): GET "/v1/groups/{group_id}/versions/{version_id}/diff"
        query DiffQuery -> GroupDiff;
    /// Creates a version with the files of an earlier one, at once or as a rollout, or returns the dry run of this.
    RestoreGroupVersion(group_id, version_id): POST "/v1/groups/{group_id}/versions/{version_id}/restore"
        query DryRunQuery with VersionOptions -> GroupVersionResult;
}

/// Parameters of [`GetGroupDiff`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct DiffQuery {
    /// Version to compare with. Default: the version that was active before this one.
    pub against: Option<u32>,
    /// Mask secrets even if you may see them.
    #[serde(default)]
    pub mask: bool,
}

/// A change of the files of a group. Files that it does not name stay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGroupVersion {
    /// The files to write or remove.
    #[schemars(length(min = 1, max = 1_000))]
    pub files: Vec<GroupFileEdit>,
    /// Reason for the change, at most 1024 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Stages the change with this plan. Without it, all members get the change at once, unless the group requires
    /// staging.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<NewStagingPlan>,
    /// Whether a staged change does not wait for maintenance windows.
    #[serde(default)]
    pub override_windows: bool,
    /// Refuses the change unless this is the current version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u32>,
}

// `deny_unknown_fields` does not work with `flatten`, so both types have these fields.
impl NewGroupVersion {
    /// Creates a change of these files.
    pub fn new(files: Vec<GroupFileEdit>, options: VersionOptions) -> Self {
        let VersionOptions { message, rollout, override_windows, based_on } = options;
        Self { files, message, rollout, override_windows, based_on }
    }

    /// Returns the files and the other fields.
    pub fn into_parts(self) -> (Vec<GroupFileEdit>, VersionOptions) {
        let Self { files, message, rollout, override_windows, based_on } = self;
        (files, VersionOptions { message, rollout, override_windows, based_on })
    }
}

/// Message of a new version, and how it reaches the members of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VersionOptions {
    /// Reason for the change, at most 1024 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Stages the change with this plan. Without it, all members get the change at once, unless the group requires
    /// staging.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<NewStagingPlan>,
    /// Whether a staged change does not wait for maintenance windows.
    #[serde(default)]
    pub override_windows: bool,
    /// Refuses the change unless this is the current version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u32>,
}

/// New content of a file, or its removal. Exactly one of `text`, `base64` and `remove` must be set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GroupFileEdit {
    /// Path of the file in the group.
    pub path: String,
    /// Content in UTF-8. Agents get exactly this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Content in another encoding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base64: Option<String>,
    /// Whether to remove the file. A removed `agent.conf` is replaced by one without settings.
    #[serde(default)]
    pub remove: bool,
}

/// Result of a change of group files, or of its dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupVersionResult {
    /// Name of the group.
    pub group: String,
    /// Whether this is a dry run, which changes nothing.
    pub dry_run: bool,
    /// `false` if the current or the staged version already has these files.
    pub changed: bool,
    /// Whether a rollout brings the files to the members.
    pub staged: bool,
    /// Version that has the files. A dry run has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Current version before the change, or the staged one that a dry run would supersede. Send it as
    /// `based_on` to get exactly the changes of a dry run.
    pub based_on: u32,
    /// Id of the command that rolls the version out. A dry run has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// Number of members of the group.
    pub targets: usize,
    /// Members that would get other files. Only a dry run lists them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipients: Option<AffectedAgents>,
    /// Plan of a new staged version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<StagingPlan>,
    /// Agents that would wait for their maintenance windows. Only a dry run lists them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub windows: Option<WindowWait>,
    /// Canaries of a new staged version. Only a dry run lists them, and only if the caller may read all agents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub canaries: Vec<PlannedCanaries>,
    /// Differences from the current version. Only a dry run lists them.
    pub changes: Vec<GroupFileDiff>,
    /// Findings that do not prevent the change, such as those in `agent.conf`.
    pub warnings: Vec<String>,
    /// Log index of the change, or of the state that a dry run has read.
    pub index: u64,
}

/// Stored versions of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupVersions {
    /// Name of the group.
    pub group: String,
    /// One page of the versions, newest first.
    pub versions: Vec<GroupVersion>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Version of the files of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupVersion {
    /// Number of the version in its group, from 1.
    pub version: u32,
    /// State of the version.
    pub state: VersionState,
    /// Time of the change, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<ApiTimestamp>,
    /// User that made the change, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Reason that the author gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Earlier version whose files this one has restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restores: Option<u32>,
    /// Plan, if the version was staged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<StagingPlan>,
    /// Id of the command of its rollout, while the cluster stores it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// Number of agents that confirmed the version, after its rollout has ended. With 0, no agent has tested it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmed: Option<u32>,
    /// Time at which its rollout ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<ApiTimestamp>,
    /// Cause of the rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<StopCause>,
}

keywords! {
    /// State of a version.
    VersionState {
        /// The members have it, unless a staged version has reached them.
        Current = "current",
        /// A rollout brings it to the members.
        Staged = "staged",
        /// A later version has replaced it.
        Superseded = "superseded",
        /// Its rollout stopped, and the members got the previous version again.
        RolledBack = "rolled_back",
    }
}

/// A version with the list of its files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupVersionFiles {
    /// Name of the group.
    pub group: String,
    /// The version.
    pub version: GroupVersion,
    /// Its files, in order of their paths.
    pub files: Vec<VersionFile>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// File of a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VersionFile {
    /// Path of the file in the group.
    pub path: String,
    /// Size in bytes.
    pub bytes: usize,
}

/// Differences between two versions of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupDiff {
    /// Name of the group.
    pub group: String,
    /// Version to which the differences lead.
    pub version: u32,
    /// Version from which they start, if the request names one. Otherwise it is the version that this one replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub against: Option<u32>,
    /// `false` if the version replaced none, or one that is no longer stored. All its files are then listed as added.
    pub has_base: bool,
    /// The files that differ, in order of their paths.
    pub changes: Vec<GroupFileDiff>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Difference in one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupFileDiff {
    /// Path of the file in the group.
    pub path: String,
    /// What happens to the file.
    pub change: FileChangeKind,
    /// Size before the change, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_bytes: Option<usize>,
    /// Size after the change, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_bytes: Option<usize>,
    /// The changed lines in the unified format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
    /// Reason why `diff` is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omitted: Option<DiffOmission>,
}

keywords! {
    /// What a change does to a file.
    FileChangeKind {
        /// The file is new.
        Added = "added",
        /// The file has other content.
        Changed = "changed",
        /// The file no longer exists.
        Removed = "removed",
    }
}

keywords! {
    /// Reason why the changed lines of a file are not listed.
    DiffOmission {
        /// The file is no text in UTF-8.
        Binary = "binary",
        /// The file has more than 1 MiB or 50,000 lines, or the files of the response have more than 8 MiB.
        TooLarge = "too_large",
    }
}
