//! Body and response of `POST /v1/import/agents`.

use muster_control::{AgentInfo, OperatingSystem, Shared, ShortText};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of agents, groups or removed ids in one request. A million agents then need fewer requests than the
/// default of `api.requests_per_minute`, and two requests fit into the memory share of a user.
pub const IMPORT_LIMIT: usize = 4_000;

/// One batch of an import. Ids are strings such as `001`, timestamps are Unix times in seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportBatch {
    /// Highest id of the whole import, including removed agents.
    pub through: String,
    /// Groups to create, if they do not exist.
    #[serde(default)]
    pub groups: Vec<String>,
    /// Agents to register.
    #[serde(default)]
    pub agents: Vec<ImportAgent>,
    /// Ids of removed agents. They are not used again.
    #[serde(default)]
    pub removed: Vec<String>,
    /// Whether to register the other agents if some cannot be registered.
    #[serde(default)]
    pub skip_conflicts: bool,
    /// Whether to return the expected result only and change nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// For a part of an import: whether to return the result of a dry run, and to store only the new agents. The commit
    /// of such parts is short at any size, and skips no later conflict. All nodes must support it, or the status is 400.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compare: bool,
}

/// An agent, as stored by the Wazuh manager.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportAgent {
    /// Id of the agent, with leading zeros only up to three digits.
    pub id: String,
    /// Name of the agent.
    pub name: String,
    /// Address from which the agent may connect: `any`, an IP address or a network.
    pub address: String,
    /// Key of the agent.
    pub key: String,
    /// Groups of the agent, in order of priority.
    #[serde(default)]
    pub groups: Vec<String>,
    /// Time of the registration.
    pub registered_at: Option<u64>,
    /// Last connection. Missing if the agent has never connected.
    pub past: Option<ImportPast>,
    /// Information that the agent reported.
    #[serde(default)]
    pub report: ImportReport,
}

/// Last connection of an agent, as stored by the Wazuh manager.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportPast {
    /// Time of the last keepalive.
    pub last_keepalive: Option<u64>,
    /// Time at which the connection ended.
    pub disconnected_at: Option<u64>,
    /// Reason for the end of the connection. 0: unknown. 3: the agent stopped. 4: the agent sent no keepalives. 5: the
    /// node restarted or failed.
    pub status_code: u8,
    /// Name of the node of the connection. Ignored if the cluster has no node with this name.
    pub node_name: Option<String>,
}

macro_rules! texts {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub struct $name {
            $($(#[$field_doc])* #[serde(skip_serializing_if = "Option::is_none")] pub $field: Option<String>,)*
        }
    };
}

texts! {
    /// Version, operating system and checksums that an agent reported.
    ImportReport {
        /// Version of the agent, such as `Wazuh v4.14.7`.
        version,
        /// Checksum of the agent's configuration.
        config_sum,
        /// Checksum of the group files that the agent has.
        merged_sum,
        /// IP address that the agent reported.
        ip,
        /// Output of `uname`.
        os_uname,
        /// Name of the operating system, such as `Debian GNU/Linux`.
        os_name,
        /// Version of the operating system, such as `12`.
        os_version,
        /// First number of the version.
        os_major,
        /// Second number of the version.
        os_minor,
        /// Code name of the version, such as `bookworm`.
        os_codename,
        /// Build number, on Windows.
        os_build,
        /// Platform, such as `debian`.
        os_platform,
        /// Architecture, such as `x86_64`.
        os_arch,
    }
}

impl ImportReport {
    /// Returns the agent info as the cluster stores it.
    pub fn to_info(&self) -> AgentInfo {
        let label = |text: &Option<String>| text.as_deref().map(ShortText::truncated);
        AgentInfo {
            version: label(&self.version),
            os: Shared::new(OperatingSystem {
                name: label(&self.os_name),
                version: label(&self.os_version),
                major: label(&self.os_major),
                minor: label(&self.os_minor),
                codename: label(&self.os_codename),
                build: label(&self.os_build),
                platform: label(&self.os_platform),
                arch: label(&self.os_arch),
            }),
            config_sum: label(&self.config_sum),
            merged_sum: label(&self.merged_sum),
            address: label(&self.ip),
            labels: None,
            uname: label(&self.os_uname),
            refused_files: None,
            profile: None,
        }
    }
}

/// Result of a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AgentImport")]
pub struct AgentImportResult {
    /// Whether agents were written. False for a dry run, for a stored part of an import, and if there are conflicts
    /// that are not skipped.
    pub written: bool,
    /// Ids of the registered agents. For a dry run or a compared part: agents that would be registered.
    pub added: Vec<String>,
    /// Number of agents that were registered already. They are unchanged.
    pub unchanged: usize,
    /// Agents that cannot be registered.
    pub conflicts: Vec<ImportConflict>,
}

/// Reason why an agent cannot be registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ImportConflict {
    /// Id of the agent.
    pub id: String,
    /// Description of the reason.
    pub reason: String,
}
