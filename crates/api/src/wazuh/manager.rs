//! The node that handles the request, in the role of a Wazuh manager.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Anything;
use crate::{ApiTimestamp, Items, Object};

operations! {
    /// Returns the version and the settings of this node.
    GetManagerInfo: GET "/manager/info" -> Items<NodeInfo> { actions: &["manager:read"] };
    /// Returns the state of the daemons of this node.
    GetManagerStatus: GET "/manager/status" -> Items<NodeDaemons> { actions: &["manager:read"] };
    /// Returns the API settings of this node.
    GetApiConfiguration: GET "/manager/api/config" -> Items<ApiConfiguration> { actions: &["manager:read_api_config"] };
    /// Returns what this node received from agents.
    GetManagerDaemonStatistics: GET "/manager/daemons/stats" -> Items<Anything> { actions: &["manager:read"] };
    /// Returns the events of one day, by hour.
    GetManagerStatistics: GET "/manager/stats" -> Items<Anything> { actions: &["manager:read"] };
    /// Returns the average number of events per hour.
    GetManagerHourlyStatistics: GET "/manager/stats/hourly" -> Items<Anything> { actions: &["manager:read"] };
    /// Returns the average number of events per hour and weekday.
    GetManagerWeeklyStatistics: GET "/manager/stats/weekly" -> Items<Anything> { actions: &["manager:read"] };
    /// Returns counts of the analysis.
    GetManagerAnalysisStatistics: GET "/manager/stats/analysisd" -> Items<Anything> { actions: &["manager:read"] };
    /// Returns what this node received from agents, in short.
    GetManagerReceiverStatistics: GET "/manager/stats/remoted" -> Items<Anything> { actions: &["manager:read"] };
    /// Lists the log lines of this node and its upstream manager, newest first.
    ListManagerLogs: GET "/manager/logs" -> Items<LogLine> { actions: &["manager:read"] };
    /// Counts the log lines of this node by tag and level.
    CountManagerLogs: GET "/manager/logs/summary" -> Items<LogCounts> { actions: &["manager:read"] };
    /// Restarts this node and its upstream manager.
    RestartManager: PUT "/manager/restart" -> Items<String> {
        actions: &["manager:read", "manager:restart"],
        status: 202,
    };
    /// Returns the settings of this node in the format of a Wazuh manager.
    GetManagerConfiguration: GET "/manager/configuration" -> Items<Anything> {
        actions: &["manager:read"],
        media_types: &["application/xml"],
    };
    /// Replaces the configuration of the upstream manager.
    SetManagerConfiguration: PUT "/manager/configuration" -> Items<String> { actions: &["manager:update_config"] };
    /// Returns the settings of this node for one component of a Wazuh manager.
    GetManagerSection(component, configuration):
        GET "/manager/configuration/{component}/{configuration}" -> Items<Anything> { actions: &["manager:read"] };
    /// Checks the configuration of the upstream manager of this node.
    ValidateManager: GET "/manager/configuration/validation" -> Items<NodeValidation> { actions: &["manager:read"] };
    /// Reloads the ruleset of the upstream manager.
    ReloadManager: PUT "/manager/analysisd/reload" -> Items<Anything> { actions: &["manager:read", "manager:restart"] };
    /// Reports that muster does not check for updates.
    CheckForUpdates: GET "/manager/version/check" -> Object<UpdateCheck>;
}

/// Version and settings of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeInfo {
    /// Always `/`.
    pub path: String,
    /// Version of Wazuh that the node reports.
    pub version: String,
    /// Always `server`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Always `unlimited`.
    pub max_agents: String,
    /// Always `yes`.
    pub openssl_support: String,
    /// Always `+0000`.
    pub tz_offset: String,
    /// Always `UTC`.
    pub tz_name: String,
    /// UUID of the cluster. Wazuh's workers have none, but the dashboard rejects logins at a node without it.
    #[schemars(with = "String")] // null only from earlier releases
    pub uuid: Option<String>,
}

/// State of the parts of a node, by the names of Wazuh's daemons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeDaemons(pub IndexMap<String, DaemonState>);

/// State of a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum DaemonState {
    /// The daemon runs.
    Running,
    /// The daemon does not run.
    Stopped,
    /// The daemon has crashed, or could not start.
    Failed,
    /// The daemon is starting.
    Starting,
    /// The manager is restarting.
    Restarting,
}

/// Node with a valid configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeValidation {
    /// Name of the node.
    pub name: String,
    /// Always `OK`.
    pub status: String,
}

/// API settings of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApiConfiguration {
    /// Name of the node.
    pub node_name: String,
    /// Settings.
    pub node_api_config: ApiSettings,
}

/// API settings with the names that Wazuh uses. Settings that muster does not have show what it does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ApiSettings {
    /// Addresses on which the API listens.
    pub host: Vec<String>,
    /// Port of the first address.
    pub port: u16,
    /// Always `false`.
    pub drop_privileges: bool,
    /// Always `false`.
    pub experimental_features: bool,
    /// Largest size of a request body, in bytes.
    pub max_upload_size: usize,
    /// Number of passwords that the node checks at the same time.
    pub authentication_pool_size: usize,
    /// Timeouts.
    pub intervals: ApiIntervals,
    /// TLS settings.
    pub https: Anything,
    /// Settings of the process log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logs: Option<Anything>,
    /// Settings for requests from other origins.
    pub cors: Anything,
    /// Limits for clients.
    pub access: AccessLimits,
    /// Options that an uploaded configuration may contain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_configuration: Option<Anything>,
}

/// Limits for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct AccessLimits {
    /// Number of failed logins after which a client is blocked.
    pub max_login_attempts: u32,
    /// Time for which a client cannot log in after too many failures, in seconds.
    pub block_time: u64,
    /// Number of requests per minute.
    pub max_request_per_minute: u32,
}

/// Timeouts of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ApiIntervals {
    /// Timeout for a request, in seconds.
    pub request_timeout: u64,
}

/// Line of the process log. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// Time of the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<ApiTimestamp>,
    /// Part of the node that wrote the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// Level: `critical`, `error`, `warning`, `info`, `debug` or `debug2`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
    /// Text of the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// Numbers of log lines, by tag.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogCounts(pub BTreeMap<String, LevelCounts>);

/// Numbers of log lines by level.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct LevelCounts {
    /// All lines.
    pub all: usize,
    /// Lines with the level `info`.
    pub info: usize,
    /// Lines with the level `error`.
    pub error: usize,
    /// Lines with the level `critical`. Only a Wazuh manager writes them.
    pub critical: usize,
    /// Lines with the level `warning`.
    pub warning: usize,
    /// Lines with the level `debug` or `debug2`.
    pub debug: usize,
}

/// Result of the check for updates, which muster does not make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpdateCheck {
    /// UUID of the cluster.
    pub uuid: String,
    /// Always empty.
    pub last_check_date: String,
    /// Version of Wazuh that the node reports.
    pub current_version: String,
    /// Always `false`.
    pub update_check: bool,
    /// Always empty.
    pub last_available_major: Anything,
    /// Always empty.
    pub last_available_minor: Anything,
    /// Always empty.
    pub last_available_patch: Anything,
}
