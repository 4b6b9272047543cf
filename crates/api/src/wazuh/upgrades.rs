//! Upgrades of agents, and their tasks.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ApiTimestamp, Items};

operations! {
    /// Upgrades agents to a release.
    UpgradeAgents: PUT "/agents/upgrade" -> Items<UpgradeTask> { actions: &["agent:upgrade"] };
    /// Upgrades agents with a custom package.
    UpgradeAgentsWithPackage: PUT "/agents/upgrade_custom" -> Items<UpgradeTask> { actions: &["agent:upgrade"] };
    /// Returns the state of the last upgrade of each agent.
    ListUpgradeResults: GET "/agents/upgrade_result" -> Items<UpgradeResult> { actions: &["agent:upgrade"] };
    /// Lists upgrade tasks, one for each agent.
    ListTasks: GET "/tasks/status" -> Items<Task> { actions: &["task:status"] };
}

/// New task that upgrades one agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpgradeTask {
    /// Id of the agent, with at least three digits.
    pub agent: String,
    /// Id of the task.
    pub task_id: u64,
}

/// State of the last upgrade of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpgradeResult {
    /// Always `Success`, also if the upgrade failed.
    pub message: String,
    /// Id of the agent, with at least three digits.
    pub agent: String,
    /// Id of the task.
    pub task_id: u64,
    /// Node that owned the agent last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Always `upgrade_module`.
    pub module: String,
    /// Kind of the upgrade.
    pub command: UpgradeCommand,
    /// Progress, such as `In queue`, `Updating`, `Updated` or `Error`.
    pub status: String,
    /// Time of the request.
    pub create_time: ApiTimestamp,
    /// Time of the last change.
    pub update_time: ApiTimestamp,
    /// Reason for a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_msg: Option<String>,
}

/// Upgrade of one agent. A field is missing if it has no value, or if `select` leaves it out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Task {
    /// Id of the task.
    pub task_id: u64,
    /// Id of the agent, with at least three digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<String>,
    /// Node that owned the agent last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Always `upgrade_module`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub module: Option<String>,
    /// Kind of the upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<UpgradeCommand>,
    /// Progress: `Pending`, `In progress`, `Done`, `Failed`, `Cancelled` or `Timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// Reason for a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_message: Option<String>,
    /// Time of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub create_time: Option<ApiTimestamp>,
    /// Time of the last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_update_time: Option<ApiTimestamp>,
}

/// Kind of an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum UpgradeCommand {
    /// Upgrade to a release.
    Upgrade,
    /// Upgrade with a custom package.
    UpgradeCustom,
}

impl UpgradeCommand {
    /// Returns the keyword.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Upgrade => "upgrade",
            Self::UpgradeCustom => "upgrade_custom",
        }
    }
}
