//! The cluster as Wazuh shows it: the leader is the master, and all other nodes are workers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Anything;
use super::health::NodeHealth;
use super::manager::{ApiConfiguration, LogCounts, LogLine, NodeDaemons, NodeInfo, NodeValidation};
use crate::{Items, Object};

operations! {
    /// Lists the nodes.
    ListNodes: GET "/cluster/nodes" -> Items<ClusterNode> { actions: &["cluster:read"] };
    /// Returns the health of the nodes.
    GetClusterHealth: GET "/cluster/healthcheck" -> Items<NodeHealth> { actions: &["cluster:read"] };
    /// Checks whether the cluster is running.
    GetClusterStatus: GET "/cluster/status" -> Object<ClusterStatus> { actions: &["cluster:status"] };
    /// Returns the name and the role of this node.
    GetLocalNode: GET "/cluster/local/info" -> Items<LocalNode> { actions: &["cluster:read"] };
    /// Checks which nodes are synchronized.
    CheckNodeSync: GET "/cluster/ruleset/synchronization" -> Items<NodeSync> { actions: &["cluster:read"] };
    /// Returns the cluster settings of this node.
    GetLocalConfiguration: GET "/cluster/local/config" -> Items<LocalConfiguration> { actions: &["cluster:read"] };
    /// Returns the API settings of the nodes.
    ListApiConfigurations: GET "/cluster/api/config" -> Items<ApiConfiguration> {
        actions: &["cluster:read_api_config"],
    };
    /// Returns the state of the daemons of a node.
    GetNodeStatus(node_id): GET "/cluster/{node_id}/status" -> Items<NodeDaemons> { actions: &["cluster:read"] };
    /// Returns the version and the settings of a node.
    GetNodeInfo(node_id): GET "/cluster/{node_id}/info" -> Items<NodeInfo> { actions: &["cluster:read"] };
    /// Restarts the listed nodes, or all, and their upstream managers, one after the other.
    RestartNodes: PUT "/cluster/restart" -> Items<String> {
        actions: &["cluster:read", "cluster:restart"],
        status: 202,
    };
    /// Checks the configuration of the upstream managers of the nodes.
    ValidateNodes: GET "/cluster/configuration/validation" -> Items<NodeValidation> { actions: &["cluster:read"] };
    /// Returns the settings of a node in the format of a Wazuh manager.
    GetNodeConfiguration(node_id): GET "/cluster/{node_id}/configuration" -> Items<Anything> {
        actions: &["cluster:read"],
        media_types: &["application/xml"],
    };
    /// Replaces the configuration of the upstream manager.
    SetNodeConfiguration(node_id): PUT "/cluster/{node_id}/configuration" -> Items<String> {
        actions: &["cluster:update_config"],
    };
    /// Returns the settings of a node for one component of a Wazuh manager.
    GetNodeSection(node_id, component, configuration):
        GET "/cluster/{node_id}/configuration/{component}/{configuration}" -> Items<Anything> {
        actions: &["cluster:read"],
    };
    /// Returns what a node received from agents.
    GetNodeDaemonStatistics(node_id): GET "/cluster/{node_id}/daemons/stats" -> Items<Anything> {
        actions: &["cluster:read"],
    };
    /// Returns the events of one day, by hour.
    GetNodeStatistics(node_id): GET "/cluster/{node_id}/stats" -> Items<Anything> { actions: &["cluster:read"] };
    /// Returns the average number of events per hour.
    GetNodeHourlyStatistics(node_id): GET "/cluster/{node_id}/stats/hourly" -> Items<Anything> {
        actions: &["cluster:read"],
    };
    /// Returns the average number of events per hour and weekday.
    GetNodeWeeklyStatistics(node_id): GET "/cluster/{node_id}/stats/weekly" -> Items<Anything> {
        actions: &["cluster:read"],
    };
    /// Returns counts of the analysis.
    GetNodeAnalysisStatistics(node_id): GET "/cluster/{node_id}/stats/analysisd" -> Items<Anything> {
        actions: &["cluster:read"],
    };
    /// Returns what a node received from agents, in short.
    GetNodeReceiverStatistics(node_id): GET "/cluster/{node_id}/stats/remoted" -> Items<Anything> {
        actions: &["cluster:read"],
    };
    /// Lists the log lines of a node, newest first.
    ListNodeLogs(node_id): GET "/cluster/{node_id}/logs" -> Items<LogLine> { actions: &["cluster:read"] };
    /// Counts the log lines of a node by tag and level.
    CountNodeLogs(node_id): GET "/cluster/{node_id}/logs/summary" -> Items<LogCounts> { actions: &["cluster:read"] };
    /// Reloads the rulesets of all upstream managers.
    ReloadNodes: PUT "/cluster/analysisd/reload" -> Items<NodeReload> { actions: &["cluster:read", "cluster:restart"] };
}

/// Role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum NodeType {
    /// The leader.
    Master,
    /// Any other node.
    Worker,
}

impl NodeType {
    /// Returns the keyword.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Worker => "worker",
        }
    }
}

/// Flag in the notation of Wazuh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum YesNo {
    /// True.
    Yes,
    /// False.
    No,
}

/// Status of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterStatus {
    /// `no` while a single node continues a manager without a cluster, so that the dashboard shows its earlier alerts.
    pub enabled: YesNo,
    /// Whether this node knows a leader.
    pub running: YesNo,
}

/// Node. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterNode {
    /// Name of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Role of the node.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<NodeType>,
    /// Version of Wazuh that the node reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Address of the node, without a port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
}

/// Node that handles the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalNode {
    /// Name of the node.
    pub node: String,
    /// Name of the cluster.
    pub cluster: String,
    /// Role of the node.
    #[serde(rename = "type")]
    pub kind: NodeType,
}

/// Synchronization of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeSync {
    /// Name of the node.
    pub name: String,
    /// Whether the node has a lease, and its manager uses the current ruleset.
    pub synced: bool,
}

/// Cluster settings of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalConfiguration {
    /// Name of the cluster.
    pub name: String,
    /// Name of the node.
    pub node_name: String,
    /// Role of the node.
    pub node_type: NodeType,
    /// Always masked. muster has no cluster key, because nodes authenticate with certificates.
    pub key: String,
    /// Port for other nodes.
    pub port: u16,
    /// Address of the node, without a port.
    pub bind_addr: String,
    /// Addresses of all nodes.
    pub nodes: Vec<String>,
    /// Always `no`.
    pub hidden: YesNo,
    /// Always `false`.
    pub disabled: bool,
}

/// Node whose upstream manager has reloaded its ruleset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct NodeReload {
    /// Name of the node.
    pub name: String,
    /// Message of the manager.
    pub msg: String,
}
