//! Health of a node, in the format of Wazuh's file synchronization.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cluster::NodeType;
use crate::ApiTimestamp;

/// Health of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeHealth {
    /// The node.
    pub info: HealthInfo,
    /// Synchronization with the master. Only workers have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<SyncStatus>,
}

/// Node and its number of agents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct HealthInfo {
    /// Name of the node.
    pub name: String,
    /// Role of the node.
    #[serde(rename = "type")]
    pub kind: NodeType,
    /// Version of Wazuh that the node reports.
    pub version: String,
    /// Address of the node, without a port.
    pub ip: String,
    /// Number of active agents of the node.
    pub n_active_agents: u32,
}

/// Wazuh's status of the file synchronization. muster replicates one log, so all timestamps are those at which the node
/// was last seen, and no file is missing or extra.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct SyncStatus {
    /// Always `true`.
    pub sync_integrity_free: bool,
    /// Last comparison of files.
    pub last_check_integrity: SyncPeriod,
    /// Last transfer of files.
    pub last_sync_integrity: FileSync,
    /// Always `true`.
    pub sync_agent_info_free: bool,
    /// Last transfer of agent info.
    pub last_sync_agentinfo: ChunkSync,
    /// Last transfer of changed memberships.
    pub last_sync_agentgroup: GroupSync,
    /// Last transfer of all memberships.
    pub last_sync_full_agentgroup: GroupSync,
    /// Time at which the node was last seen.
    pub last_keep_alive: ApiTimestamp,
}

/// Start and end of a synchronization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct SyncPeriod {
    /// Start.
    pub date_start_master: ApiTimestamp,
    /// End.
    pub date_end_master: ApiTimestamp,
}

/// Transfer of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct FileSync {
    /// Start and end.
    #[serde(flatten)]
    pub period: SyncPeriod,
    /// Always 0.
    pub total_extra_valid: u32,
    /// Numbers of files that differed.
    pub total_files: FileCounts,
}

/// Numbers of files that differed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct FileCounts {
    /// Always 0.
    pub missing: u32,
    /// Always 0.
    pub extra: u32,
    /// Always 0.
    pub shared: u32,
}

/// Transfer of agent info.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ChunkSync {
    /// Start and end.
    #[serde(flatten)]
    pub period: SyncPeriod,
    /// Always 0.
    pub n_synced_chunks: u32,
}

/// Transfer of memberships.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct GroupSync {
    /// Start.
    pub date_start: ApiTimestamp,
    /// End.
    pub date_end: ApiTimestamp,
    /// Always 0.
    pub n_synced_chunks: u32,
}
