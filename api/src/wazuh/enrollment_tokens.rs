//! Tokens with which agents of Wazuh 5.x enroll.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ApiTimestamp, Confirmation, Items, Object};

operations! {
    /// Lists the tokens with which agents of Wazuh 5.x enroll (experimental).
    ListEnrollmentTokens: GET "/agents/enrollment-tokens" -> Items<EnrollmentToken> { actions: &["agent:create"] };
    /// Creates a token with which agents of Wazuh 5.x enroll (experimental).
    CreateEnrollmentToken: POST "/agents/enrollment-tokens" with NewToken -> Object<NewEnrollmentToken> {
        actions: &["agent:create"],
    };
    /// Revokes an enrollment token (experimental). Its agents stay registered.
    RevokeEnrollmentToken(token_id): DELETE "/agents/enrollment-tokens/{token_id}" -> Confirmation {
        actions: &["agent:create"],
    };
}

/// Settings of a new enrollment token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// Address at which agents reach the cluster, such as `wazuh.example.com`. The default port is 1517.
    pub address: String,
    /// Time for which agents can enroll with the token, at most `365d`. Default: `1d`.
    pub valid_for: Option<String>,
    /// Number of agents that can enroll with the token. Default: no limit.
    pub max_uses: Option<u32>,
}

/// Enrollment token with its secret. No other response contains the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NewEnrollmentToken {
    /// Id of the token.
    pub id: String,
    /// Line for the installers of agents.
    pub token: String,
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
