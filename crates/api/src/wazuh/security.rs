//! Users, roles, policies, rules, and the security settings.

use std::fmt;

use muster_control::{Mode, RuleSource};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{Anything, non_null};
use crate::{Confirmation, Items, Object};

operations! {
    /// Lists users.
    ListUsers: GET "/security/users" -> Items<User> { actions: &["security:read"] };
    /// Creates a user without roles.
    CreateUser: POST "/security/users" with NewUser -> Items<User> { actions: &["security:create_user"] };
    /// Changes the password of a user.
    ChangeUser(user_id): PUT "/security/users/{user_id}" with ChangedUser -> Items<User> {
        actions: &["security:update"],
    };
    /// Removes users.
    RemoveUsers: DELETE "/security/users" -> Items<User> { actions: &["security:delete"] };
    /// Allows or forbids a user to log in with an authorization context.
    SetRunAs(user_id): PUT "/security/users/{user_id}/run_as" -> Items<User> { actions: &["security:edit_run_as"] };
    /// Lists roles.
    ListRoles: GET "/security/roles" -> Items<Role> { actions: &["security:read"] };
    /// Creates a role without policies and rules.
    CreateRole: POST "/security/roles" with NewRole -> Items<Role> { actions: &["security:create"] };
    /// Renames a role.
    ChangeRole(role_id): PUT "/security/roles/{role_id}" with ChangedRole -> Items<Role> {
        actions: &["security:update"],
    };
    /// Removes roles.
    RemoveRoles: DELETE "/security/roles" -> Items<Role> { actions: &["security:delete"] };
    /// Lists policies.
    ListPolicies: GET "/security/policies" -> Items<Policy> { actions: &["security:read"] };
    /// Creates a policy.
    CreatePolicy: POST "/security/policies" with NewPolicy -> Items<Policy> { actions: &["security:create"] };
    /// Changes the name or the content of a policy.
    ChangePolicy(policy_id): PUT "/security/policies/{policy_id}" with ChangedPolicy -> Items<Policy> {
        actions: &["security:update"],
    };
    /// Removes policies.
    RemovePolicies: DELETE "/security/policies" -> Items<Policy> { actions: &["security:delete"] };
    /// Lists rules.
    ListRules: GET "/security/rules" -> Items<Rule> { actions: &["security:read"] };
    /// Creates a rule without roles.
    CreateRule: POST "/security/rules" with NewRule -> Items<Rule> { actions: &["security:create"] };
    /// Changes the name or the conditions of a rule.
    ChangeRule(rule_id): PUT "/security/rules/{rule_id}" with ChangedRule -> Items<Rule> {
        actions: &["security:update"],
    };
    /// Removes rules.
    RemoveRules: DELETE "/security/rules" -> Items<Rule> { actions: &["security:delete"] };
    /// Adds roles to a user.
    LinkRoles(user_id): POST "/security/users/{user_id}/roles" -> Items<User> { actions: &["security:update"] };
    /// Removes roles from a user.
    UnlinkRoles(user_id): DELETE "/security/users/{user_id}/roles" -> Items<User> { actions: &["security:delete"] };
    /// Adds policies to a role.
    LinkPolicies(role_id): POST "/security/roles/{role_id}/policies" -> Items<Role> { actions: &["security:update"] };
    /// Removes policies from a role.
    UnlinkPolicies(role_id): DELETE "/security/roles/{role_id}/policies" -> Items<Role> {
        actions: &["security:delete"],
    };
    /// Adds rules to a role.
    LinkRules(role_id): POST "/security/roles/{role_id}/rules" -> Items<Role> { actions: &["security:update"] };
    /// Removes rules from a role.
    UnlinkRules(role_id): DELETE "/security/roles/{role_id}/rules" -> Items<Role> { actions: &["security:delete"] };
    /// Returns the RBAC mode and the lifetime of tokens.
    GetSecurityConfiguration: GET "/security/config" -> Object<SecurityConfiguration> {
        actions: &["security:read_config"],
    };
    /// Changes the RBAC mode or the lifetime of tokens.
    ChangeSecurityConfiguration: PUT "/security/config" with NewConfig -> Confirmation {
        actions: &["security:update_config"],
    };
    /// Resets the RBAC mode and the lifetime of tokens.
    ResetSecurityConfiguration: DELETE "/security/config" -> Confirmation { actions: &["security:update_config"] };
}

/// User. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct User {
    /// Id of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// Name of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Whether the user may log in with an authorization context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_run_as: Option<bool>,
    /// Ids of the user's roles, in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<u64>>,
}

/// New user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// Name of the user: 4 to 64 of the characters `A-Z a-z 0-9 _ . % -`.
    pub username: String,
    /// Password of the user.
    pub password: String,
}

/// Leaves out the password.
impl fmt::Debug for NewUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewUser").field("username", &self.username).finish_non_exhaustive()
    }
}

/// Changes of a user.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangedUser {
    /// New password.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub password: Option<String>,
}

/// Leaves out the password.
impl fmt::Debug for ChangedUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChangedUser").finish_non_exhaustive()
    }
}

/// Role. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Role {
    /// Id of the role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// Name of the role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Ids of the role's policies, in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policies: Option<Vec<u64>>,
    /// Ids of the users that have the role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<u64>>,
    /// Ids of the rules that give the role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<Vec<u64>>,
}

/// New role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRole {
    /// Name of the role.
    pub name: String,
}

/// Changes of a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangedRole {
    /// New name.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
}

/// Policy. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Policy {
    /// Id of the policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// Name of the policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Content of the policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<PolicyText>,
    /// Ids of the roles that have the policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<u64>>,
}

/// Content of a policy. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyText {
    /// Actions, such as `agent:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actions: Option<Vec<String>>,
    /// Resources, such as `agent:group:web`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<Vec<String>>,
    /// `allow` or `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
}

/// New policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPolicy {
    /// Name of the policy.
    pub name: String,
    /// Content: `actions`, `resources` and `effect`.
    pub policy: Map<String, Value>,
}

/// Changes of a policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangedPolicy {
    /// New name.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// New content: `actions`, `resources` and `effect`.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Map<String, Value>")]
    pub policy: Option<Map<String, Value>>,
}

/// Rule that gives roles to a login with an authorization context. A field is missing if `select` leaves it out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rule {
    /// Id of the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// Name of the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Conditions on the authorization context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<Anything>,
    /// Ids of the roles that the rule gives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<u64>>,
    /// Logins to which the rule applies. It is missing if the rule names no source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<MappingSource>,
}

/// Logins to which a rule applies. Wazuh does not have this field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum MappingSource {
    /// Logins with an authorization context, such as those of the Wazuh dashboard.
    RunAs,
    /// Single sign-on.
    Sso,
}

impl From<RuleSource> for MappingSource {
    fn from(source: RuleSource) -> Self {
        match source {
            RuleSource::RunAs => Self::RunAs,
            RuleSource::Sso => Self::Sso,
        }
    }
}

impl From<MappingSource> for RuleSource {
    fn from(source: MappingSource) -> Self {
        match source {
            MappingSource::RunAs => Self::RunAs,
            MappingSource::Sso => Self::Sso,
        }
    }
}

/// New rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRule {
    /// Name of the rule.
    pub name: String,
    /// Conditions on the authorization context.
    pub rule: Map<String, Value>,
    /// Logins to which the rule applies. Default: both kinds.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "MappingSource")]
    pub source: Option<MappingSource>,
}

/// Changes of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangedRule {
    /// New name.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub name: Option<String>,
    /// New conditions.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Map<String, Value>")]
    pub rule: Option<Map<String, Value>>,
    /// New source.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "MappingSource")]
    pub source: Option<MappingSource>,
}

/// Security settings of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecurityConfiguration {
    /// Lifetime of tokens, in seconds.
    pub auth_token_exp_timeout: u64,
    /// Mode that applies where no policy matches.
    pub rbac_mode: RbacMode,
}

/// Changes of the security settings. At least one field is required.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewConfig {
    /// Lifetime of tokens, in seconds: at least 30.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64")]
    pub auth_token_exp_timeout: Option<u64>,
    /// Mode that applies where no policy matches.
    #[serde(default, deserialize_with = "non_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "RbacMode")]
    pub rbac_mode: Option<RbacMode>,
}

/// Effect where no policy matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum RbacMode {
    /// The action is denied.
    White,
    /// The action is allowed.
    Black,
}

impl From<Mode> for RbacMode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::White => Self::White,
            Mode::Black => Self::Black,
        }
    }
}

impl From<RbacMode> for Mode {
    fn from(mode: RbacMode) -> Self {
        match mode {
            RbacMode::White => Self::White,
            RbacMode::Black => Self::Black,
        }
    }
}
