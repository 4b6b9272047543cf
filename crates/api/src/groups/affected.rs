//! What a plan does to the members of groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::commands::AffectedAgents;

/// What a plan does to the members of a group. Agents that join or leave get other files too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupEffect {
    /// Name of the group.
    pub group: String,
    /// Agents that join the group.
    pub joining: AffectedAgents,
    /// Agents that leave the group.
    pub leaving: AffectedAgents,
    /// Members that stay, and get changed files of the group.
    pub recipients: AffectedAgents,
}
