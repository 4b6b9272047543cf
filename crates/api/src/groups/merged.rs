//! The files that one agent gets from all its groups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// Returns the merged configuration of an agent, with the group and version that each part comes from.
    GetAgentGroupFiles(agent_id): GET "/v1/agents/{agent_id}/group-files" -> AgentGroupFiles;
}

/// Configuration and files that the cluster offers an agent. Those of groups that the caller may not read are left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentGroupFiles {
    /// Id of the agent.
    pub agent: String,
    /// Checksum of its bundle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checksum: Option<String>,
    /// Checksum that the agent has reported last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reported_checksum: Option<String>,
    /// Its groups in their order. Later ones take precedence.
    pub groups: Vec<AgentGroupVersion>,
    /// The parts of its `agent.conf`, in the order in which it reads them.
    pub agent_conf: Vec<AgentConfPart>,
    /// Its other files, in order of their paths.
    pub files: Vec<AgentGroupFile>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// Version of a group that an agent gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentGroupVersion {
    /// Name of the group.
    pub group: String,
    /// Number of the version, if the caller may read the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Whether this version is staged, and its rollout has reached the agent.
    pub staged: bool,
    /// Whether the caller may read the group.
    pub readable: bool,
}

/// The `agent.conf` of one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentConfPart {
    /// Name of the group.
    pub group: String,
    /// Version of the group.
    pub version: u32,
    /// Size in bytes.
    pub bytes: usize,
    /// The content. Bytes that are not UTF-8 are replaced. It is missing if the texts would exceed 4 MiB together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}

/// File that an agent gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentGroupFile {
    /// Path of the file.
    pub path: String,
    /// Group that the file comes from.
    pub group: String,
    /// Version of the group.
    pub version: u32,
    /// Size in bytes.
    pub bytes: usize,
    /// Earlier groups of the agent whose file with this path it replaces.
    pub overrides: Vec<String>,
}
