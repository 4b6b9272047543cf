//! The id of a request, and the log line of a request that fails with a 5xx status.

use std::sync::LazyLock;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName};
use muster_net::LogThrottle;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// Header with the id, in requests and responses.
pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Longest id that a client may choose.
const MAX_ID_BYTES: usize = 128;

/// Longest path or reason in the log.
const MAX_TEXT_BYTES: usize = 512;

/// Without a quorum, even clients that have no login cause failures. They must not fill the disk.
static THROTTLE: LazyLock<LogThrottle> = LazyLock::new(|| LogThrottle::with_burst(600, Duration::from_secs(60)));

tokio::task_local! {
    /// Id of the request that this task handles.
    pub(crate) static CURRENT_ID: String;
}

/// Returns the id that the client has sent, if it is short and plain.
pub(crate) fn client_id(headers: &HeaderMap) -> Option<&str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/+=@".contains(&byte);
    let id = headers.get(REQUEST_ID)?.to_str().ok()?;
    ((1..=MAX_ID_BYTES).contains(&id.len()) && id.bytes().all(is_plain)).then_some(id)
}

pub(crate) fn new_id() -> String {
    format!("{:016x}", rand::random::<u64>())
}

/// A request that has failed with a 5xx status.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct FailedRequest {
    pub(crate) request_id: String,
    /// Name of the node that responded.
    pub(crate) node: String,
    pub(crate) method: String,
    /// Without the query, which may contain secrets.
    pub(crate) path: String,
    pub(crate) status: u16,
    /// `None` for the response of a manager or of another node.
    pub(crate) reason: Option<String>,
}

impl FailedRequest {
    /// Writes the log line. Returns `false` if there have been too many.
    pub(crate) fn log(&mut self) -> bool {
        let Some(suppressed) = THROTTLE.pass(Instant::now()) else { return false };
        for text in [&mut self.method, &mut self.path].into_iter().chain(&mut self.reason) {
            text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
        }
        let (Self { request_id, node, method, path, status, reason }, suppressed) =
            (&*self, (suppressed > 0).then_some(suppressed));
        tracing::warn!(request_id, node, method, path, status, reason, suppressed, "request failed");
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_and_plain_ids_are_accepted() {
        let accepts =
            |id: &str| client_id(&HeaderMap::from_iter([(REQUEST_ID, id.as_bytes().try_into().unwrap())])).is_some();
        assert!(accepts("0b9e7c1e-6f0a-4d8e-9a51-2f5c3e7d1a44") && accepts(&"a".repeat(128)));
        assert!(!["", "a status=200", "\"", "é", &"a".repeat(129)].into_iter().any(accepts));
    }
}
