//! Operations that import agents and users from a Wazuh manager, and export agents back to one.

mod agents;
mod security;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::query::NAME;
use crate::{Confirmation, Raw};
pub use agents::{AgentImportResult, IMPORT_LIMIT, ImportAgent, ImportBatch, ImportConflict, ImportPast, ImportReport};
pub use security::{
    IMPORT_OBJECTS_LIMIT, ObjectConflict, PolicyImport, PolicyText, RoleImport, RuleImport, SecurityImport,
    SecurityImportResult, UserImport,
};

/// Start of a comment in the exported `client.keys`. The id of an agent that must not get the default group follows.
pub const WAITING_COMMENT: &str = "# waits for a group: ";

operations! {
    /// Imports agents of a Wazuh manager.
    ImportAgents: POST "/v1/import/agents" query PartQuery with ImportBatch -> AgentImportResult {
        actions: &["agent:import"],
    };
    /// Imports users, roles, policies and rules of a Wazuh manager.
    ImportSecurity: POST "/v1/import/security" query PartQuery with SecurityImport -> SecurityImportResult {
        actions: &["security:import"],
    };
    /// Commits all parts of an import, or none of them.
    CommitImport(import): POST "/v1/imports/{import}" query CommitImportQuery -> ImportCommitResult {
        actions: &["agent:import"],
    };
    /// Discards the stored parts of an import.
    DiscardImport(import): DELETE "/v1/imports/{import}" -> Confirmation { actions: &["agent:import"] };
    /// Returns all agents with their keys, in the format of `client.keys`.
    ExportClientKeys: GET "/v1/export/client-keys" -> Raw { actions: &["agent:export"], media_types: &["text/plain"] };
    /// Returns the current files of all groups that the caller may read, as a tar archive of a manager's `etc/shared`.
    ExportGroupFiles: GET "/v1/export/group-files" -> Raw { media_types: &["application/x-tar"] };
}

/// Parameters of a request that can be a part of an import.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PartQuery {
    /// Name of an import. The node stores the request as the `part` of it, without effect until the import is committed.
    #[schemars(pattern(NAME))]
    pub import: Option<String>,
    /// Number of the part in its `import`, starting at 0.
    #[schemars(range(max = u32::MAX))]
    pub part: Option<u32>,
}

/// Parameters of [`CommitImport`].
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CommitImportQuery {
    /// Number of parts that the import must have.
    pub parts: u32,
}

/// Result of an import in parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ImportCommit")]
pub struct ImportCommitResult {
    /// Number of the first part with a conflict. In this case nothing was imported. `null` if all parts were imported.
    pub stopped_by: Option<u32>,
    /// Agents that cannot be registered.
    pub agents: Vec<ImportConflict>,
    /// Reason for the conflict, if the part is a file.
    pub file: Option<String>,
    /// Users, roles, policies and rules that cannot be imported, including skipped ones.
    pub objects: Vec<ObjectConflict>,
}
