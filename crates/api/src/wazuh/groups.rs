//! Groups of agents and their files.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Anything;
use super::agents::Agent;
use crate::{Confirmation, Items, Object};

operations! {
    /// Lists groups.
    ListGroups: GET "/groups" -> Items<Group> { actions: &["group:read"] };
    /// Creates a group.
    CreateGroup: POST "/groups" with NewGroup -> Confirmation { actions: &["group:create"] };
    /// Removes groups. Their members leave them.
    RemoveGroups: DELETE "/groups" -> Items<String> { actions: &["group:delete"] };
    /// Lists the members of a group.
    ListGroupMembers(group_id): GET "/groups/{group_id}/agents" -> Items<Agent> {
        actions: &["group:read", "agent:read"],
    };
    /// Returns the configuration of a group.
    GetGroupConfiguration(group_id): GET "/groups/{group_id}/configuration" -> Object<GroupConfiguration> {
        actions: &["group:read"],
    };
    /// Replaces the configuration of a group.
    SetGroupConfiguration(group_id): PUT "/groups/{group_id}/configuration" -> Confirmation {
        actions: &["group:update_config"],
    };
    /// Lists the files of a group.
    ListGroupFiles(group_id): GET "/groups/{group_id}/files" -> Items<GroupFile> { actions: &["group:read"] };
    /// Returns a file of a group in parsed form, or its bytes with `raw=true`.
    GetGroupFile(group_id, file_name): GET "/groups/{group_id}/files/{file_name}" -> Object<ParsedFile> {
        actions: &["group:read"],
        media_types: &["application/xml", "text/plain"],
    };
}

/// New group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGroup {
    /// Name of the group, at most 128 characters.
    pub group_id: String,
}

/// Group. A field is missing if it has no value, or if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    /// Name of the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Number of members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<usize>,
    /// Checksum of the bundle of agents that are only in this group.
    #[serde(rename = "mergedSum", skip_serializing_if = "Option::is_none")]
    pub merged_sum: Option<String>,
    /// Checksum of `agent.conf`.
    #[serde(rename = "configSum", skip_serializing_if = "Option::is_none")]
    pub config_sum: Option<String>,
}

/// File of a group. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupFile {
    /// Path of the file in the group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filename: Option<String>,
    /// Checksum of the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
}

/// Parsed `agent.conf` of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupConfiguration {
    /// Number of blocks on all pages.
    pub total_affected_items: usize,
    /// One page of the blocks.
    pub affected_items: Vec<ConfigurationBlock>,
}

/// Parsed file of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum ParsedFile {
    /// An `agent.conf`.
    Configuration(GroupConfiguration),
    /// A file of rootcheck, the lines of `ar.conf`, or the files in `merged.mg`.
    Other(Value),
}

/// Element `agent_config` of a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ConfigurationBlock {
    /// Attributes that select the agents to which the settings apply.
    #[schemars(with = "Anything")]
    pub filters: Value,
    /// Settings.
    #[schemars(with = "Anything")]
    pub config: Value,
}
