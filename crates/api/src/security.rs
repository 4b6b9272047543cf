//! Operations for tokens and for the security settings that only muster has.

pub mod api_keys;
pub mod sso;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Confirmation;

operations! {
    /// Returns a new token for the caller's login, up to 12 h after it.
    RenewToken: POST "/v1/token" -> RenewedToken;
    /// Ends the caller's login, with all its tokens. Other logins of the user stay.
    EndLogin: DELETE "/v1/token" -> Confirmation;
    /// Changes the caller's password, and ends its logins. It needs no permission.
    ChangeOwnPassword: PUT "/v1/password" with OwnPassword -> Confirmation;
    /// Returns the security settings that only muster has.
    GetSecuritySettings: GET "/v1/security/config" -> SecuritySettings;
    /// Turns strict permissions on or off.
    SetSecuritySettings: PUT "/v1/security/config" with NewConfig -> Confirmation;
}

/// A new token for a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RenewedToken {
    /// The token.
    pub token: String,
    /// Log index of the state that was read.
    pub index: u64,
}

/// The body of `PUT /v1/password`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnPassword {
    /// Present password of the caller. A wrong one counts as a failed login.
    pub current_password: String,
    /// New password.
    pub new_password: String,
    /// Whether the caller's API keys and join tokens stay valid. A caller that has valid API keys must set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_api_keys: Option<bool>,
}

/// Leaves out the passwords.
impl std::fmt::Debug for OwnPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OwnPassword").field("keep_api_keys", &self.keep_api_keys).finish_non_exhaustive()
    }
}

/// Security settings that only muster has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "OwnSecurityConfiguration")]
pub struct SecuritySettings {
    /// Whether permissions are strict.
    pub strict_permissions: bool,
    /// Log index of the state that was read.
    pub index: u64,
}

/// The body of `PUT /v1/security/config`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewConfig {
    /// Whether permissions are strict. The key of an agent then requires `agent:export`. Callers can then change only
    /// users, roles, policies and rules with no more permissions than their own. Only administrators can turn this off.
    pub strict_permissions: bool,
}

keywords! {
    /// Kind of a security object.
    ObjectKind {
        /// A user.
        User = "user",
        /// A role.
        Role = "role",
        /// A policy.
        Policy = "policy",
        /// A rule that gives roles.
        Rule = "rule",
    }
}
