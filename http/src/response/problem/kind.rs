//! Types of problems, with their HTTP status codes.

use axum::http::StatusCode;

/// Type of a problem. Each has one status, one title and one stable name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProblemKind {
    /// The request does not match the schema of the operation.
    Schema,
    /// The JSON body is nested too deeply.
    TooDeep,
    /// The request is well-formed but cannot be fulfilled.
    Refused,
    /// The caller is not authenticated.
    Unauthorized,
    /// The caller does not have the permission.
    Denied,
    /// The path does not exist.
    NoRoute,
    /// The requested item does not exist.
    NotFound,
    /// The current state does not allow the request.
    Conflict,
    /// The path does not support this method.
    Method,
    /// Path and query are too long.
    UriTooLong,
    /// The headers are too long.
    HeadTooLarge,
    /// The body is too large.
    TooLarge,
    /// The authorization context of a login is too large.
    ContextTooLarge,
    /// The operation does not support the media type of the body.
    MediaType,
    /// The `Expect` header cannot be fulfilled.
    Expectation,
    /// The rate limit is reached, or a share is used up.
    TooMany,
    /// Internal error.
    Internal,
    /// Operation of the Wazuh API that muster does not support.
    Absent,
    /// This node does not have the requested pinned view.
    RevisionGone,
    /// The node cannot read the state at the moment.
    Unavailable,
    /// The change was certainly not applied.
    NotApplied,
    /// The change may have been applied.
    OutcomeUnknown,
    /// The upstream manager cannot process the request.
    Upstream,
    /// The upstream manager did not respond in time.
    UpstreamTimeout,
}

impl ProblemKind {
    /// Returns the HTTP status.
    pub(crate) const fn status(self) -> StatusCode {
        match self {
            Self::Schema | Self::TooDeep | Self::Refused => StatusCode::BAD_REQUEST,
            Self::Unauthorized => StatusCode::UNAUTHORIZED,
            Self::Denied => StatusCode::FORBIDDEN,
            Self::NoRoute | Self::NotFound => StatusCode::NOT_FOUND,
            Self::Conflict => StatusCode::CONFLICT,
            Self::Method => StatusCode::METHOD_NOT_ALLOWED,
            Self::UriTooLong => StatusCode::URI_TOO_LONG,
            Self::HeadTooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::TooLarge | Self::ContextTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::MediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Expectation => StatusCode::EXPECTATION_FAILED,
            Self::TooMany => StatusCode::TOO_MANY_REQUESTS,
            Self::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Absent => StatusCode::NOT_IMPLEMENTED,
            Self::RevisionGone => StatusCode::GONE,
            Self::Unavailable | Self::NotApplied => StatusCode::SERVICE_UNAVAILABLE,
            Self::OutcomeUnknown | Self::UpstreamTimeout => StatusCode::GATEWAY_TIMEOUT,
            Self::Upstream => StatusCode::BAD_GATEWAY,
        }
    }

    /// Returns the title. Wazuh uses the same titles.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Schema | Self::Refused => "Bad Request",
            Self::TooDeep => "JSON nested too deep",
            Self::Unauthorized => "Unauthorized",
            Self::Denied => "Permission Denied",
            Self::NoRoute => "Not Found",
            Self::NotFound => "Resource Not Found",
            Self::Conflict => "Conflict",
            Self::Method => "Method Not Allowed",
            Self::UriTooLong => "URI Too Long",
            Self::HeadTooLarge => "Request Header Fields Too Large",
            Self::TooLarge => "Content size exceeded.",
            Self::ContextTooLarge => "Request Entity Too Large",
            Self::MediaType => "Unsupported Media Type",
            Self::Expectation => "Expectation failed",
            Self::TooMany => "Too Many Requests",
            Self::Internal => "Wazuh Internal Error",
            Self::Absent => "Not Implemented",
            Self::RevisionGone => "Revision Gone",
            Self::Unavailable => "Cluster Unavailable",
            Self::NotApplied => "Change Not Applied",
            Self::OutcomeUnknown => "Outcome Unknown",
            Self::Upstream => "Manager Unavailable",
            Self::UpstreamTimeout => "Manager Timed Out",
        }
    }

    /// Returns the stable `type` of the problem, a relative URI reference.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Schema => "/problems/schema",
            Self::TooDeep => "/problems/too-deep",
            Self::Refused => "/problems/refused",
            Self::Unauthorized => "/problems/unauthorized",
            Self::Denied => "/problems/denied",
            Self::NoRoute => "/problems/no-route",
            Self::NotFound => "/problems/not-found",
            Self::Conflict => "/problems/conflict",
            Self::Method => "/problems/method",
            Self::UriTooLong => "/problems/uri-too-long",
            Self::HeadTooLarge => "/problems/head-too-large",
            Self::TooLarge => "/problems/too-large",
            Self::ContextTooLarge => "/problems/context-too-large",
            Self::MediaType => "/problems/media-type",
            Self::Expectation => "/problems/expectation",
            Self::TooMany => "/problems/too-many-requests",
            Self::Internal => "/problems/internal",
            Self::Absent => "/problems/not-implemented",
            Self::RevisionGone => "/problems/revision-gone",
            Self::Unavailable => "/problems/unavailable",
            Self::NotApplied => "/problems/not-applied",
            Self::OutcomeUnknown => "/problems/outcome-unknown",
            Self::Upstream => "/problems/upstream",
            Self::UpstreamTimeout => "/problems/upstream-timeout",
        }
    }

    /// Returns whether the client may repeat the request. `later`: the request had no effect. `unknown`: it may have
    /// had an effect.
    pub(super) const fn retry(self) -> &'static str {
        match self {
            Self::TooMany | Self::Unavailable | Self::NotApplied | Self::Upstream | Self::UpstreamTimeout => "later",
            Self::OutcomeUnknown => "unknown",
            Self::Schema
            | Self::TooDeep
            | Self::Refused
            | Self::Unauthorized
            | Self::Denied
            | Self::NoRoute
            | Self::NotFound
            | Self::Conflict
            | Self::Method
            | Self::UriTooLong
            | Self::HeadTooLarge
            | Self::TooLarge
            | Self::ContextTooLarge
            | Self::MediaType
            | Self::Expectation
            | Self::Internal
            | Self::Absent
            | Self::RevisionGone => "no",
        }
    }

    /// Returns whether clients send a request again after this problem, at once or after a new login.
    pub(super) fn invites_repetition(self) -> bool {
        self.retry() == "later" || matches!(self, Self::Unauthorized | Self::Internal)
    }

    /// Returns whether Wazuh does not have this problem. Such problems contain `type` on every path.
    pub(super) const fn is_own(self) -> bool {
        matches!(
            self,
            Self::Absent
                | Self::RevisionGone
                | Self::Unavailable
                | Self::NotApplied
                | Self::OutcomeUnknown
                | Self::Upstream
                | Self::UpstreamTimeout
        )
    }
}
