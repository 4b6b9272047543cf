//! Membership of agents in groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Confirmation, Items};

operations! {
    /// Adds the listed agents, or all, to a group.
    AssignAgents: PUT "/agents/group" -> Items<String> { actions: &["agent:modify_group", "group:modify_assignments"] };
    /// Adds an agent to a group.
    AssignAgent(agent_id, group_id): PUT "/agents/{agent_id}/group/{group_id}" -> Items<String> {
        actions: &["agent:modify_group", "group:modify_assignments"],
    };
    /// Removes the listed agents, or all, from a group.
    UnassignAgents: DELETE "/agents/group" -> Items<String> {
        actions: &["agent:modify_group", "group:modify_assignments"],
    };
    /// Removes an agent from the listed groups, or from all.
    LeaveGroups(agent_id): DELETE "/agents/{agent_id}/group" -> Items<String> {
        actions: &["agent:modify_group", "group:modify_assignments"],
    };
    /// Removes an agent from a group.
    UnassignAgent(agent_id, group_id): DELETE "/agents/{agent_id}/group/{group_id}" -> Confirmation {
        actions: &["agent:modify_group", "group:modify_assignments"],
    };
    /// Checks whether an agent has the current files of its groups. Deprecated: use `GET /agents`.
    CheckAgentSync(agent_id): GET "/agents/{agent_id}/group/is_sync" -> Items<AgentSync> {
        actions: &["agent:read"],
        is_deprecated: true,
    };
}

/// Synchronization of the group files of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentSync {
    /// Id of the agent, with at least three digits.
    pub id: String,
    /// Whether the agent has the current files of its groups.
    pub synced: bool,
}
