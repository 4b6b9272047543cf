//! Error responses.

mod conversions;
mod kind;

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use muster_api::{NodeError, ProblemDetails};
use muster_control::{Action, LogIndex, Refusal};

use crate::process_log::request_log::CURRENT_ID;
use crate::response::error_code::ErrorCode;
pub(crate) use kind::ProblemKind;

/// Media type of error responses.
pub(crate) const PROBLEM_JSON: &str = "application/problem+json; charset=utf-8";

/// Reason why a request failed.
///
/// The middleware converts it to a response with [`Problem::render`], because only the middleware knows the request.
#[derive(Clone, Debug)]
pub(crate) struct Problem {
    kind: ProblemKind,
    code: Option<ErrorCode>,
    detail: String,
    /// See [`Problem::because`].
    reasons: Option<Box<[&'static str]>>,
    retry_after: Option<Duration>,
    index: Option<LogIndex>,
    /// Supported methods of the path, if the router does not know them.
    allow: Option<&'static str>,
    /// Credentials that the path requires (RFC 9110, section 11.6.1).
    challenge: Option<&'static str>,
    /// See [`Problem::withdrawn`].
    is_withdrawn: bool,
}

/// Details of the request that an error response depends on.
pub(crate) struct RequestInfo<'a> {
    /// Whether the path is below `/v1`. There, problems contain all fields of RFC 9457.
    pub(crate) native: bool,
    /// Name of this node.
    pub(crate) node: &'a str,
    /// Id of the request in the log.
    pub(crate) request_id: &'a str,
}

impl Problem {
    fn new(kind: ProblemKind, code: Option<ErrorCode>, detail: impl Into<String>) -> Self {
        Self {
            kind,
            code,
            detail: detail.into(),
            reasons: None,
            retry_after: None,
            index: None,
            allow: None,
            challenge: None,
            is_withdrawn: false,
        }
    }

    /// The request does not match the schema of the operation.
    pub(crate) fn schema(detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::Schema, None, detail)
    }

    /// The JSON body is nested too deeply.
    pub(crate) fn too_deep(limit: usize) -> Self {
        Self::new(ProblemKind::TooDeep, None, format!("the body is nested deeper than {limit} levels"))
    }

    /// The request is well-formed but cannot be fulfilled.
    pub(crate) fn refused(code: ErrorCode) -> Self {
        Self::new(ProblemKind::Refused, Some(code), code.message())
    }

    /// Like [`Problem::refused`], with details.
    pub(crate) fn refused_for(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::Refused, Some(code), detail)
    }

    /// The token is missing.
    pub(crate) fn no_token() -> Self {
        Self::unauthorized("No authorization token provided", r#"Bearer realm="muster""#)
    }

    /// The token is malformed, invalid or expired.
    pub(crate) fn bad_token(detail: &'static str) -> Self {
        Self::unauthorized(detail, r#"Bearer realm="muster", error="invalid_token""#)
    }

    /// The user name or the password of a login is wrong or missing.
    pub(crate) fn invalid_credentials() -> Self {
        Self::unauthorized("Invalid credentials", r#"Basic realm="muster", charset="UTF-8""#)
    }

    fn unauthorized(detail: &'static str, challenge: &'static str) -> Self {
        Self { challenge: Some(challenge), ..Self::new(ProblemKind::Unauthorized, None, detail) }
    }

    /// The token is invalid or revoked.
    pub(crate) fn invalid_token() -> Self {
        Self::bad_token("Invalid token")
    }

    /// The caller does not have the permission.
    pub(crate) fn denied(action: Action) -> Self {
        Self::new(ProblemKind::Denied, Some(ErrorCode::Denied), Refusal::Denied(action).to_string())
    }

    /// The caller may not do this, for another reason than a missing permission for the operation.
    pub(crate) fn forbidden(detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::Denied, Some(ErrorCode::Denied), detail)
    }

    /// The client's address is blocked.
    pub(crate) fn blocked() -> Self {
        Self::new(ProblemKind::Denied, Some(ErrorCode::Blocked), ErrorCode::Blocked.message())
    }

    /// The path does not exist.
    pub(crate) fn no_route() -> Self {
        Self::new(ProblemKind::NoRoute, None, "no such path")
    }

    /// Operation of the Wazuh API that muster does not support.
    pub(crate) fn absent(part: &str) -> Self {
        Self::new(ProblemKind::Absent, None, format!("muster does not support this operation: it belongs to {part}"))
    }

    /// This node does not have the requested pinned view.
    pub(crate) fn revision_gone(index: LogIndex) -> Self {
        let detail =
            format!("this node has no revision {index}, or it expired: restart with the first page, on one node");
        Self::new(ProblemKind::RevisionGone, None, detail)
    }

    /// The path does not support this method.
    pub(crate) fn method() -> Self {
        Self::new(ProblemKind::Method, None, "the path does not support this method")
    }

    /// Like [`Problem::method`], for a path that supports only these methods, although its route supports others.
    pub(crate) fn method_not_in(allow: &'static str) -> Self {
        Self { allow: Some(allow), ..Self::method() }
    }

    /// The requested item does not exist.
    pub(crate) fn not_found(code: ErrorCode) -> Self {
        Self::new(ProblemKind::NotFound, Some(code), code.message())
    }

    /// Like [`Problem::not_found`], for one of several agents of a request.
    pub(crate) fn unknown_agent(agent: &str) -> Self {
        let code = ErrorCode::UnknownAgent;
        Self::new(ProblemKind::NotFound, Some(code), format!("{}: {agent}", code.message()))
    }

    /// Like [`Problem::not_found`], for items that Wazuh does not have, so there is no error code.
    pub(crate) fn not_found_without_code(detail: &'static str) -> Self {
        Self::new(ProblemKind::NotFound, None, detail)
    }

    /// The command does not exist, or the caller may not read it.
    pub(crate) fn unknown_command() -> Self {
        Self::not_found_without_code("no command has this id, or it was removed")
    }

    /// The current state does not allow the request.
    pub(crate) fn conflict(detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::Conflict, None, detail)
    }

    /// Path and query are too long.
    pub(crate) fn uri_too_long() -> Self {
        let detail = "path and query are longer than 65534 bytes: select fewer items, or select them by group";
        Self::new(ProblemKind::UriTooLong, None, detail)
    }

    /// The head of the request is too long.
    pub(crate) fn head_too_large() -> Self {
        Self::new(ProblemKind::HeadTooLarge, None, "path, query and headers together are too long")
    }

    /// The body is larger than `limit` bytes.
    pub(crate) fn too_large(limit: usize) -> Self {
        Self::new(ProblemKind::TooLarge, None, format!("the body is larger than {limit} bytes"))
    }

    /// The request needs more memory than the share of its user.
    pub(crate) fn too_much_memory(mib: usize) -> Self {
        let detail = format!("the request needs more than {mib} MiB of memory, the limit for this user and operation");
        Self::new(ProblemKind::TooLarge, None, detail)
    }

    /// The authorization context is larger than `limit` bytes.
    pub(crate) fn context_too_large(limit: usize) -> Self {
        let detail = format!("the authorization context is larger than {limit} bytes");
        Self::new(ProblemKind::ContextTooLarge, Some(ErrorCode::ContextTooLarge), detail)
    }

    /// The user may not use `run_as`.
    pub(crate) fn run_as_refused() -> Self {
        Self::new(ProblemKind::Denied, Some(ErrorCode::RunAsRefused), ErrorCode::RunAsRefused.message())
    }

    /// The identity provider has not confirmed a login.
    pub(crate) fn sso_failed(detail: String) -> Self {
        Self { detail, ..Self::no_token() }
    }

    /// A person that the identity provider has confirmed may not log in.
    pub(crate) fn sso_denied(detail: String) -> Self {
        Self::new(ProblemKind::Denied, None, detail)
    }

    /// A role mapping that may restrict the login has no result.
    pub(crate) fn roles_unknown(detail: String) -> Self {
        Self::new(ProblemKind::Denied, None, detail)
    }

    /// The token cannot be renewed.
    pub(crate) fn not_renewable(detail: impl Into<String>) -> Self {
        Self::new(ProblemKind::Denied, None, detail)
    }

    /// The media type of the body is not `expected`.
    pub(crate) fn media_type(expected: &str) -> Self {
        Self::new(ProblemKind::MediaType, None, format!("the body must be {expected}"))
    }

    /// The `Expect` header cannot be fulfilled.
    pub(crate) fn expectation(detail: &'static str) -> Self {
        Self::new(ProblemKind::Expectation, None, detail)
    }

    /// The rate limit is reached.
    pub(crate) fn too_many(retry_after: Duration) -> Self {
        let problem = Self::new(ProblemKind::TooMany, Some(ErrorCode::RateLimit), ErrorCode::RateLimit.message());
        Self { retry_after: Some(retry_after), ..problem }
    }

    /// Other requests in progress use up a share. `limit` names it.
    pub(crate) fn share_used(limit: impl Into<String>) -> Self {
        let problem = Self::new(ProblemKind::TooMany, None, format!("{}: try again later", limit.into()));
        Self { retry_after: Some(Duration::from_secs(1)), ..problem }
    }

    /// Internal error. The cause is logged and not part of the response.
    pub(crate) fn internal(cause: &dyn std::fmt::Display) -> Self {
        tracing::error!(request_id = CURRENT_ID.try_get().ok(), %cause, "request failed");
        Self::new(ProblemKind::Internal, Some(ErrorCode::Internal), ErrorCode::Internal.message())
    }

    /// Condition that Wazuh reports as an internal error, although muster has none.
    pub(crate) fn failed(code: ErrorCode) -> Self {
        Self::new(ProblemKind::Internal, Some(code), code.message())
    }

    /// The node cannot read the state at the moment.
    pub(crate) fn unavailable(detail: impl Into<String>) -> Self {
        let problem = Self::new(ProblemKind::Unavailable, Some(ErrorCode::NotReady), detail);
        Self { retry_after: Some(Duration::from_secs(1)), ..problem }
    }

    /// The cluster is not initialized, so it has no users.
    pub(crate) fn not_initialized() -> Self {
        Self::unavailable("the cluster has no users yet")
    }

    /// Converts a failed read of a write request: the change was certainly not applied.
    pub(crate) fn before_change(self) -> Self {
        if self.kind == ProblemKind::Unavailable { Self { kind: ProblemKind::NotApplied, ..self } } else { self }
    }

    /// The change was certainly not applied.
    pub(crate) fn not_applied(detail: impl Into<String>) -> Self {
        let problem = Self::new(ProblemKind::NotApplied, Some(ErrorCode::NotReady), detail);
        Self { retry_after: Some(Duration::from_secs(1)), ..problem }
    }

    /// The change may have been applied.
    pub(crate) fn outcome_unknown() -> Self {
        let detail =
            "no response within the request timeout: the change may have been applied, or may still be applied";
        Self::incomplete(detail)
    }

    /// The request has no result, but a repetition without an idempotency key may apply it twice. `detail` says what is
    /// known.
    pub(crate) fn incomplete(detail: &'static str) -> Self {
        Self::new(ProblemKind::OutcomeUnknown, Some(ErrorCode::TimedOut), detail)
    }

    /// The log has accepted the change for a trial, and has then ended the trial without any effect.
    pub(crate) fn withdrawn(detail: String) -> Self {
        Self { is_withdrawn: true, ..Self::not_applied(detail) }
    }

    /// Converts the error of a request that may have had an effect, so that the client does not send it again.
    pub(crate) fn after_effect(self) -> Self {
        if self.is_withdrawn || !self.kind.invites_repetition() {
            return self;
        }
        tracing::debug!(cause = self.detail, "request failed after its change");
        let detail = "the request failed after it had begun: the change may have been applied in whole or in part";
        Self { index: self.index, ..Self::incomplete(detail) }
    }

    /// Adds the causes as keywords, so that no client has to search the explanation.
    pub(crate) fn because(self, reasons: impl IntoIterator<Item = &'static str>) -> Self {
        Self { reasons: Some(reasons.into_iter().collect()), ..self }
    }

    /// Adds the log index of the state that was read.
    pub(crate) fn at(self, index: LogIndex) -> Self {
        Self { index: Some(index), ..self }
    }

    /// Returns the log index of the state, if the state was read.
    pub(crate) fn index(&self) -> Option<LogIndex> {
        self.index
    }

    /// Returns the explanation for the client.
    pub(crate) fn detail(&self) -> &str {
        &self.detail
    }

    /// Returns whether the request may have had its effect.
    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.kind == ProblemKind::OutcomeUnknown
    }

    /// Returns the HTTP status.
    pub(crate) fn status(&self) -> StatusCode {
        self.kind.status()
    }

    /// Returns the response body.
    pub(crate) fn body(&self, request: &RequestInfo<'_>) -> Vec<u8> {
        serde_json::to_vec(&self.details(request)).expect("all keys are strings")
    }

    fn details(&self, request: &RequestInfo<'_>) -> ProblemDetails {
        let Self { kind, code, detail, .. } = self;
        let has_own_fields = request.native || kind.is_own();
        let names_node = !request.native && code.is_some_and(names_the_node);
        ProblemDetails {
            kind: has_own_fields.then(|| kind.name().to_owned()),
            title: kind.title().to_owned(),
            status: request.native.then(|| kind.status().as_u16()),
            detail: detail.to_string(),
            reasons: self.reasons.as_ref().map(|reasons| reasons.iter().map(ToString::to_string).collect()),
            retry: has_own_fields.then(|| kind.retry().into()),
            request_id: has_own_fields.then(|| request.request_id.to_owned()),
            remediation: code.and_then(ErrorCode::remediation).map(str::to_owned),
            dapi_errors: names_node
                .then(|| [(request.node.to_owned(), NodeError { error: detail.to_string() })].into()),
            error: code.map(ErrorCode::number),
        }
    }

    /// Returns the complete response.
    pub(crate) fn render(&self, request: &RequestInfo<'_>) -> Response {
        let mut response = (self.status(), self.body(request)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON));
        if let Some(wait) = self.retry_after {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(wait.as_secs().max(1)));
        }
        if let Some(challenge) = self.challenge {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
        }
        response
    }
}

/// The response is empty and has the problem as an extension. The middleware renders it.
impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = self.status().into_response();
        if let Some(allow) = self.allow {
            response.headers_mut().insert(header::ALLOW, HeaderValue::from_static(allow));
        }
        response.extensions_mut().insert(self);
        response
    }
}

/// Returns whether the response names the node. Errors before a node processes the request do not (`docs/internals/wazuh-api.md`,
/// section 1.12).
const fn names_the_node(code: ErrorCode) -> bool {
    !matches!(code, ErrorCode::Blocked | ErrorCode::RateLimit | ErrorCode::ContextTooLarge)
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn json(problem: &Problem, native: bool) -> serde_json::Value {
        let request = RequestInfo { native, node: "node01", request_id: "0000000000000007" };
        serde_json::to_value(problem.details(&request)).unwrap()
    }

    #[test]
    fn a_schema_problem_has_title_and_detail_only() {
        let expected = serde_json::json!({"title": "Bad Request", "detail": "x"});
        assert_eq!(json(&Problem::schema("x"), false), expected);
    }

    #[test]
    fn no_error_after_an_effect_invites_a_repetition() {
        let read = Problem::from(muster_raft::ReadError::NoQuorum);
        for problem in [read.clone(), read.before_change(), Problem::invalid_token(), Problem::share_used("memory")] {
            let problem = problem.after_effect();
            assert_eq!(json(&problem, false)["retry"], "unknown");
            assert_eq!((problem.status().as_u16(), problem.retry_after, problem.challenge), (504, None, None));
        }
        assert_eq!(Problem::refused(ErrorCode::NotMember).after_effect().status(), 400);
        assert_eq!(Problem::withdrawn("no host".to_owned()).after_effect().status(), 503);
    }

    #[test]
    fn a_coded_problem_names_the_responding_node() {
        let body = json(&Problem::refused(ErrorCode::GroupExists), false);
        assert_eq!(body["error"], 1711);
        assert_eq!(body["dapi_errors"]["node01"]["error"], ErrorCode::GroupExists.message());
        assert!(body.get("type").is_none(), "{body}");
    }

    #[test]
    fn problems_of_native_paths_follow_rfc_9457() {
        let body = json(&Problem::not_found_without_code("no such command"), true);
        assert_eq!(body["type"], "/problems/not-found");
        assert_eq!(body["status"], 404);
        assert_eq!(body["retry"], "no");
        assert_eq!(body["request_id"], "0000000000000007");
    }
}
