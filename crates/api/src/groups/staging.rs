//! Whether changes of a group's files must be staged, and the plan by which they reach its members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Confirmation;
use crate::commands::FailureThreshold;

operations! {
    /// Lists the current and staged version of each group, and whether it requires staging.
    ListGroupStaging: GET "/v1/group-staging" -> GroupStagingList { actions: &["group:read"] };
    /// Returns whether a group requires staging, and the default plan of its staged changes.
    GetGroupStaging(group_id): GET "/v1/groups/{group_id}/staging" -> GroupStaging;
    /// Sets whether every change of the files of a group is staged, and by which plan.
    SetGroupStaging(group_id): PUT "/v1/groups/{group_id}/staging" with NewGroupStaging -> Confirmation;
}

/// Versions and staging of all groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupStagingList {
    /// The groups that the caller may read, sorted by name.
    pub groups: Vec<GroupStagingSummary>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Versions and staging of one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupStagingSummary {
    /// Name of the group.
    pub group: String,
    /// Whether every change of its files is staged.
    pub required: bool,
    /// Number of the current version.
    pub current_version: u32,
    /// Version that is being rolled out, if any.
    pub staged_version: Option<u32>,
    /// Id of the command that rolls it out.
    pub command: Option<u64>,
}

/// How changes of the files of a group reach its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupStaging {
    /// Name of the group.
    pub group: String,
    /// Whether every change of its files is staged.
    pub required: bool,
    /// Default plan of staged changes. If staging is required, the plan of a request must not be weaker.
    pub rollout: StagingPlan,
    /// Whether no agent has had the current files. They go out as a rollout when the group gets a member that has
    /// connected.
    #[serde(default)]
    pub untested: bool,
    /// Whether a rollout may start in the next moments, without another request.
    #[serde(default)]
    pub expects_rollout: bool,
    /// Version that is staged now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Id of the command that rolls this version out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<u64>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// New setting of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGroupStaging {
    /// Whether every change of its files is staged, also one through the Wazuh API.
    pub required: bool,
    /// Plan of these changes. Missing fields keep their values. It has no effect if staging is not required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<NewStagingPlan>,
}

/// Plan by which a staged change reaches the members of its group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StagingPlan {
    /// Number of agents of each kind that get the change first. If one of them fails, the change is rolled back.
    pub canary: u32,
    /// Maximum number of agents that test the change at a time.
    pub max_in_flight: u32,
    /// Failures after which the change is rolled back.
    pub stop_after_failures: FailureThreshold,
    /// Time for which an agent must stay connected with the new files, in seconds.
    pub soak_seconds: u64,
    /// Time in which an agent must report the new files, or connect again, in seconds.
    pub report_within_seconds: u64,
    /// Time from the start of the rollout to its deadline, in seconds.
    pub finish_within_seconds: u64,
}

/// Plan of a staged change. A missing field has the value that the group requires, or else its default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewStagingPlan {
    /// Number of agents of each kind that get the change first. If one of them fails, the change is rolled back. Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub canary: Option<u32>,
    /// Maximum number of agents that test the change at a time. Default: 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub max_in_flight: Option<u32>,
    /// Number of failed agents after which the change is rolled back, or their percentage. Default: `"5%"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_after_failures: Option<FailureThreshold>,
    /// Time for which an agent must stay connected with the new files, in seconds. Default: 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 86_400))]
    pub soak_seconds: Option<u64>,
    /// Time in which an agent must report the new files, or connect again, in seconds. Default: 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3_600))]
    pub report_within_seconds: Option<u64>,
    /// Time from the start of the rollout to its deadline, in seconds. Default: 7 days.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 7_776_000))]
    pub finish_within_seconds: Option<u64>,
}
