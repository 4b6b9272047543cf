//! A group of agents.

mod apply;
mod block_filter;
mod bundle;
mod change;
mod file_path;
mod files;
mod outcome;
mod previous_version;
pub mod secrets;

use minicbor::{Decode, Encode};

use crate::base::{AppliedAt, GroupName, LogIndex, Timestamp, UserId};

pub use block_filter::matches_pattern;
pub(crate) use block_filter::{BlockFilter, pattern_cost};
pub(crate) use bundle::ChecksumCache;
pub use bundle::{Bundle, BundleChecksum};
pub use change::{AssignGroup, LeaveGroups, PutGroupFile, RemoveGroupFile, RemoveGroups, UnassignGroup};
pub use file_path::{FilePath, InvalidPath};
pub(crate) use files::{Directory, FileUsage};
pub use files::{EMPTY_AGENT_CONF, FILES_OVERDUE_AFTER, FileContent, GroupFile, GroupFiles, LOST_AGENT_CONF};
pub use outcome::{PerGroup, RefusedGroup};
pub use previous_version::{PreviousContent, PreviousGroups};

/// The record of one group. The agents store its members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Group {
    /// Name of the group.
    #[n(0)]
    pub name: GroupName,
    /// Time when the group was created.
    #[n(1)]
    pub created_at: Timestamp,
    /// Log index of the last change.
    #[n(2)]
    pub revision: LogIndex,
    /// User for whose share the group counts. Groups from feature levels without shares have none.
    #[n(3)]
    pub created_by: Option<UserId>,
    /// Time of the last change of its files. It is `None` if that was before
    /// [`FeatureLevel::V0_3`](crate::FeatureLevel::V0_3).
    #[n(4)]
    pub files_changed_at: Option<Timestamp>,
}

impl Group {
    pub(crate) fn new(name: GroupName, created_by: Option<UserId>, at: AppliedAt) -> Self {
        Self { name, created_at: at.now, revision: at.index, created_by, files_changed_at: None }
    }
}

/// Largest number of groups of one agent.
pub const GROUPS_LIMIT: usize = 128;
