//! Changes of groups, their members and their files.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, AgentSet, GroupName, levels};
use crate::group::{FileContent, FilePath};

/// See [`Change::RemoveGroups`](crate::Change::RemoveGroups).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemoveGroups {
    /// Groups to remove. `None` stands for all except the default group.
    #[n(0)]
    pub groups: Option<Vec<GroupName>>,
}
levels! { struct RemoveGroups { FIRST: groups } }

/// See [`Change::AssignGroup`](crate::Change::AssignGroup).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AssignGroup {
    /// Agents to add.
    #[n(0)]
    pub agents: AgentSet,
    /// The group.
    #[n(1)]
    pub group: GroupName,
    /// Whether the group replaces all other groups of the agents.
    #[n(2)]
    pub replace: bool,
}
levels! { struct AssignGroup { FIRST: agents, group, replace } }

/// See [`Change::UnassignGroup`](crate::Change::UnassignGroup).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UnassignGroup {
    /// Agents to remove from the group.
    #[n(0)]
    pub agents: AgentSet,
    /// The group.
    #[n(1)]
    pub group: GroupName,
}
levels! { struct UnassignGroup { FIRST: agents, group } }

/// See [`Change::LeaveGroups`](crate::Change::LeaveGroups).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LeaveGroups {
    /// The agent.
    #[n(0)]
    pub agent: AgentId,
    /// Groups to leave. `None` stands for all groups of the agent.
    #[n(1)]
    pub groups: Option<Vec<GroupName>>,
}
levels! { struct LeaveGroups { FIRST: agent, groups } }

/// See [`Change::PutGroupFile`](crate::Change::PutGroupFile).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PutGroupFile {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// Path of the file.
    #[n(1)]
    pub path: FilePath,
    /// Content of the file.
    #[n(2)]
    pub content: FileContent,
    /// Whether to refuse the change if the group has a different file with this path.
    #[n(3)]
    pub keep: bool,
}
levels! { struct PutGroupFile { FIRST: group, path, content, keep } }

/// See [`Change::RemoveGroupFile`](crate::Change::RemoveGroupFile).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemoveGroupFile {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// Path of the file.
    #[n(1)]
    pub path: FilePath,
}
levels! { struct RemoveGroupFile { FIRST: group, path } }
