//! Counts of agents, and lists of the agents that need attention.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::agents::Agent;
use super::groups::Group;
use crate::{Items, Object};

operations! {
    /// Counts agents by status, platform and group.
    GetAgentSummary: GET "/agents/summary" -> Object<AgentSummary> { actions: &["agent:read"] };
    /// Counts agents by status.
    GetAgentStatusSummary: GET "/agents/summary/status" -> Object<AgentStatusSummary> { actions: &["agent:read"] };
    /// Lists the platforms of agents.
    ListPlatforms: GET "/agents/summary/os" -> Items<String> { actions: &["agent:read"] };
    /// Counts agents by combinations of their fields.
    ListAgentCombinations: GET "/agents/stats/distinct" -> Items<AgentCombination> { actions: &["agent:read"] };
    /// Returns all agent counts together.
    GetAgentOverview: GET "/overview/agents" -> Object<AgentOverview> { actions: &["agent:read", "group:read"] };
    /// Lists agents without a group.
    ListAgentsWithoutGroup: GET "/agents/no_group" -> Items<Agent> { actions: &["agent:read"] };
    /// Lists agents with an earlier version than the manager.
    ListOutdatedAgents: GET "/agents/outdated" -> Items<Agent> { actions: &["agent:read"] };
}

/// Numbers of agents by status, platform and group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentSummary {
    /// Numbers by status.
    pub status: StatusCounts,
    /// Numbers by platform.
    pub os: BTreeMap<String, u32>,
    /// Numbers by group.
    pub groups: BTreeMap<String, u32>,
}

/// Numbers of agents by status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct StatusCounts {
    /// Agents that are connected.
    pub active: u32,
    /// Agents that were connected before.
    pub disconnected: u32,
    /// Agents that are only registered.
    pub never_connected: u32,
    /// Agents that have started, but sent no keepalive yet.
    pub pending: u32,
}

/// Numbers of agents by status, and by the state of their group files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentStatusSummary {
    /// Numbers by status.
    pub connection: ConnectionCounts,
    /// Numbers by the state of the group files.
    pub configuration: SyncCounts,
}

/// Numbers of agents by status, with their sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ConnectionCounts {
    /// Numbers by status.
    #[serde(flatten)]
    pub statuses: StatusCounts,
    /// All agents.
    pub total: u32,
}

/// Numbers of agents by the state of their group files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct SyncCounts {
    /// Agents that have the current files of their groups.
    pub synced: u32,
    /// All other agents.
    pub not_synced: u32,
    /// All agents.
    pub total: u32,
}

/// Values that agents have in common. `N/A` replaces a missing value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentCombination {
    /// Values of the requested fields.
    #[serde(flatten)]
    pub values: Agent<String>,
    /// Number of agents with these values.
    pub count: u32,
}

/// All numbers of agents. The largest number of a list comes first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentOverview {
    /// Numbers by the node that owned the agents last.
    pub nodes: Vec<NodeCount>,
    /// Groups that the caller may read, sorted by name.
    pub groups: Vec<Group>,
    /// Numbers by operating system.
    pub agent_os: Vec<OsCount>,
    /// Numbers by status.
    pub agent_status: AgentStatusSummary,
    /// Numbers by version.
    pub agent_version: Vec<VersionCount>,
    /// Agent that was registered last, if there is one.
    pub last_registered_agent: Vec<Agent>,
}

/// Number of agents of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct NodeCount {
    /// Name of the node, or `unknown`.
    pub node_name: String,
    /// Number of agents.
    pub count: u32,
}

/// Number of agents with an operating system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct OsCount {
    /// Operating system.
    pub os: CountedOs,
    /// Number of agents.
    pub count: u32,
}

/// Operating system. `N/A` replaces a missing value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct CountedOs {
    /// Name, such as `Debian GNU/Linux`.
    pub name: String,
    /// Platform, such as `debian`.
    pub platform: String,
    /// Version, such as `12`.
    pub version: String,
}

/// Number of agents with a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct VersionCount {
    /// Version, or `N/A`.
    pub version: String,
    /// Number of agents.
    pub count: u32,
}
