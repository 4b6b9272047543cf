//! Former versions of group files and memberships, so that their last change can be undone.
//!
//! The state stores one former version of each file and of each agent's groups, from
//! [`FeatureLevel::FLEET_MAINTENANCE`](crate::FeatureLevel::FLEET_MAINTENANCE) on.

use minicbor::{Decode, Encode};

use crate::base::{GroupName, LogIndex, Shared, Timestamp};
use crate::group::FileContent;

/// Content of a group file before its last change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PreviousContent {
    /// The content. It is `None` if the former contents of all files would take more than
    /// [`GroupFiles::PREVIOUS_BYTES_LIMIT`](crate::GroupFiles::PREVIOUS_BYTES_LIMIT).
    #[n(0)]
    pub content: Option<FileContent>,
    /// Time of the change that replaced it.
    #[n(1)]
    pub replaced_at: Timestamp,
}

/// Groups of an agent before a user changed them.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct PreviousGroups {
    /// Log index of the change.
    #[n(0)]
    pub changed_by: LogIndex,
    /// Time of the change.
    #[n(1)]
    pub changed_at: Timestamp,
    /// The groups, in order of priority.
    #[n(2)]
    pub groups: Shared<Vec<GroupName>>,
}
