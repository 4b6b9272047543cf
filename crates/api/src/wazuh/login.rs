//! Logins, and the user of the caller.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Anything;
use super::security::{PolicyText, RbacMode};
use crate::{Confirmation, Items, Object};

operations! {
    /// Returns a token for a user name and a password.
    LogIn: POST "/security/user/authenticate" -> Object<Token> { media_types: &["text/plain"] };
    /// Returns a token. Deprecated: use `POST`.
    LogInDeprecated: GET "/security/user/authenticate" -> Object<Token> {
        media_types: &["text/plain"],
        is_deprecated: true,
    };
    /// Returns a token with the roles that an authorization context gives.
    LogInWithContext: POST "/security/user/authenticate/run_as" -> Object<Token> { media_types: &["text/plain"] };
    /// Revokes all tokens of the caller.
    LogOut: DELETE "/security/user/authenticate" -> Confirmation;
    /// Revokes all tokens of all users.
    RevokeAllTokens: PUT "/security/user/revoke" -> Confirmation { actions: &["security:revoke"] };
    /// Returns the caller's user and the roles of its token.
    GetMe: GET "/security/users/me" -> Items<Me>;
    /// Returns the effective permissions of the caller.
    GetMyPolicies: GET "/security/users/me/policies" -> MyPolicies;
}

/// Result of a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    /// Bearer token for further requests.
    pub token: String,
}

/// User of the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Me {
    /// Id of the user.
    pub id: u64,
    /// Name of the user.
    pub username: String,
    /// Whether the user may log in with an authorization context.
    pub allow_run_as: bool,
    /// Roles of the token.
    pub roles: Vec<MyRole>,
}

/// Role with its policies and rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct MyRole {
    /// Id of the role.
    pub id: u64,
    /// Name of the role.
    pub name: String,
    /// Policies of the role, in order.
    pub policies: Vec<MyPolicy>,
    /// Rules that give the role.
    pub rules: Vec<MyRule>,
}

/// Policy of a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct MyPolicy {
    /// Id of the policy.
    pub id: u64,
    /// Name of the policy.
    pub name: String,
    /// Content of the policy.
    pub policy: PolicyText,
}

/// Rule of a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct MyRule {
    /// Id of the rule.
    pub id: u64,
    /// Name of the rule.
    pub name: String,
    /// Conditions on the authorization context.
    pub rule: Anything,
}

/// Effective permissions of the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MyPolicies {
    /// Permissions.
    pub data: EffectivePermissions,
    /// Summary of the result.
    pub message: String,
    /// Always 0.
    pub error: u8,
}

/// Effects by action, and the RBAC mode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct EffectivePermissions {
    /// Effects by action.
    #[serde(flatten)]
    pub actions: BTreeMap<String, Effects>,
    /// Mode that applies where no policy matches.
    pub rbac_mode: RbacMode,
}

/// Effects of one action, by resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Effects(pub BTreeMap<String, Effect>);

/// Effect of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Effect {
    /// The action is allowed.
    Allow,
    /// The action is denied.
    Deny,
}
