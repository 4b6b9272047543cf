//! Body and response of `POST /v1/import/security`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::security::ObjectKind;

/// Maximum number of users, roles, policies and rules in an import, for each kind. An import is one log entry.
pub const IMPORT_OBJECTS_LIMIT: usize = 2_000;

/// Users, roles, policies and rules, as stored by a Wazuh manager. muster imports all of them or none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecurityImport {
    /// Users to create.
    #[serde(default)]
    pub users: Vec<UserImport>,
    /// Roles to create. For reserved roles, only missing rules are added.
    #[serde(default)]
    pub roles: Vec<RoleImport>,
    /// Policies to create.
    #[serde(default)]
    pub policies: Vec<PolicyImport>,
    /// Rules to create.
    #[serde(default)]
    pub rules: Vec<RuleImport>,
    /// Whether to import the other objects if some cannot be imported.
    #[serde(default)]
    pub skip_conflicts: bool,
    /// Whether the initial users of the cluster get their passwords from the import.
    #[serde(default)]
    pub reserved_passwords: bool,
    /// Whether to return the expected result only and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

impl SecurityImport {
    /// Returns the number of objects.
    pub fn len(&self) -> usize {
        self.users.len() + self.roles.len() + self.policies.len() + self.rules.len()
    }

    /// Checks whether the import has no objects.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UserImport {
    /// Id of the user.
    pub id: u64,
    /// Name of the user.
    pub username: String,
    /// Password hash in the format of argon2id, or of a Wazuh manager (PBKDF2-SHA256 or scrypt).
    pub password_hash: String,
    /// Ids of the user's roles, in order.
    pub roles: Vec<u64>,
    /// Whether the user may log in with an authorization context.
    pub allow_run_as: bool,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleImport {
    /// Id of the role.
    pub id: u64,
    /// Name of the role.
    pub name: String,
    /// Ids of the role's policies, in order.
    pub policies: Vec<u64>,
    /// Ids of the rules that give the role.
    pub rules: Vec<u64>,
}

/// A policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyImport {
    /// Id of the policy.
    pub id: u64,
    /// Name of the policy.
    pub name: String,
    /// Content of the policy.
    pub policy: PolicyText,
}

/// Content of a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyText {
    /// Actions, such as `agent:read`.
    pub actions: Vec<String>,
    /// Resources, such as `agent:id:001`.
    pub resources: Vec<String>,
    /// `allow` allows the actions. All other values deny them.
    pub effect: String,
}

/// A rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleImport {
    /// Id of the rule.
    pub id: u64,
    /// Name of the rule.
    pub name: String,
    /// Conditions on the authorization context.
    pub rule: Map<String, Value>,
}

/// Result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SecurityImport")]
pub struct SecurityImportResult {
    /// Whether objects were written. False for a dry run, for a stored part of an import, and if there are conflicts
    /// that are not skipped.
    pub written: bool,
    /// Number of imported objects. For a dry run: objects that would be imported.
    pub added: usize,
    /// Number of objects that existed already. They are unchanged.
    pub unchanged: usize,
    /// Objects that cannot be imported.
    pub conflicts: Vec<ObjectConflict>,
}

/// Reason why an object cannot be imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectConflict {
    /// Kind of the object.
    pub kind: ObjectKind,
    /// Id of the object.
    pub id: u64,
    /// Description of the reason.
    pub reason: String,
}
