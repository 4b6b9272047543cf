//! Why a running command makes no progress.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a running command waits for while no delivery is in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommandWait {
    /// What has to happen before the next delivery starts.
    pub reason: WaitReason,
    /// Further confirmations that a staged version needs from offline members, if the caller may read all agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needed: Option<u32>,
    /// The first 10 kinds of offline members that still need a canary, if the caller may read all agents and the group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
}

keywords! {
    /// What a command waits for.
    WaitReason {
        /// The time `not_before` of its plan.
        StartTime = "start_time",
        /// The opening of a maintenance window.
        MaintenanceWindow = "maintenance_window",
        /// The return of an agent: none of the remaining ones is connected.
        OfflineAgents = "offline_agents",
    }
}
