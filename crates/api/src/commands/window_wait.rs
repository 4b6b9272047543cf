//! Agents of a rollout that wait for their maintenance windows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ApiTimestamp;

/// Agents of a rollout that wait for their maintenance windows. Only agents that the caller may read count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WindowWait {
    /// Number of waiting agents.
    pub agents: usize,
    /// Deadline of the rollout.
    pub deadline: ApiTimestamp,
    /// The agents by their groups, at most 100 sets. Those without an opening come first, then the earliest.
    pub sets: Vec<WaitingAgents>,
}

/// Agents that wait for the windows of the same groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingAgents {
    /// Their groups that have windows, as far as the caller may read them. All of them must be open.
    pub groups: Vec<String>,
    /// Number of agents.
    pub agents: usize,
    /// Ids of the first 10 agents.
    pub first_agents: Vec<String>,
    /// Time at which the groups are open together. `null` if this is not before the deadline.
    pub opens_at: Option<ApiTimestamp>,
}
