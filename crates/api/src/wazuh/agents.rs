//! Lists, registration and keys of agents.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ApiTimestamp, Confirmation, Items, Object};

operations! {
    /// Lists agents.
    ListAgents: GET "/agents" -> Items<Agent> { actions: &["agent:read"] };
    /// Registers an agent and returns its key.
    RegisterAgent: POST "/agents" -> Object<AgentKey> { actions: &["agent:create"] };
    /// Registers an agent with a given id and key.
    InsertAgent: POST "/agents/insert" -> Object<AgentKey> { actions: &["agent:create"] };
    /// Registers an agent by its name only.
    InsertAgentByName: POST "/agents/insert/quick" -> Object<AgentKey> { actions: &["agent:create"] };
    /// Removes agents.
    RemoveAgents: DELETE "/agents" -> Items<String> { actions: &["agent:delete"] };
    /// Returns the key of an agent.
    GetAgentKey(agent_id): GET "/agents/{agent_id}/key" -> Items<AgentKey> { actions: &["agent:read"] };
    /// Checks whether the caller may uninstall agents.
    CheckUninstall: GET "/agents/uninstall" -> Confirmation { actions: &["agent:uninstall"] };
}

/// Agent. A field is missing if it has no value, or if `select` leaves it out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Agent")]
pub struct Agent<T = ApiTimestamp> {
    /// Operating system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub os: Option<AgentOs>,
    /// Groups of the agent, in order of priority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<Vec<String>>,
    /// Last known IP address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    /// Checksum of the agent's configuration.
    #[serde(rename = "configSum", skip_serializing_if = "Option::is_none")]
    pub config_sum: Option<String>,
    /// Time of the last startup message or keepalive.
    #[serde(rename = "lastKeepAlive", skip_serializing_if = "Option::is_none")]
    pub last_keep_alive: Option<T>,
    /// Connection status: `active`, `disconnected`, `never_connected` or `pending`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// Whether the agent has the current files of its groups: `synced` or `not synced`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_config_status: Option<String>,
    /// Reason for the status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_code: Option<u8>,
    /// Checksum of the group files that the agent has.
    #[serde(rename = "mergedSum", skip_serializing_if = "Option::is_none")]
    pub merged_sum: Option<String>,
    /// Time of the registration.
    #[serde(rename = "dateAdd", skip_serializing_if = "Option::is_none")]
    pub date_add: Option<T>,
    /// Address from which the agent may connect.
    #[serde(rename = "registerIP", skip_serializing_if = "Option::is_none")]
    pub register_ip: Option<String>,
    /// Id of the agent, with at least three digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Time of the last disconnection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disconnection_time: Option<T>,
    /// Node that owned the agent last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_name: Option<String>,
    /// Version of the agent, such as `Wazuh v4.14.7`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Name of the agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Host name of the node that received the agent info.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// Labels that the agent reports, without hidden ones. Lists have them only if `select` names them, or is `all`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Time of the last log or file event that the agent has sent. Lists have it only if `select` names it, or is `all`.
    #[serde(rename = "lastEvent", skip_serializing_if = "Option::is_none")]
    pub last_event: Option<T>,
    /// Why the agent is not connected, such as `the agent shut down`. The wording may change. Lists have it only if `select`
    /// names it, or is `all`.
    #[serde(rename = "offlineReason", skip_serializing_if = "Option::is_none")]
    pub offline_reason: Option<String>,
    /// Since when the agent is not connected. Lists have it only if `select` names it, or is `all`.
    #[serde(rename = "offlineSince", skip_serializing_if = "Option::is_none")]
    pub offline_since: Option<T>,
}

/// Operating system of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct AgentOs {
    /// Architecture, such as `x86_64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arch: Option<String>,
    /// Build number, on Windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// Code name, such as `bookworm`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub codename: Option<String>,
    /// First number of the version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub major: Option<String>,
    /// Second number of the version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub minor: Option<String>,
    /// Name, such as `Debian GNU/Linux`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Platform, such as `debian`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform: Option<String>,
    /// Output of `uname`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uname: Option<String>,
    /// Version, such as `12`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// Key of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AgentKey {
    /// Id of the agent, with at least three digits.
    pub id: String,
    /// Base64 of the agent's line in `client.keys`: id, name, address and key.
    pub key: String,
}
