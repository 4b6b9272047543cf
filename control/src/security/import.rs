//! Users, roles, policies and rules of a Wazuh manager.

use minicbor::{Decode, Encode};

use crate::base::{ObjectName, PolicyId, RoleId, RuleId, RuleText, ShortText, UserId, UserName, levels};
use crate::security::{PolicyBody, UserAccess};

/// Users, roles, policies and rules of a Wazuh manager.
///
/// The import is applied completely or not at all, unless `skip_conflicts` is set. Objects keep their ids, because
/// policies refer to them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportSecurity {
    /// Users to create.
    #[n(0)]
    pub users: Vec<ImportedUser>,
    /// Roles to create. A reserved role only gets the rules that it does not have yet.
    #[n(1)]
    pub roles: Vec<ImportedRole>,
    /// Policies to create.
    #[n(2)]
    pub policies: Vec<ImportedPolicy>,
    /// Rules to create.
    #[n(3)]
    pub rules: Vec<ImportedRule>,
    /// Whether to import the other objects if some have a conflict. Objects that are linked to a rejected one are
    /// rejected too.
    #[n(4)]
    pub skip_conflicts: bool,
    /// Whether the reserved users of the cluster get the passwords of the import.
    #[n(5)]
    pub reserved_passwords: bool,
}
levels! { struct ImportSecurity { FIRST: users, roles, policies, rules, skip_conflicts, reserved_passwords } }

/// A user of an import.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportedUser {
    /// User id, which stays the same.
    #[n(0)]
    pub id: UserId,
    /// Login name.
    #[n(1)]
    pub name: UserName,
    /// Password hash in the format of Wazuh.
    #[n(2)]
    pub password_hash: ShortText,
    /// Roles and `run_as` flag.
    #[n(3)]
    pub access: UserAccess,
}
// Every node must be able to check the password.
levels! { struct ImportedUser {
    FIRST: id, name, password_hash, access
}, WAZUH_COMPATIBILITY if |user| user.password_hash.as_str().starts_with("scrypt:") }

/// A role of an import.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportedRole {
    /// Role id, which stays the same.
    #[n(0)]
    pub id: RoleId,
    /// Role name.
    #[n(1)]
    pub name: ObjectName,
    /// Policies in order. Each must exist in the import or in the state.
    #[n(2)]
    pub policies: Vec<PolicyId>,
    /// Rules that assign the role. Each must exist in the import or in the state.
    #[n(3)]
    pub rules: Vec<RuleId>,
}
levels! { struct ImportedRole { FIRST: id, name, policies, rules } }

/// A policy of an import.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportedPolicy {
    /// Policy id, which stays the same.
    #[n(0)]
    pub id: PolicyId,
    /// Policy name.
    #[n(1)]
    pub name: ObjectName,
    /// Actions, resources and effect.
    #[n(2)]
    pub body: PolicyBody,
}
levels! { struct ImportedPolicy { FIRST: id, name, body } }

/// A rule of an import.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ImportedRule {
    /// Rule id, which stays the same.
    #[n(0)]
    pub id: RuleId,
    /// Rule name.
    #[n(1)]
    pub name: ObjectName,
    /// Condition on the authorization context.
    #[n(2)]
    pub body: RuleText,
}
levels! { struct ImportedRule { FIRST: id, name, body } }
