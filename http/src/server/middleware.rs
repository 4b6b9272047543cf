//! Middleware for every request: rate limit, `Expect` header, common response headers, error format and metrics.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Instant;

use axum::body::Body;
use axum::extract::{MatchedPath, Request};
use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use muster_control::{Action, Resource};
use tracing::Instrument as _;

use crate::app::App;
use crate::auth::header::{basic, bearer};
use crate::limits::login_throttle::Login;
use crate::limits::rate_limit::Client;
use crate::metrics::InFlightGuard;
use crate::process_log::report_to_leader;
use crate::process_log::request_log::{self, CURRENT_ID, FailedRequest, REQUEST_ID};
use crate::request::query::Query;
use crate::response::api_response::INDEX;
use crate::response::error_code::ErrorCode;
use crate::response::pretty_json::Pretty;
use crate::response::problem::{Problem, RequestInfo};
use crate::server::open_request::OpenRequest;
use crate::upstream::Unmodified;

/// Paths of health probes and metrics. They need no token and do not count for the rate limit.
pub(crate) const PROBES: [&str; 4] = ["/healthz", "/readyz", "/readyz/agents", "/metrics"];

/// Prefix of the login paths.
const LOGIN: &str = "/security/user/authenticate";

/// Headers of every response (`docs/internals/wazuh-api.md`, section 1.1).
pub(crate) const COMMON_HEADERS: [(HeaderName, HeaderValue); 8] = [
    (header::SERVER, HeaderValue::from_static("Wazuh")),
    (header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("none")),
    (header::X_FRAME_OPTIONS, HeaderValue::from_static("deny")),
    (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    (header::X_XSS_PROTECTION, HeaderValue::from_static("0")),
    (header::STRICT_TRANSPORT_SECURITY, HeaderValue::from_static("max-age=63072000; includeSubDomains")),
    (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer, strict-origin-when-cross-origin")),
    (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
];

/// Handles one request.
pub(crate) async fn handle(app: &App, request: Request, next: Next) -> Response {
    let start = Instant::now();
    let client_id = request_log::client_id(request.headers());
    let (has_client_id, request_id) = (client_id.is_some(), client_id.map_or_else(request_log::new_id, str::to_owned));
    let _under_way = InFlightGuard::new(&app.metrics.in_flight);
    let uri = request.uri().clone();
    let path = uri.path();
    let is_probe = PROBES.contains(&path);
    let is_native = is_probe || path == "/v1" || path.starts_with("/v1/");
    let is_pretty = wants_pretty(request.uri().query());
    let route = request.extensions().get::<MatchedPath>().cloned();
    let method = request.method().clone();
    let client_address = address(&request);
    let span = tracing::debug_span!("request", %request_id, %client_address, %method, path);

    let open = request.extensions().get::<OpenRequest>().cloned();
    let admitted = span.in_scope(|| {
        if !is_probe {
            app.rate.count(|| client(app, &request), start)?;
        }
        check_expectation(request.headers(), app.settings().max_body_bytes)
    });
    let mut response = match admitted {
        Ok(()) => CURRENT_ID.scope(request_id.clone(), next.run(request)).instrument(span.clone()).await,
        Err(problem) => problem.into_response(),
    };

    let mut reason = None;
    if let Some(problem) = response.extensions_mut().remove::<Problem>() {
        let problem =
            if open.as_ref().is_some_and(OpenRequest::may_have_effect) { problem.after_effect() } else { problem };
        let request_info =
            RequestInfo { native: is_native, node: node_name(app, open.as_ref()), request_id: &request_id };
        reason = Some(problem.detail().to_owned());
        let allow = response.headers_mut().remove(header::ALLOW);
        response = problem.render(&request_info);
        if let Some(allow) = allow {
            response.headers_mut().insert(header::ALLOW, allow);
        }
        if let Some(index) = problem.index() {
            response.headers_mut().insert(INDEX, HeaderValue::from(index.get()));
        }
    }
    if is_pretty && response.extensions().get::<Unmodified>().is_none() {
        response = laid_out(response);
    }
    response.headers_mut().extend(COMMON_HEADERS);
    let (status, elapsed) = (response.status().as_u16(), start.elapsed());
    app.metrics.record_response(&method, route.as_ref().map(MatchedPath::as_str), status, elapsed);
    span.in_scope(|| tracing::debug!(status, elapsed_ms = elapsed.as_millis(), "request finished"));
    // For a probe, 503 is an ordinary result.
    let has_failed = response.status().is_server_error() && !is_probe;
    if has_failed || has_client_id {
        response.headers_mut().insert(REQUEST_ID, HeaderValue::from_str(&request_id).expect("the id is plain text"));
    }
    if has_failed {
        let (node, method, path) = (app.config().node_name.to_string(), method.to_string(), path.to_owned());
        let mut failed = FailedRequest { request_id, node, method, path, status, reason };
        if failed.log() {
            report_to_leader(app.replica(), failed);
        }
    }
    response
}

/// Returns the node name for an error response. Callers without `cluster:read` on this node do not see it
/// (`docs/internals/wazuh-api.md`, section 1.12).
fn node_name<'a>(app: &'a App, request: Option<&OpenRequest>) -> &'a str {
    let name = &app.config().node_name;
    match request.and_then(OpenRequest::permissions) {
        Some(permissions) if permissions.authorize(Action::ClusterRead, Resource::Node(name)).is_err() => {
            "unknown-node"
        }
        _ => name.as_str(),
    }
}

/// Returns the client that a request counts for: the user of a valid token, else the user that logs in, else the
/// address. Therefore a client cannot use up the limit of a user without its token. A client without a password cannot
/// prevent the logins of known users at the same address either.
///
/// The signature of the token is checked before the limit. This costs no more than the TLS handshake.
fn client(app: &App, request: &Request) -> Client {
    let (control, now) = (app.replica().view().control, app.replica().now().as_secs());
    let user = bearer(request.headers()).ok().and_then(|token| app.tokens.user(token, &control, now));
    if let Some(user) = user {
        return Client::User(user);
    }
    let address = address(request);
    let is_login = request.uri().path().starts_with(LOGIN);
    let name = basic(request.headers()).filter(|_| is_login).and_then(|(name, _)| name.parse().ok());
    let Some(name) = name else { return Client::at(address) };
    let login = Login::new(address, Some(name));
    if app.throttle.knows(&login, Instant::now()) { Client::KnownLogin(login) } else { Client::Login(login) }
}

fn address(request: &Request) -> IpAddr {
    let open = request.extensions().get::<OpenRequest>();
    open.map_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED), |open| open.connection().address())
}

/// Returns the error for an unknown path.
pub(crate) async fn no_route(uri: axum::http::Uri) -> Problem {
    if uri.path().starts_with("/experimental/") {
        Problem::not_found(ErrorCode::Experimental)
    } else {
        Problem::no_route()
    }
}

/// Returns the error for a method that the path does not support.
pub(crate) async fn no_method() -> Problem {
    Problem::method()
}

/// Checks the `Expect` header. Only `100-continue` is supported, and only if the body is not too large.
fn check_expectation(headers: &HeaderMap, max_body_bytes: usize) -> Result<(), Problem> {
    let Some(expected) = headers.get(header::EXPECT) else { return Ok(()) };
    if !expected.as_bytes().eq_ignore_ascii_case(b"100-continue") {
        return Err(Problem::expectation("header 'expect' must be '100-continue'"));
    }
    let declared = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if max_body_bytes != 0 && declared.is_some_and(|length| length > max_body_bytes as u64) {
        return Err(Problem::expectation("the declared body is larger than the limit"));
    }
    Ok(())
}

/// Returns whether the response has to be formatted. An invalid query string returns `false`, and the operation rejects
/// it.
fn wants_pretty(query: Option<&str>) -> bool {
    if !query.is_some_and(|query| query.contains("pretty")) {
        return false;
    }
    Query::parse(query).and_then(|mut query| query.flag("pretty")).unwrap_or(false)
}

fn laid_out(response: Response) -> Response {
    let (mut parts, body) = response.into_parts();
    let is_json = parts.headers.get(header::CONTENT_TYPE).is_some_and(|media_type| {
        [&b"application/json"[..], b"application/problem+json"]
            .iter()
            .any(|json| media_type.as_bytes().starts_with(json))
    });
    if !is_json {
        return Response::from_parts(parts, body);
    }
    parts.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(parts, Body::new(Pretty::new(body)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expect_allows_only_continue_within_the_body_limit() {
        let headers = |expect: &str, length: &str| {
            let pairs = [(header::EXPECT, expect.parse().unwrap()), (header::CONTENT_LENGTH, length.parse().unwrap())];
            HeaderMap::from_iter(pairs)
        };
        assert!(check_expectation(&HeaderMap::new(), 10).is_ok());
        assert!(check_expectation(&headers("100-Continue", "10"), 10).is_ok());
        assert!(check_expectation(&headers("100-continue", "11"), 10).is_err());
        assert!(check_expectation(&headers("nonsense", "1"), 10).is_err());
    }

    #[test]
    fn pretty_applies_even_to_an_invalid_query() {
        assert!(wants_pretty(Some("nope=1&pretty=true")));
        for query in [None, Some("pretty=false"), Some("pretty=1"), Some("x=pretty")] {
            assert!(!wants_pretty(query), "{query:?}");
        }
    }
}
