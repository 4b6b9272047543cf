//! Operations below `/v1/config`: the configuration as a directory of files.
//!
//! The node reads and writes the contents. A client needs only [`Location`], [`Manifest`] and [`text_form`].

mod location;
mod manifest;
pub mod text_form;

use muster_control::ConfigPart;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Raw;
use crate::groups::affected::GroupEffect;
pub use location::{Location, is_ignored};
pub use manifest::Manifest;

operations! {
    /// Returns groups, policies, roles, retention policies and the ruleset of one state, as files in a tar archive.
    ExportConfig: GET "/v1/config/export" query ExportQuery -> Raw { media_types: &["application/x-tar"] };
    /// Compares the files of a directory with the cluster. It changes nothing.
    PlanConfig: POST "/v1/config/plan" with ConfigRequest -> ConfigPlan;
    /// Applies a plan: all of it, or nothing.
    ApplyConfig: POST "/v1/config/apply" with ConfigRequest -> ConfigApplied;
}

/// Parameters of [`ExportConfig`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ExportQuery {
    /// Parts of the configuration to export. Default: all.
    #[serde(default)]
    #[schemars(extend("items" = {"type": "string", "enum": ConfigPart::ALL.map(ConfigPart::as_str)}))]
    pub only: Vec<String>,
    /// Also export the files with a private key or with credentials.
    #[serde(default)]
    pub secrets: bool,
}

/// The files of a directory, and what to do with them.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigRequest {
    /// All files of the directory. Hidden files, backups and files outside the format are ignored.
    pub files: Vec<ConfigFile>,
    /// Whether to delete the objects and files that only the cluster has.
    #[serde(default)]
    pub prune: bool,
    /// Whether to accept an `agent.conf` that agents can parse but reject.
    #[serde(default)]
    pub force: bool,
    /// Id of the reviewed plan. It is required to apply the files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// Message for the history of the groups whose files change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// A file of a directory, with its content or its checksum.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigFile {
    /// Path in the directory, such as `groups/web/agent.conf`.
    pub path: String,
    /// Content in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_base64: Option<String>,
    /// SHA-256 in hexadecimal digits; for a text, that of its form in UTF-8 with line feeds. It stands for the content of
    /// a file of a group or of the ruleset, if the cluster has the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<String>,
}

/// What makes the cluster equal to a directory.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, Serialize)]
pub struct ConfigPlan {
    /// Identifies the configuration of the cluster and the changes. It is `null` if there are `errors` or `needs`.
    pub id: Option<String>,
    /// Files whose checksum differs from the cluster. Send the request again with their contents.
    pub needs: Vec<String>,
    /// The changes.
    pub changes: Vec<ConfigChange>,
    /// Agents that join or leave a group, or get other files, by group. The id does not cover them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agents: Vec<GroupEffect>,
    /// What only the cluster has. It stays, because `prune` is not set.
    pub unmanaged: Vec<ConfigChange>,
    /// Mistakes in the files, and changes that the cluster refuses. At most 100.
    pub errors: Vec<ConfigFinding>,
    /// Findings that do not prevent the changes. At most 100.
    pub warnings: Vec<ConfigFinding>,
}

/// Change of one object or file.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
pub struct ConfigChange {
    /// What happens to it.
    pub action: ConfigAction,
    /// What it is.
    pub kind: ConfigKind,
    /// Its name, such as `web`, `web/agent.conf` or `rules/local_rules.xml`.
    pub name: String,
    /// Unified diff. For a file that is binary, is large or holds a secret, it is one line with the sizes.
    pub diff: String,
    /// A further effect, such as a rollout.
    pub note: Option<String>,
}

keywords! {
    /// What a plan does with an object.
    ConfigAction {
        /// It is added.
        Create = "create",
        /// It is changed.
        Update = "update",
        /// It is removed.
        Delete = "delete",
    }
}

keywords! {
    /// Kind of an object of the configuration.
    ConfigKind {
        /// A group with its settings.
        Group = "group",
        /// A file of a group.
        GroupFile = "group_file",
        /// A policy.
        Policy = "policy",
        /// A role.
        Role = "role",
        /// A retention policy.
        Retention = "retention",
        /// A rule file, a decoder file or a list.
        RulesetFile = "ruleset_file",
    }
}

/// An error or a warning about a file.
#[derive(Clone, Debug, Deserialize, JsonSchema, Serialize)]
pub struct ConfigFinding {
    /// Path in the directory.
    pub file: String,
    /// Line, counted from 1. It is `null` if the finding concerns the whole file.
    pub line: Option<usize>,
    /// The cause, and the next step.
    pub message: String,
}

impl std::fmt::Display for ConfigFinding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.file, self.message),
            None => write!(f, "{}: {}", self.file, self.message),
        }
    }
}

/// Result of a plan.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, Serialize)]
pub struct ConfigApplied {
    /// Number of changes. It is 0 if the cluster was equal to the files.
    pub changes: usize,
    /// Groups whose new files go out as a rollout.
    pub staged_groups: Vec<String>,
    /// Id for `GET /v1/ruleset/changes/{change}`, if a host has to try the ruleset. Then the whole plan takes effect only
    /// if this change is accepted.
    pub trial: Option<u64>,
}
