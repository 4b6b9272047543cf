//! Errors of requests: which are permanent, and which can be repeated.

use std::time::Duration;

use reqwest::{Response, StatusCode, header};
use serde::Deserialize;

use super::{ConnectionError, NoMajority};

/// Delay before a retry if the response has no `Retry-After` header.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Beginning of the detail of an error response that has none. The status follows.
const NO_REASON: &str = "the server responded with HTTP";

/// Error codes for a new password that breaks the rules. Only the remediation states them.
const WEAK_PASSWORD: [u16; 2] = [5007, 5009];

/// Fields of an error response that clients use.
#[derive(Deserialize)]
struct ErrorBody {
    detail: String,
    error: Option<u16>,
    remediation: Option<String>,
}

/// Error response of a node. Callers find it in the chain of causes of an error.
#[derive(Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Refusal {
    /// HTTP status.
    pub status: StatusCode,
    /// Reason that the node gave.
    pub detail: String,
    /// Error code of Wazuh, if the response has one.
    pub code: Option<u16>,
}

/// Context of the error of a change, if one of its attempts may have been applied. The cause describes only the last one.
#[derive(Debug, thiserror::Error)]
#[error("the change may have been applied, so check before you repeat it; the last attempt failed")]
pub struct MayBeApplied;

impl Refusal {
    /// Creates a refusal without an error code.
    pub fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self { status, detail: detail.into(), code: None }
    }

    /// Reads the body of an error response.
    fn of_response(status: StatusCode, body: &str) -> Self {
        let Ok(ErrorBody { mut detail, error: code, remediation }) = serde_json::from_str(body) else {
            return Self::new(status, format!("{NO_REASON} {status}"));
        };
        // Other remediations repeat the detail, or name parameters that the user of a client does not type.
        if let Some(rules) = remediation.filter(|_| code.is_some_and(|code| WEAK_PASSWORD.contains(&code))) {
            detail = format!("{detail}. {rules}");
        }
        Self { status, detail, code }
    }

    /// Returns whether the request may have had its effect. A 502 without a reason is from a proxy that has lost the node.
    fn leaves_outcome_open(&self) -> bool {
        self.status == StatusCode::GATEWAY_TIMEOUT
            || (self.status == StatusCode::BAD_GATEWAY && self.detail.starts_with(NO_REASON))
    }

    /// Returns whether the node runs without contact to a majority of the nodes.
    pub(super) fn is_without_majority(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE && names_lost_majority(&self.detail)
    }
}

/// Returns whether a node gives a lost majority as the reason why it cannot process requests.
pub fn names_lost_majority(reason: &str) -> bool {
    ["no quorum", "no leader", "reads fail"].into_iter().any(|words| reason.contains(words))
}

/// Returns whether a request failed because no node can process it now.
pub fn is_unavailable(error: &anyhow::Error) -> bool {
    error.is::<reqwest::Error>()
        || error.is::<ConnectionError>()
        || error.is::<NoMajority>()
        || has_status(error, StatusCode::SERVICE_UNAVAILABLE)
}

/// Returns whether a node refused a request with this status.
pub fn has_status(error: &anyhow::Error, status: StatusCode) -> bool {
    error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.status == status)
}

/// Returns whether a node may have processed a request that failed.
pub(super) fn may_have_had_effect(error: &anyhow::Error) -> bool {
    error.downcast_ref::<reqwest::Error>().is_some_and(|error| !error.is_connect())
        || error.downcast_ref::<Refusal>().is_some_and(Refusal::leaves_outcome_open)
}

/// Returns the reason in the body of an error response. A proxy may send a body without one.
pub fn error_detail(body: &str) -> Option<String> {
    serde_json::from_str::<ErrorBody>(body).ok().map(|problem| problem.detail)
}

/// Reason for a failed request.
pub(super) enum RequestError {
    /// The token or the password is invalid.
    Unauthorized(anyhow::Error),
    /// Temporary error; the request can be repeated after the delay.
    Temporary(anyhow::Error, Duration),
    /// Permanent error.
    Permanent(anyhow::Error),
}

fn temporary(error: reqwest::Error) -> RequestError {
    RequestError::Temporary(anyhow::Error::new(error.without_url()), RETRY_DELAY)
}

pub(super) async fn read(sent: Result<Response, reqwest::Error>) -> Result<String, RequestError> {
    check_status(sent).await?.text().await.map_err(temporary)
}

pub(super) async fn read_with_command(
    sent: Result<Response, reqwest::Error>,
) -> Result<(String, Option<u64>), RequestError> {
    let command =
        sent.as_ref().ok().and_then(|response| response.headers().get("muster-command")?.to_str().ok()?.parse().ok());
    Ok((read(sent).await?, command))
}

/// Checks the status of a response. The caller reads the body.
pub(super) async fn check_status(sent: Result<Response, reqwest::Error>) -> Result<Response, RequestError> {
    let response = sent.map_err(temporary)?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let seconds = |value: &header::HeaderValue| value.to_str().ok()?.parse().ok();
    let delay = response.headers().get(header::RETRY_AFTER).and_then(seconds).map_or(RETRY_DELAY, Duration::from_secs);
    let text = response.text().await.map_err(temporary)?;
    let error = anyhow::Error::new(Refusal::of_response(status, &text));
    Err(match status {
        StatusCode::UNAUTHORIZED => RequestError::Unauthorized(error),
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => {
            RequestError::Temporary(error, delay)
        }
        _ => RequestError::Permanent(error),
    })
}
