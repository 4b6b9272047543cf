//! Requests of an agent, and the meaning of their responses (`docs/internals/agent-protocol-5.md`, section 1.8).

use std::time::Duration;

use muster_wazuh::v5::AuthError;
use serde_json::Value;

/// Timeout for most requests.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// A request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HttpsRequest {
    /// Path below the prefix.
    pub(crate) route: &'static str,
    /// Index of the server that gets it.
    pub(crate) server: usize,
    /// Timeout for the connection and the whole response.
    pub(crate) timeout: Duration,
    /// Token that proves the identity or the credential of the agent.
    pub(crate) token: Option<String>,
    /// Body of a `POST`. `None`: the request is a `GET`.
    pub(crate) body: Option<Vec<u8>>,
    /// Whether the body is compressed.
    pub(crate) is_compressed: bool,
    /// Whether the response is a package. Only its checksum is kept.
    pub(crate) is_for_package: bool,
}

/// A response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HttpsResponse {
    /// HTTP status.
    pub(crate) status: u16,
    /// Index of the server that sent it.
    pub(crate) server: usize,
    /// Time of the server in Unix seconds, from the header `Date`.
    pub(crate) date: Option<u64>,
    /// Delay before the next request, from the header `Retry-After`.
    pub(crate) retry_after: Option<Duration>,
    /// Body. For a package: its SHA-1 in hexadecimal digits.
    pub(crate) body: Vec<u8>,
}

/// What a response means for the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The node has carried out the request.
    Done,
    /// The cluster does not know the agent.
    UnknownAgent,
    /// The agent did not prove its identity. It keeps its key.
    Unauthenticated,
    /// The version of the agent is too new.
    VersionRefused,
    /// The body is too large.
    TooLarge,
    /// The node does not support the compression.
    CompressionRefused,
    /// The agent repeats the request, at the earliest after this time.
    Later(Duration),
    /// The request is wrong. The agent does not repeat it.
    Refused,
}

impl HttpsRequest {
    /// Returns a `GET` request.
    pub(crate) fn get(route: &'static str, server: usize, timeout: Duration) -> Self {
        Self { route, server, timeout, ..Self::default() }
    }
}

impl HttpsResponse {
    /// Returns the meaning of the response.
    pub(crate) fn outcome(&self) -> Outcome {
        match self.status {
            200..=299 => Outcome::Done,
            401 if self.class().as_deref() == Some(AuthError::UnknownAgent.class()) => Outcome::UnknownAgent,
            401 => Outcome::Unauthenticated,
            409 => Outcome::VersionRefused,
            413 => Outcome::TooLarge,
            415 => Outcome::CompressionRefused,
            403 | 426 | 429 | 500..=599 => Outcome::Later(self.retry_after.unwrap_or_default()),
            _ => Outcome::Refused,
        }
    }

    /// Returns the class of a failed authentication. It has another place in responses to enrollments.
    pub(crate) fn class(&self) -> Option<String> {
        let body = self.json();
        let class = body["code"].as_str().or_else(|| body["error"]["code"].as_str());
        class.map(str::to_owned)
    }

    /// Returns the JSON of the body, or `null`.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(status: u16, body: &Value) -> Outcome {
        HttpsResponse { status, body: body.to_string().into_bytes(), ..HttpsResponse::default() }.outcome()
    }

    #[test]
    fn only_the_unknown_agent_error_invalidates_the_key() {
        for error in AuthError::ALL {
            let expected =
                if error == AuthError::UnknownAgent { Outcome::UnknownAgent } else { Outcome::Unauthenticated };
            assert_eq!((outcome(401, &error.body()), outcome(401, &error.enrollment_body())), (expected, expected));
        }
        assert_eq!(outcome(401, &Value::Null), Outcome::Unauthenticated, "an unreadable body is harmless");
    }

    #[test]
    fn status_decides_whether_a_request_is_retried() {
        for (status, expected) in [
            (202, Outcome::Done),
            (403, Outcome::Later(Duration::ZERO)),
            (503, Outcome::Later(Duration::ZERO)),
            (400, Outcome::Refused),
            (404, Outcome::Refused),
        ] {
            assert_eq!(outcome(status, &Value::Null), expected, "{status}");
        }
    }
}
