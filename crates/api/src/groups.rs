//! Operations for the files of groups, and for changes of groups that can be undone.

pub mod affected;
pub mod merged;
pub mod rule;
pub mod staging;
pub mod text_diff;
pub mod versions;
pub mod windows;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::import::PartQuery;
use crate::query::{GROUP_NAME, PageQuery};
use crate::{ApiTimestamp, Confirmation, Raw};

operations! {
    /// Checks a configuration for agents, and stores nothing.
    CheckAgentConf: POST "/v1/agent-conf/check" -> ConfigurationFindings;
    /// Writes a file of a group.
    PutGroupFile(group_id, path): PUT "/v1/groups/{group_id}/files/{*path}" query PutFileQuery -> Confirmation;
    /// Removes a file of a group.
    RemoveGroupFile(group_id, path): DELETE "/v1/groups/{group_id}/files/{*path}" -> Confirmation;
    /// Lists the last changes of group files and memberships, newest first, and whether they can be undone.
    ListGroupChanges: GET "/v1/group-changes" query GroupChangesQuery -> GroupChanges;
    /// Returns the content that a change replaced in a file of a group. An undo restores it.
    GetPreviousGroupFile(change, group_id, path): GET "/v1/group-changes/{change}/previous/{group_id}/{*path}" -> Raw {
        media_types: &["application/octet-stream"],
    };
    /// Restores the files or memberships that a change replaced.
    UndoGroupChange(change): POST "/v1/group-changes/{change}/undo" -> Confirmation;
}

/// Parameters of [`PutGroupFile`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PutFileQuery {
    /// Reject the request if the file exists with other content.
    #[serde(default)]
    pub keep: bool,
    /// Import that the file belongs to.
    #[serde(flatten)]
    pub part: PartQuery,
}

/// Parameters of [`ListGroupChanges`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct GroupChangesQuery {
    /// Return only changes of the files or members of this group.
    #[schemars(pattern(GROUP_NAME))]
    pub group: Option<String>,
    /// Page of the list.
    #[serde(flatten)]
    pub page: PageQuery,
}

/// What agents would do with a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfigurationFindings {
    /// Whether no agent rejects the file.
    pub accepted: bool,
    /// The findings, in the order of the lines.
    pub findings: Vec<ConfigurationFinding>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Part of a configuration that agents do not accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConfigurationFinding {
    /// Line of the file, from 1.
    pub line: usize,
    /// Section and option, such as `localfile/log_format`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub option: Option<String>,
    /// Description of the error.
    pub message: String,
    /// Effect on agents, as a sentence.
    pub effect: String,
    /// Whether agents reject the whole file.
    pub is_fatal: bool,
}

/// The last changes of group files and memberships.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupChanges {
    /// One page of the changes, newest first.
    pub changes: Vec<GroupChange>,
    /// Number of items on all pages.
    pub total: usize,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Files and memberships whose last change is one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupChange {
    /// Log index of the change. An audit record has the same index.
    pub index: u64,
    /// Time of the change.
    pub at: ApiTimestamp,
    /// Author of the change, for callers that may read the audit log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Changed files, as `group/path`.
    pub files: Vec<String>,
    /// Number of agents whose groups changed.
    pub agents: usize,
    /// Groups that these agents joined.
    pub joined: Vec<String>,
    /// Groups that these agents left.
    pub left: Vec<String>,
    /// Whether the change can be undone. Otherwise, the previous content of a file is not stored.
    pub undoable: bool,
}
