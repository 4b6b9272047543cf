//! A mock of the API of a Wazuh manager.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum_server::Handle;
use axum_server::tls_rustls::RustlsConfig;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use futures_util::stream;
use muster_http::{TlsIdentity, UpstreamConfig};
use muster_test_support::free_address;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::support::server::client;

/// Size of one part of a long response, in bytes.
pub(super) const PART: usize = 64 << 10;

/// Returns the status and the body of a response that a manager of Wazuh 4.14.7 has sent.
pub(super) fn recorded(name: &str) -> Value {
    let mut all: BTreeMap<String, Value> = serde_json::from_str(include_str!("recorded.json")).unwrap();
    all.remove(name).unwrap_or_else(|| panic!("no response was recorded as {name}"))
}

/// A mock of the manager's API, with TLS and login.
pub(super) struct Manager {
    address: SocketAddr,
    pub(crate) certificate_pem: String,
    pub(super) state: Arc<ManagerState>,
    handle: Handle<SocketAddr>,
}

/// Received requests and settings of the mock.
pub(super) struct ManagerState {
    pub(super) received: Mutex<Vec<ReceivedRequest>>,
    /// Responses in the form of [`recorded`], by method and path.
    responses: Mutex<BTreeMap<String, Value>>,
    pub(super) logins: AtomicUsize,
    /// Lifetime in the tokens, in seconds.
    pub(super) life: AtomicUsize,
    /// Whether earlier tokens are rejected.
    pub(super) forgets: AtomicBool,
    /// Whether logins are rejected.
    pub(super) refuses: AtomicBool,
    /// Whether the manager does not respond.
    pub(super) hangs: AtomicBool,
    /// Permits for the parts of the long response.
    pub(super) parts: Arc<Semaphore>,
    pub(super) made: Arc<AtomicUsize>,
}

/// A received request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct ReceivedRequest {
    pub(super) line: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

impl ManagerState {
    fn new() -> Self {
        Self {
            received: Mutex::default(),
            responses: Mutex::default(),
            logins: AtomicUsize::new(0),
            life: AtomicUsize::new(900),
            forgets: AtomicBool::new(false),
            refuses: AtomicBool::new(false),
            hangs: AtomicBool::new(false),
            parts: Arc::new(Semaphore::new(0)),
            made: Arc::default(),
        }
    }

    fn token(&self) -> String {
        let claims = json!({"nbf": 1_000, "exp": 1_000 + self.life.load(SeqCst)}).to_string();
        format!("h.{}.{}", URL_SAFE_NO_PAD.encode(claims), self.logins.load(SeqCst))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.received.lock().unwrap().drain(..).map(|received| received.line).collect()
    }

    fn log_in(&self, headers: &HeaderMap) -> Response {
        self.logins.fetch_add(1, SeqCst);
        let known = format!("Basic {}", STANDARD.encode("muster:Manager.Password.1"));
        if headers[header::AUTHORIZATION] != known || self.refuses.load(SeqCst) {
            return (StatusCode::UNAUTHORIZED, "{}").into_response();
        }
        self.forgets.store(false, SeqCst);
        self.token().into_response()
    }
}

async fn response(State(state): State<Arc<ManagerState>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    if parts.uri.path() == "/security/user/authenticate" {
        return state.log_in(&parts.headers);
    }
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    let headers = parts.headers;
    let is_known = headers[header::AUTHORIZATION] == format!("Bearer {}", state.token());
    state.received.lock().unwrap().push(ReceivedRequest {
        line: format!("{} {}", parts.method, parts.uri),
        headers,
        body,
    });
    if state.hangs.load(SeqCst) {
        std::future::pending::<()>().await;
    }
    if !is_known || state.forgets.load(SeqCst) {
        return (StatusCode::UNAUTHORIZED, "{}").into_response();
    }
    if let Some(response) = state.responses.lock().unwrap().get(&format!("{} {}", parts.method, parts.uri.path())) {
        let status = StatusCode::from_u16(response["status"].as_u64().unwrap().try_into().unwrap()).unwrap();
        let body = response["body"].as_str().map_or_else(|| response["body"].to_string(), str::to_owned);
        return (status, [(header::CONTENT_TYPE, "application/json")], body).into_response();
    }
    match parts.uri.path() {
        "/rules" => ([(header::CONTENT_TYPE, "application/json")], "{\n   \"data\": {}\n}").into_response(),
        "/rules/files/long.xml" => long(&state),
        "/syscheck/001" if parts.uri.query() == Some("long=true") => vec![b'x'; 9 * PART].into_response(),
        "/mitre/tactics" => (StatusCode::FOUND, [(header::LOCATION, "https://127.0.0.1/")]).into_response(),
        _ => (StatusCode::IM_A_TEAPOT, [(header::CONTENT_TYPE, "text/odd")], "as it is").into_response(),
    }
}

/// Returns a response in parts. Each part is created when it is read and permitted.
fn long(state: &ManagerState) -> Response {
    let made = stream::unfold((state.parts.clone(), state.made.clone()), |(parts, made)| async {
        parts.acquire().await.ok()?.forget();
        made.fetch_add(1, SeqCst);
        Some((Ok::<_, !>(Bytes::from_static(&[b'x'; PART])), (parts, made)))
    });
    Body::from_stream(made).into_response()
}

impl Manager {
    pub(super) async fn start() -> Self {
        _ = client(); // installs the crypto provider for TLS
        let identity = TlsIdentity::self_signed(vec!["127.0.0.1".into()]).unwrap();
        let pem = |text: &str| text.as_bytes().to_vec();
        let tls = RustlsConfig::from_pem(pem(&identity.certificate_pem), pem(&identity.key_pem)).await.unwrap();
        let state = Arc::new(ManagerState::new());
        let service = axum::Router::new().fallback(response).with_state(state.clone()).into_make_service();
        let handle = Handle::new();
        let server = axum_server::bind_rustls("127.0.0.1:0".parse::<SocketAddr>().unwrap(), tls).handle(handle.clone());
        tokio::spawn(server.serve(service));
        let address = handle.listening().await.unwrap();
        Self { address, certificate_pem: identity.certificate_pem, state, handle }
    }

    /// Sets the response to all requests with this method and path. A `body` that is a text is sent as it is.
    pub(super) fn responds(&self, line: &str, response: Value) {
        self.state.responses.lock().unwrap().insert(line.to_owned(), response);
    }

    /// Returns the number of received requests that begin with this text.
    pub(super) fn count(&self, start: &str) -> usize {
        self.state.received.lock().unwrap().iter().filter(|received| received.line.starts_with(start)).count()
    }

    pub(super) fn config(&self) -> UpstreamConfig {
        let url = format!("https://{}", self.address);
        UpstreamConfig { url, certificates_pem: self.certificate_pem.clone(), ..unreachable_upstream() }
    }
}

/// Returns the configuration for an address without a manager.
pub(crate) fn unreachable_upstream() -> UpstreamConfig {
    UpstreamConfig {
        url: format!("https://{}", free_address()),
        user: "muster".to_owned(),
        password: "Manager.Password.1".to_owned(),
        certificates_pem: TlsIdentity::self_signed(vec![]).unwrap().certificate_pem,
        timeout: Duration::from_secs(10),
        max_requests: 4,
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        self.handle.shutdown();
    }
}
