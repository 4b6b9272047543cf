//! The canaries of a staged change or an upgrade.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::AffectedAgents;

/// The canaries that a rollout would choose now for one kind of agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedCanaries {
    /// Description of the kind, such as `Windows agents that match name="^db"`.
    pub kind: String,
    /// Number of agents of this kind.
    pub agents: usize,
    /// Those that go first. There are none if no agent of this kind is connected and within its maintenance windows.
    pub canaries: AffectedAgents,
}
