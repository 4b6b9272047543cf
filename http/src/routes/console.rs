//! The web console, the manual, and access to the API for the console that another node served.
//!
//! The sources are in `console/`. The console is an ordinary client of the API: it has no cookies, and its token is in the
//! `Authorization` header. Therefore a page of another site cannot use the login of a user.

mod bundle;
mod cross_origin;
mod manual;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;

use crate::app::App;
use crate::node_origin::NodeOrigin;
use crate::server::middleware::{self, COMMON_HEADERS};
use bundle::BundleFile;

/// Serves the console and the manual, and passes all other requests to [`middleware::handle`]. A console that another
/// node served may read the responses.
pub(crate) async fn handle(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        if request.uri().path() == "/" && wants_page(request.headers()) {
            let is_quick_start = app.config().host.as_ref().is_some_and(|host| host.is_quick_start());
            return page(&app.console_origins(), is_quick_start, request.headers());
        }
        if let Some(file) = request.uri().path().strip_prefix("/console/").and_then(BundleFile::find) {
            return served(file, request.headers(), "public, max-age=31536000, immutable");
        }
        if manual::contains(request.uri().path()) {
            let uri = request.uri().clone();
            return manual::serve(uri).await;
        }
    }
    let origin = match cross_origin::origin(request.headers(), || app.console_origins()) {
        Some(origin) if cross_origin::is_preflight(&request) => return cross_origin::preflight(origin),
        origin => origin,
    };
    let response = middleware::handle(&app, request, next).await;
    match origin {
        Some(origin) => cross_origin::allow(response, origin),
        None => response,
    }
}

/// Whether a browser opens the address. `GET /` is also an operation of the Wazuh API, for clients with a token.
fn wants_page(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut types =
        accepted.flat_map(|value| value.split(',')).map(|item| item.split(';').next().unwrap_or(item).trim());
    !headers.contains_key(header::AUTHORIZATION) && types.any(|media_type| media_type.eq_ignore_ascii_case("text/html"))
}

fn page(nodes: &[NodeOrigin], is_quick_start: bool, headers: &HeaderMap) -> Response {
    let nodes = nodes.iter().map(NodeOrigin::as_str).collect::<Vec<_>>().join(" ");
    let mut response = served(&BundleFile::page(&nodes, is_quick_start), headers, "no-cache");
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self' {nodes}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
         trusted-types 'none'"
    );
    if let Ok(policy) = HeaderValue::from_str(&policy) {
        response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    }
    response.headers_mut().append(header::VARY, HeaderValue::from_static("accept, authorization"));
    response
}

fn served(file: &BundleFile, headers: &HeaderMap, caching: &'static str) -> Response {
    let (encoding, body) = file.content(headers);
    let is_known = headers.get(header::IF_NONE_MATCH).is_some_and(|known| known == file.tag());
    let mut response = Response::new(if is_known { Body::empty() } else { Body::from(body) });
    let fields = response.headers_mut();
    fields.extend(COMMON_HEADERS);
    fields.insert(header::CONTENT_TYPE, HeaderValue::from_static(file.media_type()));
    fields.insert(header::CACHE_CONTROL, HeaderValue::from_static(caching));
    fields.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    fields.insert(header::ETAG, file.tag().clone());
    if let Some(encoding) = encoding {
        fields.insert(header::CONTENT_ENCODING, HeaderValue::from_static(encoding));
    }
    if is_known {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browsers_get_the_page_and_clients_of_the_api_do_not() {
        let headers = |pairs: &[(header::HeaderName, &'static str)]| {
            pairs.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value))).collect::<HeaderMap>()
        };
        let browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";
        assert!(wants_page(&headers(&[(header::ACCEPT, browser)])));
        assert!(wants_page(&headers(&[(header::ACCEPT, "application/xml, Text/HTML;q=0.9")])));
        assert!(!wants_page(&headers(&[(header::ACCEPT, browser), (header::AUTHORIZATION, "Bearer x")])));
        assert!(!wants_page(&headers(&[(header::ACCEPT, "*/*")])));
        assert!(!wants_page(&HeaderMap::new()));
    }
}
