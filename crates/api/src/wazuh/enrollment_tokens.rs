//! Tokens with which agents of Wazuh 5.x enroll.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ApiTimestamp, Confirmation, Items, Object};

operations! {
    /// Lists the tokens with which agents of Wazuh 5.x enroll (experimental). Without `limit`, it returns all of them.
    ListEnrollmentTokens: GET "/agents/enrollment-tokens" -> Items<EnrollmentToken> { actions: &["agent:create"] };
    /// Creates a token with which agents of Wazuh 5.x enroll (experimental).
    CreateEnrollmentToken: POST "/agents/enrollment-tokens" with NewToken -> Object<NewEnrollmentToken> {
        actions: &["agent:create"],
    };
    /// Removes the unusable enrollment tokens, or all with `status=all` (experimental). Their agents stay registered.
    RemoveEnrollmentTokens: DELETE "/agents/enrollment-tokens" -> Items<String> { actions: &["agent:create"] };
    /// Revokes an enrollment token (experimental). Its agents stay registered.
    RevokeEnrollmentToken(token_id): DELETE "/agents/enrollment-tokens/{token_id}" -> Confirmation {
        actions: &["agent:create"],
    };
}

/// Settings of a new enrollment token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// Address at which agents reach the cluster, such as `wazuh.example.com`. The default port is 1517.
    pub address: String,
    /// Time for which agents can enroll with the token, at most `365d`. Default: `1d`.
    pub valid_for: Option<String>,
    /// Number of agents that can enroll with the token. Default: no limit.
    pub max_uses: Option<u32>,
    /// Name of `valid_for` in Wazuh 5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<TokenLifetime>,
    /// Port at which agents reach the cluster, if `address` has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Path at which agents reach the cluster. `/` is none. Default: `https_agents.prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Note for the list of tokens, at most 1024 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Whether the token contains the certificate of the authority instead of its fingerprint. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub embed_ca: Option<bool>,
    /// Whether the token has only the address and the authority, and permits no enrollment. Default: false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_credential: Option<bool>,
}

/// Time for which agents can enroll with a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "ttl must be a number of seconds, or a duration such as 7d")]
#[schemars(inline)]
pub enum TokenLifetime {
    /// Number of seconds.
    Seconds(u64),
    /// Duration, such as `7d`.
    Text(String),
}

/// Enrollment token with its secret. No other response contains the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewEnrollmentToken {
    /// Id of the token.
    pub id: String,
    /// Line for the installers of agents.
    pub token: String,
    /// Address in the token: `host[:port][/prefix]`, without the default port and prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// End of the validity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<ApiTimestamp>,
    /// SHA-256 of the authority's public key. It is missing with `embed_ca`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin_hex: Option<String>,
}

/// Enrollment token without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EnrollmentToken {
    /// Id of the token.
    pub id: String,
    /// Whether agents can enroll with the token.
    pub state: EnrollmentTokenState,
    /// Time of the creation.
    pub created_at: ApiTimestamp,
    /// User that created the token, if it is known.
    pub created_by: Option<String>,
    /// End of the validity.
    pub expires_at: ApiTimestamp,
    /// Number of agents that enrolled with the token.
    pub uses: u32,
    /// Number of agents that can enroll with the token, if it is limited.
    pub max_uses: Option<u32>,
    /// Address in the token. It is not known for tokens from before version 0.3.0.
    pub address: Option<String>,
    /// Note of the author.
    pub description: Option<String>,
    /// Name of `created_at` in Wazuh 5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created: Option<ApiTimestamp>,
    /// Name of `expires_at` in Wazuh 5.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<ApiTimestamp>,
    /// Whether the token was revoked, also if it has expired since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked: Option<bool>,
    /// Whether the token permits an enrollment. It is false after `no_credential`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<bool>,
}

keywords! {
    /// State of an enrollment token.
    EnrollmentTokenState {
        /// Agents can enroll with the token.
        Valid = "valid",
        /// The validity has ended.
        Expired = "expired",
        /// A user revoked the token.
        Revoked = "revoked",
        /// The token has reached its number of uses.
        UsedUp = "used_up",
    }
}
