//! Responses of the API, and errors of requests without a response.

use std::time::Instant;

use serde_json::Value;

/// A response of the API.
#[derive(Clone, Debug)]
pub struct ApiResponse {
    /// HTTP status.
    pub status: u16,
    /// Media type of the body.
    pub media_type: String,
    /// JSON body; `null` if the body is not JSON.
    pub body: Value,
    /// Unparsed body.
    pub bytes: Vec<u8>,
    /// Log index in the header `Muster-Index`.
    pub index: Option<u64>,
    /// Command id in the header `Muster-Command`.
    pub command: Option<u64>,
    /// Time when the last byte had arrived. The body is parsed afterwards.
    pub received_at: Instant,
}

/// Reason for a missing response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The connection failed, so the request was not sent.
    NotSent(String),
    /// The connection ended or the timeout expired. The node may have received the request.
    Unknown(String),
}

impl ApiResponse {
    /// Returns the body.
    ///
    /// # Panics
    /// If the response is not a success.
    pub fn success(self) -> Value {
        assert!(self.is_success(), "{self:?}");
        self.body
    }

    /// Returns whether the node completed the whole request.
    pub fn is_success(&self) -> bool {
        self.status == 200 && self.body["error"].as_u64().unwrap_or(0) == 0
    }

    /// Returns whether the response is a problem (RFC 9457) with this status and this `type`.
    pub fn is_problem(&self, status: u16, kind: &str) -> bool {
        self.status == status && self.body["type"] == kind && self.media_type.starts_with("application/problem+json")
    }

    /// Returns whether the request was not applied, because the cluster is still starting or has no leader. On a busy
    /// machine, this can happen in every test. Other causes of the status 503, such as a full disk, cannot.
    pub(crate) fn is_cluster_not_ready(&self) -> bool {
        const CAUSES: [&str; 4] = ["no leader", "no quorum", "no users yet", "until all nodes run this version"];
        let detail = self.body["detail"].as_str().unwrap_or_default();
        self.status == 503 && CAUSES.iter().any(|cause| detail.contains(cause))
    }

    /// Returns the items of a list.
    ///
    /// # Panics
    /// If the response is not a success with a list.
    pub fn items(self) -> Vec<Value> {
        let Value::Array(items) = self.success()["data"]["affected_items"].take() else {
            panic!("the response contains no list")
        };
        items
    }
}
