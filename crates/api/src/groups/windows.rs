//! Operations for the maintenance windows of groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ApiTimestamp, Confirmation};

operations! {
    /// Lists the groups that have maintenance windows, and when they are open.
    ListMaintenanceWindows: GET "/v1/maintenance-windows" -> MaintenanceWindows;
    /// Sets or replaces the maintenance windows of a group. Rollouts release its members only while they are open.
    SetMaintenanceWindows(group_id): PUT "/v1/groups/{group_id}/windows" with NewWindows -> Confirmation;
    /// Removes the maintenance windows of a group.
    RemoveMaintenanceWindows(group_id): DELETE "/v1/groups/{group_id}/windows" -> Confirmation;
}

/// Maintenance windows for a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewWindows {
    /// Name of a time zone in the IANA database, such as `Europe/Berlin` or `UTC`.
    pub time_zone: String,
    /// 1 to 32 weekly windows, such as `Mon-Fri 22:00-02:00` or `Sat,Sun 00:00-24:00`. The days are those of the start.
    /// An end that is not after the start is on the next day.
    pub windows: Vec<String>,
}

/// Groups that have maintenance windows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MaintenanceWindows {
    /// The groups that the caller may read, sorted by name.
    pub groups: Vec<GroupWindows>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Maintenance windows of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupWindows {
    /// Name of the group.
    pub group: String,
    /// Time zone of the windows.
    pub time_zone: String,
    /// The weekly windows.
    pub windows: Vec<String>,
    /// Whether a window is open now.
    pub open: bool,
    /// Start of the next window. `null` while one is open.
    pub opens_at: Option<ApiTimestamp>,
    /// End of the open or next window. `null` if the windows cover the whole week.
    pub closes_at: Option<ApiTimestamp>,
    /// Number of members whose groups are not open together within 30 days. Only an override reaches them.
    pub conflicting_agents: usize,
}
