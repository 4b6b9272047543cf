//! API keys: bearer tokens for scripts, with a name, an expiry and a part of their owner's permissions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ApiTimestamp, Confirmation};

operations! {
    /// Lists the caller's API keys, and those of the users on which it has `security:read`.
    ListApiKeys: GET "/v1/api-keys" -> ApiKeys;
    /// Creates an API key of the caller. Only a login with a password can do this.
    CreateApiKey: POST "/v1/api-keys" with NewApiKey -> CreatedApiKey;
    /// Revokes an API key on all nodes. A key of another user needs `security:revoke`.
    RevokeApiKey(key_id): DELETE "/v1/api-keys/{key_id}" -> Confirmation;
}

/// Settings of a new API key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewApiKey {
    /// Name, unique among the keys of the user: 1 to 64 letters, digits, `.`, `_`, `%` and `-`.
    pub name: String,
    /// Time until the key expires, such as `12h` or `90d`, at most `365d`. Default: `30d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifetime: Option<String>,
    /// What the key may do, as far as its owner may do it at the time of the request. 1 to 16 items.
    pub permissions: Vec<ApiKeyPermission>,
}

/// Actions that an API key may perform, and their resources.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApiKeyPermission {
    /// Actions, such as `agent:read`. `agent:*`, `*:read` and `*:*` stand for all actions that match.
    pub actions: Vec<String>,
    /// Resources as in policies, such as `agent:group:web`. An empty list stands for all.
    #[serde(default)]
    pub resources: Vec<String>,
}

/// A new API key with its secret. No other response contains the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedApiKey {
    /// The bearer token.
    pub token: String,
    /// The key, as lists show it.
    pub key: ApiKey,
    /// Log index of the change.
    pub index: u64,
}

/// API keys, the newest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApiKeys {
    /// The keys. Revoked keys are not listed.
    pub items: Vec<ApiKey>,
    /// Log index of the state that was read.
    pub index: u64,
}

/// An API key without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApiKey {
    /// Id of the key: 16 hexadecimal digits. The token contains it.
    pub id: String,
    /// Name of the key.
    pub name: String,
    /// User that the key acts for.
    pub owner: String,
    /// What the key may do, as far as its owner may do it.
    pub permissions: Vec<ApiKeyPermission>,
    /// Time of the creation.
    pub created_at: ApiTimestamp,
    /// End of the validity.
    pub expires_at: ApiTimestamp,
    /// Whether the key has expired.
    pub expired: bool,
    /// Time of the last use. Uses in the 10 minutes after it are not recorded.
    pub last_used_at: Option<ApiTimestamp>,
}
