//! Client for the API of a Wazuh manager, which handles requests that muster does not support itself.
//!
//! `routes/proxy/` checks the permissions of the caller before it forwards a request. The manager knows only muster, by
//! a user of its own. muster forwards no token and no header except the media type. It streams the response and never
//! holds all of it in memory. All waits and the number of open requests are limited, so a slow or unreachable manager
//! does not delay other requests.

mod certificate_verifier;
mod hung_managers;
mod login;
mod response_body;

use std::error::Error;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderValue, Method, Response, StatusCode, header};
use bytes::Bytes;
use reqwest::{Client, Url, redirect};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::rustls;

use crate::fair_queue::FairQueue;
pub use certificate_verifier::TrustError;
pub(crate) use hung_managers::HungManagers;
use login::Login;
use response_body::UpstreamBody;

/// The connect timeout is the response timeout divided by this number.
const TO_CONNECT: u32 = 2;

/// Time after which an idle connection is closed. The Wazuh API closes it after 5 s, and a request that is sent at that
/// moment gets lost.
const IDLE: Duration = Duration::from_secs(3);

/// A request with `wait_for_complete` gets this multiple of the timeout.
const WAIT_FACTOR: u32 = 10;

/// Returns the timeout for a request with this query. `wait_for_complete` turns off the manager's own timeout.
pub(crate) fn timeout_for(query: Option<&str>, usual: Duration) -> Duration {
    let waits = query.unwrap_or_default().split('&').any(|pair| pair.eq_ignore_ascii_case("wait_for_complete=true"));
    if waits { usual * WAIT_FACTOR } else { usual }
}

/// Address and credentials for the API of a manager.
#[derive(Clone)]
pub struct UpstreamConfig {
    /// URL of the API, such as `https://127.0.0.1:55001`.
    pub url: String,
    /// User name of muster at the manager.
    pub user: String,
    /// Password of this user.
    pub password: String,
    /// Certificates in PEM: that of the manager, or those of the authorities that may have signed it.
    pub certificates_pem: String,
    /// Timeout for the start of a response, and for each pause in it.
    pub timeout: Duration,
    /// Largest number of open requests. More wait until the timeout.
    pub max_requests: usize,
}

impl fmt::Debug for UpstreamConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UpstreamConfig").field("url", &self.url).field("user", &self.user).finish_non_exhaustive()
    }
}

/// Reason why the configuration of the upstream manager is invalid.
#[derive(Debug, thiserror::Error)]
pub enum UpstreamError {
    /// The URL is invalid.
    #[error("the URL of the upstream manager must start with https://")]
    Url,
    /// The certificates cannot be used.
    #[error("certificates of the upstream manager")]
    Trust(#[source] TrustError),
    /// The HTTP client cannot be created.
    #[error("cannot create a client for the upstream manager")]
    Client(#[source] reqwest::Error),
}

/// Request to the manager.
pub(crate) struct UpstreamRequest {
    /// Name of the caller. One user has at most half of the open requests.
    pub(crate) user: String,
    pub(crate) method: Method,
    /// Path without special segments such as `..`.
    pub(crate) path: String,
    pub(crate) query: Option<String>,
    pub(crate) media_type: Option<HeaderValue>,
    pub(crate) body: Bytes,
}

/// Reason why the manager sent no response. Unless a variant states otherwise, the manager did nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamRequestError {
    /// Too many requests are open.
    Busy,
    /// The manager is unreachable.
    Unreachable,
    /// The certificate of the server is not trusted.
    Untrusted,
    /// The manager rejected the login of muster.
    LoginRefused,
    /// The response is not one of a working Wazuh API.
    Unfit,
    /// The response of a read request did not start in time, or the connection broke.
    Silent,
    /// The same for a change. The manager may have made it.
    OutcomeUnknown,
}

/// Marks a response that is sent to the client unchanged.
#[derive(Clone, Copy)]
pub(crate) struct Unmodified;

/// Client for the upstream manager.
pub(crate) struct Upstream {
    client: Client,
    /// Client for requests with `wait_for_complete`. A read timeout cannot be set for a single request.
    waiting_client: Client,
    base: Url,
    login: Login,
    timeout: Duration,
    turns: FairQueue<String>,
    /// Whether the last request failed. The log reports only changes, not every request.
    is_down: AtomicBool,
}

impl Upstream {
    /// Creates the client. It does not connect yet.
    ///
    /// # Errors
    /// If the URL or the certificates are invalid.
    pub(crate) fn new(config: &UpstreamConfig) -> Result<Self, UpstreamError> {
        let base = Url::parse(&config.url).ok().filter(|url| url.scheme() == "https" && url.has_host());
        let tls = certificate_verifier::client_config(&config.certificates_pem).map_err(UpstreamError::Trust)?;
        let client = |read_timeout| {
            Client::builder()
                .tls_backend_preconfigured(tls.clone())
                .https_only(true)
                .no_proxy()
                .redirect(redirect::Policy::none())
                .connect_timeout(config.timeout / TO_CONNECT)
                .read_timeout(read_timeout)
                .pool_idle_timeout(IDLE)
                .build()
                .map_err(UpstreamError::Client)
        };
        Ok(Self {
            client: client(config.timeout)?,
            waiting_client: client(config.timeout * WAIT_FACTOR)?,
            base: base.ok_or(UpstreamError::Url)?,
            login: Login::new(&config.user, &config.password),
            timeout: config.timeout,
            turns: FairQueue::new(config.max_requests, config.max_requests.div_ceil(2)),
            is_down: AtomicBool::new(false),
        })
    }

    /// Sends a request to the manager. Returns the status, the media type and the streamed body.
    ///
    /// # Errors
    /// If the response does not start in time.
    pub(crate) async fn forward(&self, forwarded: &UpstreamRequest) -> Result<Response<Body>, UpstreamRequestError> {
        let deadline = Instant::now() + self.timeout;
        let turn = timeout_at(deadline, self.turns.turn(forwarded.user.clone())).await;
        let Ok(turn) = turn else { return Err(UpstreamRequestError::Busy) };
        let result = self.send_authenticated(forwarded, deadline).await;
        self.log_status(result.as_ref().err().copied());
        let (parts, body) = result?.into_parts();
        let mut response = Response::new(Body::new(UpstreamBody::new(body, turn)));
        *response.status_mut() = parts.status;
        if let Some(media_type) = parts.headers.get(header::CONTENT_TYPE) {
            response.headers_mut().insert(header::CONTENT_TYPE, media_type.clone());
        }
        response.extensions_mut().insert(Unmodified);
        Ok(response)
    }

    /// Sends the request with the stored token. If the manager rejects the token, logs in and sends the request once
    /// more.
    async fn send_authenticated(
        &self,
        forwarded: &UpstreamRequest,
        deadline: Instant,
    ) -> Result<Response<reqwest::Body>, UpstreamRequestError> {
        let door = self.url("/security/user/authenticate", Some("raw=true"));
        let mut refused = None;
        loop {
            let login = self.login.token(&self.client, &door, refused.as_ref());
            let token = timeout_at(deadline, login).await.unwrap_or(Err(UpstreamRequestError::Silent))?;
            let response = self.send(forwarded, &token, deadline).await?;
            match response.status() {
                // The manager did not process the request, so it is safe to send it again.
                StatusCode::UNAUTHORIZED if refused.is_none() => refused = Some(token),
                StatusCode::UNAUTHORIZED => return Err(UpstreamRequestError::LoginRefused),
                status if status.is_informational() || status.is_redirection() => {
                    return Err(UpstreamRequestError::Unfit);
                }
                _ => return Ok(response),
            }
        }
    }

    async fn send(
        &self,
        forwarded: &UpstreamRequest,
        token: &HeaderValue,
        deadline: Instant,
    ) -> Result<Response<reqwest::Body>, UpstreamRequestError> {
        let url = self.url(&forwarded.path, forwarded.query.as_deref());
        let extra = timeout_for(forwarded.query.as_deref(), self.timeout) - self.timeout;
        let client = if extra.is_zero() { &self.client } else { &self.waiting_client };
        let mut request = client.request(forwarded.method.clone(), url).header(header::AUTHORIZATION, token);
        if let Some(media_type) = &forwarded.media_type {
            request = request.header(header::CONTENT_TYPE, media_type);
        }
        if !forwarded.body.is_empty() {
            request = request.body(forwarded.body.clone());
        }
        let lost = if forwarded.method.is_safe() {
            UpstreamRequestError::Silent
        } else {
            UpstreamRequestError::OutcomeUnknown
        };
        match timeout_at(deadline + extra, request.send()).await {
            Ok(Ok(response)) => Ok(response.into()),
            Ok(Err(error)) => Err(before_it_was_sent(error).unwrap_or(lost)),
            Err(_) => Err(lost),
        }
    }

    fn url(&self, path: &str, query: Option<&str>) -> Url {
        let mut url = self.base.clone();
        url.set_path(&format!("{}{path}", self.base.path().trim_end_matches('/')));
        url.set_query(query);
        url
    }

    fn log_status(&self, failure: Option<UpstreamRequestError>) {
        match failure {
            Some(UpstreamRequestError::Busy) => {}
            Some(why) => {
                if !self.is_down.swap(true, Ordering::Relaxed) {
                    tracing::warn!(url = %self.base.origin().ascii_serialization(), ?why, "upstream manager unavailable");
                }
            }
            None => {
                if self.is_down.swap(false, Ordering::Relaxed) {
                    tracing::info!(url = %self.base.origin().ascii_serialization(), "upstream manager available again");
                }
            }
        }
    }
}

/// Returns the error if the request was certainly not sent. Otherwise returns `None`.
fn before_it_was_sent(error: reqwest::Error) -> Option<UpstreamRequestError> {
    let error = error.without_url(); // the URL contains the query of a client
    tracing::debug!(?error, "upstream request failed");
    match () {
        () if !error.is_connect() => None,
        () if is_about_tls(&error) => Some(UpstreamRequestError::Untrusted),
        () => Some(UpstreamRequestError::Unreachable),
    }
}

/// Returns whether an error comes from TLS. IO errors do not report their inner error as their source.
fn is_about_tls(error: &(dyn Error + 'static)) -> bool {
    let inside = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    error.is::<rustls::Error>()
        || inside.is_some_and(|inside| is_about_tls(inside))
        || error.source().is_some_and(is_about_tls)
}
