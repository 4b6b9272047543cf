//! The agents that a change of groups affects.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rule::GroupRuleAgent;

/// Agents that a change affects in the same way. Only agents that the caller may read count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedAgents {
    /// Number of agents.
    pub total: usize,
    /// Number of those that are connected.
    pub connected: usize,
    /// The first 10 agents, in the order of their ids.
    pub agents: Vec<GroupRuleAgent>,
}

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
