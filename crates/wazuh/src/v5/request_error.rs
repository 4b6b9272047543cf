//! Requests that a node does not carry out (`docs/internals/agent-protocol-5.md`, section 1.8).

use serde_json::{Value, json};

use super::auth_error::AuthError;

/// Reason why a request is not carried out.
///
/// The status decides what the agent does next: it sends a request again after 401, 429 and 5xx, makes it smaller after
/// 413, and repeats it without compression after 415. It never repeats it after any other 4xx, and events are then
/// lost. Therefore only a request that can never succeed gets one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// There is no such route below the prefix.
    #[error("not_found")]
    NotFound,
    /// The header `protocol-version` is missing.
    #[error("Missing required header: protocol-version")]
    MissingVersion,
    /// The header `protocol-version` has another value than `1`.
    #[error("Unsupported protocol-version")]
    UnsupportedVersion,
    /// The agent did not prove its identity.
    #[error(transparent)]
    Unauthenticated(#[from] AuthError),
    /// The body is too large.
    #[error("Request payload is too large")]
    TooLarge,
    /// The body has another compression than Zstandard.
    #[error("Unsupported Content-Encoding")]
    UnsupportedEncoding,
    /// The compressed body is damaged, or more than one frame.
    #[error("Malformed compressed body")]
    MalformedCompression,
    /// The events are not in the format of a batch, or belong to another agent.
    #[error("Invalid event batch")]
    InvalidEvents,
    /// A message to `/control` or `/download` is invalid. The text is a word of the protocol.
    #[error("{0}")]
    InvalidMessage(&'static str),
    /// The agent's version is newer than the node accepts. The agent asks again every minute.
    #[error("invalid_version")]
    VersionRefused,
    /// The agent may not download this file.
    #[error("Forbidden")]
    Forbidden,
    /// The file does not exist.
    #[error("Not found")]
    NoFile,
    /// The agent uses its whole share of the connections, or of the memory for events.
    #[error("Too many requests of this agent")]
    TooMany,
    /// The node has no majority, has too much to do, or stops.
    #[error("Service unavailable")]
    Unavailable,
    /// The agent may belong to another manager, whose agents were not imported yet.
    #[error("Agent not imported yet")]
    NotImported,
}

impl RequestError {
    /// Returns the HTTP status.
    pub const fn status(&self) -> u16 {
        match self {
            Self::MissingVersion
            | Self::UnsupportedVersion
            | Self::MalformedCompression
            | Self::InvalidEvents
            | Self::InvalidMessage(_) => 400,
            Self::Unauthenticated(_) => 401,
            Self::Forbidden => 403,
            Self::NotFound | Self::NoFile => 404,
            Self::VersionRefused => 409,
            Self::TooLarge => 413,
            Self::UnsupportedEncoding => 415,
            Self::TooMany => 429,
            Self::Unavailable | Self::NotImported => 503,
        }
    }

    /// Returns the JSON body.
    pub fn body(&self) -> Value {
        match self {
            Self::Unauthenticated(error) => error.body(),
            Self::NotFound | Self::InvalidMessage(_) | Self::VersionRefused => json!({ "error": self.to_string() }),
            _ => json!({ "error": self.to_string(), "code": self.status() }),
        }
    }
}
