//! Body of an error response.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Body of an error response. Operations below `/v1` follow RFC 9457, the others the format of Wazuh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Problem")]
pub struct ProblemDetails {
    /// Kind of the problem, such as `/problems/not-applied`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// Summary of this kind of problem.
    pub title: String,
    /// HTTP status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Description of the problem.
    pub detail: String,
    /// Causes as keywords, for programs: `needs_linearizable_read`, or for `/readyz` those of `not_ready_reasons`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reasons: Option<Vec<String>>,
    /// Whether the client can repeat the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry: Option<Retry>,
    /// Id of the request in the log of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// What the client can do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remediation: Option<String>,
    /// The error, by the name of the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dapi_errors: Option<BTreeMap<String, NodeError>>,
    /// Error code of Wazuh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<u16>,
}

/// Error of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct NodeError {
    /// Description of the error.
    pub error: String,
}

keywords! {
    /// Whether a client can repeat a request.
    Retry {
        /// The same request fails again.
        No = "no",
        /// The request changed nothing, and can succeed later.
        Later = "later",
        /// The request may have had an effect.
        Unknown = "unknown",
    }
}
