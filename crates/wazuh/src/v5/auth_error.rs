//! Reasons for status 401 (`docs/internals/agent-protocol-5.md`, section 1.8).

use serde_json::{Value, json};

/// Text of all responses with status 401. Agents read only the class.
const TEXT: &str = "Invalid client authentication";

/// Class of a failed authentication. It decides what the agent does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// No agent has this id.
    ///
    /// The agent then discards its identity and enrolls again. A node may send this only after a linearizable read.
    #[error("no agent has this id")]
    UnknownAgent,
    /// The clocks of the agent and the node differ. The agent corrects its clock with the header `Date`.
    #[error("the token has expired, or is not valid yet")]
    StaleToken,
    /// The signature, the format, the identity or the address is wrong.
    #[error("the token is invalid for this agent and address")]
    InvalidSignature,
    /// The request has no usable header `Authorization`.
    #[error("the request has no token")]
    InvalidRequest,
    /// No enrollment token has this id.
    #[error("no enrollment token has this id")]
    TokenUnknown,
    /// The enrollment token has expired.
    #[error("the enrollment token has expired")]
    TokenExpired,
    /// The enrollment token was revoked.
    #[error("the enrollment token was revoked")]
    TokenRevoked,
    /// The node cannot check the credential now.
    #[error("the key of the enrollment credential is not available")]
    EnrollmentKeyUnavailable,
}

impl AuthError {
    /// All classes.
    pub const ALL: [Self; 8] = [
        Self::UnknownAgent,
        Self::StaleToken,
        Self::InvalidSignature,
        Self::InvalidRequest,
        Self::TokenUnknown,
        Self::TokenExpired,
        Self::TokenRevoked,
        Self::EnrollmentKeyUnavailable,
    ];

    /// Returns the name of the class in responses.
    pub const fn class(self) -> &'static str {
        match self {
            Self::UnknownAgent => "unknown_agent",
            Self::StaleToken => "stale_token",
            Self::InvalidSignature => "invalid_signature",
            Self::InvalidRequest => "invalid_request",
            Self::TokenUnknown => "token_unknown",
            Self::TokenExpired => "token_expired",
            Self::TokenRevoked => "token_revoked",
            Self::EnrollmentKeyUnavailable => "enrollment_key_unavailable",
        }
    }

    /// Returns the value of the header `WWW-Authenticate`.
    pub fn challenge(self) -> String {
        match self {
            Self::InvalidRequest => "Bearer error=\"invalid_request\"".to_owned(),
            Self::EnrollmentKeyUnavailable => "Bearer".to_owned(),
            _ => format!("Bearer error=\"invalid_token\", error_description=\"{}\"", self.class()),
        }
    }

    /// Returns the body for all routes except `/enroll`.
    pub fn body(self) -> Value {
        json!({ "error": TEXT, "code": self.class() })
    }

    /// Returns the body for `/enroll`. Agents look for the class in another place there, and ignore it in the wrong
    /// one.
    pub fn enrollment_body(self) -> Value {
        json!({ "error": { "code": self.class(), "message": TEXT } })
    }
}
