//! Operations that import agents and users from a Wazuh manager, and export agents back to one.

mod agents;
mod security;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use agents::{AgentImportResult, IMPORT_LIMIT, ImportAgent, ImportBatch, ImportConflict, ImportPast, ImportReport};
pub use security::{
    IMPORT_OBJECTS_LIMIT, ObjectConflict, PolicyImport, PolicyText, RoleImport, RuleImport, SecurityImport,
    SecurityImportResult, UserImport,
};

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
