//! The agents that a plan or a rollback affects.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Agents that a change affects in the same way. Only agents that the caller may read count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedAgents {
    /// Number of agents.
    pub total: usize,
    /// Number of those that are connected.
    pub connected: usize,
    /// The first 10 agents, in the order of their ids.
    pub agents: Vec<AffectedAgent>,
}

/// An agent that a change of a group affects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GroupRuleAgent")]
pub struct AffectedAgent {
    /// Id of the agent.
    pub id: String,
    /// Name of the agent.
    pub name: String,
}
