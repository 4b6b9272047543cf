//! HTTP client for the API of a running cluster.

mod cluster_args;
mod connection_error;
mod download;
mod item_response;
mod majority_probe;
mod node_errors;
mod outage_notice;
mod request_error;
mod saved_login;
mod trusted_ca;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use muster_control::ShortText;
use muster_net::{Authorities, ServerVerifier};
use reqwest::{Method, RequestBuilder, Response, StatusCode, header};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::sleep;

pub use cluster_args::ClusterArgs;
pub(crate) use cluster_args::api_url;
pub(crate) use connection_error::ConnectionError;
pub(crate) use item_response::{FailedItems, ItemResponse, encoded_file, encoded_path};
pub(crate) use node_errors::NoMajority;
pub(crate) use request_error::{Refusal, names_lost_majority};
pub(crate) use saved_login::SavedLogin;
pub(crate) use trusted_ca::TrustedCa;

use crate::input::UsageError;
use crate::input::password_file;
use cluster_args::{Access, Credentials};
use node_errors::NodeErrors;
use outage_notice::OutageNotice;
use request_error::{RequestError, read};

/// Timeout for a connection to a node. Then the client uses the next node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval at which long commands renew the login of `muster login`. Tokens are valid for 15 minutes by default.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(300);

/// Timeout for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for which a request is retried while the node does not respond or is temporarily unable to process it. A leader
/// election takes seconds, and the rate limit blocks a client for up to a minute.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);

/// Number of characters of a path that an error contains. A list of thousands of agents would hide the reason.
const SHOWN_PATH: usize = 200;

/// Client with a valid token. If its node does not answer, it continues with the next one.
pub(crate) struct Client {
    http: reqwest::Client,
    /// URLs of nodes.
    nodes: Vec<String>,
    /// Position of the current node.
    node: usize,
    /// Number of nodes that have failed since the last success.
    failed: usize,
    /// Errors of the nodes since the last success.
    errors: NodeErrors,
    /// Source of the trusted certificates, for errors.
    ca_source: String,
    credentials: Credentials,
    token: String,
    /// Login to which new tokens are written.
    saved: Option<SavedLogin>,
    renewed_at: Instant,
    outage: OutageNotice,
    /// See [`Client::state_selection`].
    selection: Option<header::HeaderValue>,
}

impl Client {
    /// Logs in and returns the client. Without `--ca`, it uses the login of `muster login`.
    ///
    /// # Errors
    /// Fails if no node is reachable, its certificate is not trusted, or the password is wrong.
    pub(crate) async fn log_in(args: &ClusterArgs) -> anyhow::Result<Self> {
        Self::log_in_until(args, Instant::now()).await // no retries: the user sees an error at once
    }

    /// Logs in like [`Client::log_in`], and retries until the deadline while no node answers.
    ///
    /// # Errors
    /// The same as for [`Client::log_in`].
    pub(crate) async fn log_in_until(args: &ClusterArgs, deadline: Instant) -> anyhow::Result<Self> {
        Self::with_access(args.access()?, deadline).await
    }

    /// Logs in with a password, for `muster login`.
    ///
    /// # Errors
    /// The same as for [`Client::log_in`].
    pub(crate) async fn first_login(
        nodes: Vec<String>,
        ca: TrustedCa,
        user: Option<String>,
        password_file: Option<PathBuf>,
    ) -> anyhow::Result<Self> {
        Self::with_access(Access::new(nodes, ca, user, password_file), Instant::now()).await
    }

    /// Returns the response to a `GET` request from the state of one node, which may be old. This works without a
    /// majority.
    ///
    /// Returns `None` if no node answers, or without a valid token of `muster login`: a login needs a majority.
    pub(crate) async fn read_stale<A: DeserializeOwned>(args: &ClusterArgs, path: &str) -> Option<A> {
        let access = args.access().ok().filter(|access| access.saved.is_some())?;
        let client = Self::new(access).ok()?;
        for node in &client.nodes {
            let request = client.http.get(format!("{node}{path}")).bearer_auth(&client.token);
            if let Ok(response) = read(request.header("muster-consistency", "stale").send().await).await {
                return serde_json::from_str(&response).ok();
            }
        }
        None
    }

    /// Ends a login in the cluster. It tries each node once, and never logs in again.
    ///
    /// # Errors
    /// Fails if no node has ended the login.
    pub(crate) async fn end_login(saved: SavedLogin) -> anyhow::Result<()> {
        let client = Self::new(Access::new(saved.nodes.clone(), TrustedCa::of_login(&saved), None, None))?;
        let mut result = Ok(());
        for node in &client.nodes {
            let request = client.http.delete(format!("{node}/v1/token")).bearer_auth(&saved.token);
            match read(request.send().await).await {
                // The token has expired or was revoked.
                Ok(_) | Err(RequestError::Unauthorized(_)) => return Ok(()),
                Err(RequestError::Temporary(error, _) | RequestError::Permanent(error)) => {
                    result = Err(error.context(node.clone()));
                }
            }
        }
        result
    }

    async fn with_access(access: Access, deadline: Instant) -> anyhow::Result<Self> {
        let mut client = Self::new(access)?;
        if client.saved.is_some() {
            client.renew_token(deadline).await?;
        } else {
            client.refresh_token(deadline).await?;
        }
        Ok(client)
    }

    /// Creates a client with the token of the stored login. Without one, the token is empty.
    fn new(access: Access) -> anyhow::Result<Self> {
        let ca = || access.ca.source.clone();
        let verifier = ServerVerifier::new(Authorities::from_pem(&access.ca.pem).with_context(ca)?);
        let tls = verifier.client_config().with_no_client_auth();
        let builder = reqwest::Client::builder().tls_backend_preconfigured(tls).https_only(true).no_proxy();
        let http = builder.connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT).build().with_context(ca)?;
        Ok(Self {
            http,
            nodes: access.nodes,
            node: 0,
            failed: 0,
            errors: NodeErrors::default(),
            ca_source: access.ca.source,
            credentials: access.credentials,
            token: access.saved.as_ref().map(|saved| saved.token.clone()).unwrap_or_default(),
            saved: access.saved,
            renewed_at: Instant::now(),
            outage: OutageNotice::Off,
            selection: None,
        })
    }

    /// Adds nodes that the client can use if others do not answer.
    pub(crate) fn add_nodes(&mut self, nodes: Vec<String>) {
        for node in nodes {
            if !self.nodes.contains(&node) {
                self.nodes.push(node);
            }
        }
    }

    /// Reports on standard error when no node answers, and when one answers again. For commands that follow events.
    pub(crate) fn report_outages(&mut self) {
        self.outage = OutageNotice::Ready;
    }

    /// Returns the login for `muster login`.
    pub(crate) fn into_login(self, ca: String) -> SavedLogin {
        let Self { nodes, credentials, token, .. } = self;
        SavedLogin { nodes, user: credentials.user, ca, password_file: credentials.password_file, token }
    }

    /// Renews the login of `muster login` if this was not done recently. Long commands call this method regularly.
    ///
    /// # Errors
    /// Fails if no node is reachable within [`RETRY_TIMEOUT`].
    pub(crate) async fn keep_login(&mut self) -> anyhow::Result<()> {
        if self.saved.is_some() && self.renewed_at.elapsed() >= RENEWAL_INTERVAL {
            self.renew_token(Instant::now() + RETRY_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Gets a new token for the login. If the cluster refuses this, the current token stays in use until it expires.
    ///
    /// # Errors
    /// Fails if no node can answer until the deadline.
    async fn renew_token(&mut self, deadline: Instant) -> anyhow::Result<()> {
        #[derive(Deserialize)]
        struct Renewed {
            token: String,
        }
        self.renewed_at = Instant::now();
        let sent = self.send_until(deadline, Method::POST, "/v1/token", |request| request, read).await;
        match sent {
            Ok(response) => {
                self.token =
                    serde_json::from_str::<Renewed>(&response).context("/v1/token: unexpected response")?.token;
                self.save_token();
                Ok(())
            }
            Err(error) if is_refused(&error) => Ok(()),
            Err(error) if error.is::<reqwest::Error>() || (error.is::<ConnectionError>() && self.nodes.len() > 1) => {
                Err(error.context(format!("no answer from {}", self.nodes.join(", "))))
            }
            Err(error) => Err(error),
        }
    }

    /// Stores the token for the next command. Without it, the next command only has to log in again.
    fn save_token(&mut self) {
        if let Some(saved) = &mut self.saved {
            saved.token.clone_from(&self.token);
            if let Err(error) = saved.save_token() {
                eprintln!("muster: warning: {error:#}");
            }
        }
    }

    /// Sends a `POST` request with a JSON body, and reads the response. Repeats the request if it is unknown whether
    /// the node has processed it. Therefore the request must be idempotent.
    ///
    /// # Errors
    /// Fails if the node refuses the request, or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn post<A: DeserializeOwned>(&mut self, path: &str, body: &impl Serialize) -> anyhow::Result<A> {
        self.send(Method::POST, path, body).await
    }

    /// Sends a request with a JSON body, and reads the response. Repeats the request like [`Client::post`].
    ///
    /// # Errors
    /// Fails if the node refuses the request, or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn send<A: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> anyhow::Result<A> {
        let body = serde_json::to_vec(body)?;
        let prepare =
            |request: RequestBuilder| request.header(header::CONTENT_TYPE, "application/json").body(body.clone());
        let response = self.request_text(method, path, prepare).await?;
        from_json(path, &response)
    }

    /// Sends a `POST` request without a body that must take effect once, and reads the response. The cluster recognizes
    /// a repeated request by its idempotency key.
    ///
    /// # Errors
    /// Fails if the node refuses the request, with a [`Refusal`], or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn post_once<A: DeserializeOwned>(&mut self, path: &str, key: &str) -> anyhow::Result<A> {
        let response = self.request_text(Method::POST, path, |request| request.header("idempotency-key", key)).await?;
        from_json(path, &response)
    }

    /// Sends a request that must take effect once, with an optional JSON body, and reads the response. The cluster
    /// recognizes a repeated request, so a lost response causes no second change.
    ///
    /// # Errors
    /// Fails if the node refuses the request, with a [`Refusal`], or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn send_once<A: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<A> {
        let key = format!("{:032x}", rand::random::<u128>());
        let prepare = |request: RequestBuilder| {
            let request = request.header("idempotency-key", &key);
            if let Some(body) = body { request.json(body) } else { request }
        };
        let response = self.request_text(method, path, prepare).await?;
        from_json(path, &response)
    }

    /// Sends a request without a body, and reads the response. Repeats the request like [`Client::post`].
    ///
    /// # Errors
    /// Fails if the node refuses the request, with a [`Refusal`], or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn ask_for<A: DeserializeOwned>(&mut self, method: Method, path: &str) -> anyhow::Result<A> {
        let response = self.request_text(method, path, |request| request).await?;
        from_json(path, &response)
    }

    /// Sends bytes in a `PUT` request with an additional header. Repeats the request like [`Client::post`].
    ///
    /// # Errors
    /// Fails if the node refuses the request, with a [`Refusal`], or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn put(
        &mut self,
        path: &str,
        (name, value): (&'static str, &'static str),
        body: &[u8],
    ) -> anyhow::Result<()> {
        let prepare = |request: RequestBuilder| {
            let request = request.header(header::CONTENT_TYPE, "application/octet-stream").header(name, value);
            request.body(body.to_vec())
        };
        self.request_text(Method::PUT, path, prepare).await.map(drop)
    }

    /// Returns the text of a `GET` response.
    ///
    /// # Errors
    /// Fails if the node refuses the request, or does not respond within [`RETRY_TIMEOUT`].
    pub(crate) async fn get(&mut self, path: &str) -> anyhow::Result<String> {
        self.request_text(Method::GET, path, |request| request).await
    }

    /// States the query that has selected the agents of the next changes. Their audit records contain it.
    pub(crate) fn state_selection(&mut self, query: &str) {
        let query = &query[..query.floor_char_boundary(ShortText::LIMIT)];
        self.selection = header::HeaderValue::from_bytes(query.as_bytes()).ok().filter(|value| !value.is_empty());
    }

    async fn request_text(
        &mut self,
        method: Method,
        path: &str,
        prepare: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> anyhow::Result<String> {
        self.send_with_retries(method, path, prepare, read).await
    }

    async fn send_with_retries<T>(
        &mut self,
        method: Method,
        path: &str,
        prepare: impl Fn(RequestBuilder) -> RequestBuilder,
        read: impl AsyncFn(Result<Response, reqwest::Error>) -> Result<T, RequestError>,
    ) -> anyhow::Result<T> {
        self.send_until(Instant::now() + RETRY_TIMEOUT, method, path, prepare, read).await
    }

    /// Repeats a request until `read` accepts the response, the error is permanent, or the time is over. Tries each node
    /// at least once.
    async fn send_until<T>(
        &mut self,
        deadline: Instant,
        method: Method,
        path: &str,
        prepare: impl Fn(RequestBuilder) -> RequestBuilder,
        read: impl AsyncFn(Result<Response, reqwest::Error>) -> Result<T, RequestError>,
    ) -> anyhow::Result<T> {
        let mut refreshed = false;
        loop {
            let url = format!("{}{path}", self.nodes[self.node]);
            let request = self.http.request(method.clone(), url).bearer_auth(&self.token);
            let request =
                self.selection.iter().fold(request, |request, query| request.header("muster-selection", query));
            let (error, delay) = match read(prepare(request).send().await).await {
                Ok(response) => {
                    self.forget_errors();
                    self.outage.succeeded();
                    return Ok(response);
                }
                Err(RequestError::Unauthorized(_)) if !refreshed => {
                    refreshed = true; // the token may have expired
                    self.refresh_token(deadline).await?;
                    continue;
                }
                Err(RequestError::Temporary(error, delay)) => (self.describe(error), delay),
                Err(RequestError::Unauthorized(error) | RequestError::Permanent(error)) => {
                    return Err(error.context(shorten(path)));
                }
            };
            if !self.use_next_node(&error) {
                let error = self.errors.explain(&self.nodes, error);
                self.outage.failed(&error);
                wait_before_retry(deadline, error, delay).await.map_err(|error| at(path, error))?;
            }
        }
    }

    async fn refresh_token(&mut self, deadline: Instant) -> anyhow::Result<()> {
        let password = self.credentials.password().map_err(|error| match &self.saved {
            Some(_) => UsageError(format!("the login has expired, run `muster login` again: {error:#}")).into(),
            None => error,
        })?;
        loop {
            let node = self.nodes[self.node].clone();
            let url = format!("{node}/security/user/authenticate?raw=true");
            let request = self.http.post(&url).basic_auth(&self.credentials.user, Some(password.reveal()));
            match read(request.send().await).await {
                Ok(token) => {
                    self.forget_errors();
                    self.token = token;
                    self.save_token();
                    return Ok(());
                }
                Err(RequestError::Unauthorized(_)) => {
                    let hint = if password_file::has_outer_blank(&password) {
                        "; it begins or ends with a blank, check the password file"
                    } else {
                        ""
                    };
                    bail!("{node}: wrong password for {}{hint}", self.credentials.user)
                }
                Err(RequestError::Permanent(error)) => return Err(error.context(node)),
                Err(RequestError::Temporary(error, delay)) => {
                    let error = self.describe(error);
                    if !self.use_next_node(&error) {
                        let error = self.errors.explain(&self.nodes, error);
                        self.outage.failed(&error);
                        wait_before_retry(deadline, error, delay).await.map_err(|error| at(&node, error))?;
                    }
                }
            }
        }
    }

    /// Replaces an error of the connection to the current node by its description.
    fn describe(&self, error: anyhow::Error) -> anyhow::Error {
        let url = &self.nodes[self.node];
        let sent = error.downcast_ref::<reqwest::Error>();
        match sent.and_then(|error| ConnectionError::of(error, url, &self.ca_source)) {
            Some(described) => described.into(),
            None => error,
        }
    }

    /// Continues with the next node after a temporary error. Returns `false` if the client has to wait first, because all
    /// nodes have failed, or because a node limits the rate of its requests.
    fn use_next_node(&mut self, error: &anyhow::Error) -> bool {
        self.errors.add(self.node, error);
        let refusal = error.downcast_ref::<Refusal>();
        if refusal.is_some_and(|refusal| refusal.status == StatusCode::TOO_MANY_REQUESTS) {
            return false;
        }
        self.node = (self.node + 1) % self.nodes.len();
        self.failed = (self.failed + 1) % self.nodes.len();
        self.failed != 0
    }

    fn forget_errors(&mut self) {
        self.failed = 0;
        self.errors.clear();
    }
}

/// Reads a response in JSON.
fn from_json<A: DeserializeOwned>(path: &str, response: &str) -> anyhow::Result<A> {
    serde_json::from_str(response).with_context(|| {
        format!("{}: unexpected response, check that the node runs the same version of muster", shorten(path))
    })
}

/// Adds the place of an error, unless its description is complete.
fn at(place: &str, error: anyhow::Error) -> anyhow::Error {
    let is_complete = error.is::<ConnectionError>() || error.is::<NoMajority>();
    if is_complete { error } else { error.context(shorten(place)) }
}

/// Returns the beginning of a long path.
fn shorten(path: &str) -> String {
    match path.get(..SHOWN_PATH) {
        Some(start) if start.len() < path.len() => format!("{start}..."),
        _ => path.to_owned(),
    }
}

/// Waits before a retry. Returns the error if the deadline would pass meanwhile.
async fn wait_before_retry(deadline: Instant, error: anyhow::Error, delay: Duration) -> anyhow::Result<()> {
    if Instant::now() + delay >= deadline {
        return Err(at("request failed after all retries", error));
    }
    sleep(delay).await;
    Ok(())
}

/// Returns whether the cluster refused a request. Without a majority, it can answer none.
fn is_refused(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.status != StatusCode::SERVICE_UNAVAILABLE)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test]
    async fn a_request_fails_because_of_the_lost_majority_and_not_because_of_the_last_node() {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let (pem, _) = crate::input::self_signed();
        let ca = TrustedCa { pem, source: "--ca".to_owned() };
        let nodes = ["node 1", "node 2", "node 3"].map(str::to_owned).to_vec(); // no URLs, so nothing is sent
        let mut client = Client::new(Access::new(nodes, ca, None, None)).unwrap();
        let requests = Cell::new(0);
        let respond = async |_: Result<Response, reqwest::Error>| -> Result<(), RequestError> {
            requests.set(requests.get() + 1);
            let refusal = Refusal { status: StatusCode::SERVICE_UNAVAILABLE, detail: "no quorum".to_owned() };
            let error = if requests.get() == 1 { refusal.into() } else { anyhow::Error::msg("nothing listens") };
            Err(RequestError::Temporary(error, Duration::from_secs(1)))
        };
        let sent = client.send_until(Instant::now(), Method::GET, "/agents", |request| request, respond).await;
        let error = sent.unwrap_err().to_string();
        assert!(
            error.starts_with("node 1 runs, but the cluster has no majority: no answer from node 2, node 3;"),
            "{error}"
        );
    }

    #[test]
    fn a_login_without_a_majority_fails_at_once() {
        let continues = |status| {
            let refusal = Refusal { status, detail: String::new() };
            is_refused(&at("/v1/token", at("request failed after all retries", refusal.into())))
        };
        // Version 0.1.0 does not renew tokens.
        assert!(continues(StatusCode::NOT_FOUND) && continues(StatusCode::TOO_MANY_REQUESTS));
        assert!(!continues(StatusCode::SERVICE_UNAVAILABLE));
    }
}
