//! Client for the API of a running cluster.
//!
//! [`Client::send`] takes the [`Request`] of an operation, and returns its typed response. The client logs in and renews
//! its token (`login`), and it repeats a request at the next node if a node fails (`retry`). It uses no terminal and no
//! files: the program provides them through a [`Frontend`].
//!
//! Errors name a node only if it cannot be used, and never the path of a request, which the user has not typed.
//! An error has a chain of causes. Callers look for a [`Refusal`], a [`ConnectionError`] or [`NoMajority`] in it.

mod anonymous;
mod connection_error;
mod download;
mod frontend;
mod login;
mod majority_probe;
mod node_errors;
mod request_error;
mod retry;
mod started;

use std::time::{Duration, Instant};

use anyhow::Context;
use muster_control::ShortText;
use muster_net::{Authorities, ServerVerifier};
use reqwest::header::HeaderValue;
use reqwest::{Method, RequestBuilder};
use serde::de::DeserializeOwned;

pub use connection_error::ConnectionError;
pub use frontend::{Frontend, Hint};
pub use login::WrongPassword;
pub use node_errors::NoMajority;
pub use request_error::{MayBeApplied, Refusal, error_detail, has_status, is_unavailable, names_lost_majority};
pub use started::Started;

use crate::{Raw, Request};
use node_errors::NodeErrors;
use request_error::{read, read_with_command};

/// Error for a response that does not have the type of its operation.
pub const UNEXPECTED_RESPONSE: &str = "unexpected response; check that the node runs the same version of muster";

/// Timeout for a connection to a node. Then the client uses the next node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for which a request is retried while the node does not respond or is temporarily unable to process it. A leader
/// election takes seconds, and the rate limit blocks a client for up to a minute.
const RETRY_TIMEOUT: Duration = Duration::from_secs(90);

/// Client of one user. If its node does not respond, it continues with the next one.
pub struct Client<F> {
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
    token: String,
    /// Time of the last renewal of a stored token. `None` if the client started without one.
    renewed_at: Option<Instant>,
    /// See [`Client::set_selection`].
    selection: Option<HeaderValue>,
    frontend: F,
}

impl<F: Frontend> Client<F> {
    /// Creates a client for the URLs of nodes, at least one. It sends nothing: call [`Client::log_in`] next.
    ///
    /// `ca_pem` contains the trusted certificates, and `ca_source` names their source in errors.
    ///
    /// # Errors
    /// Fails if the certificates are invalid.
    pub fn new(nodes: Vec<String>, ca_pem: &str, ca_source: String, frontend: F) -> anyhow::Result<Self> {
        let verifier = ServerVerifier::new(Authorities::from_pem(ca_pem).with_context(|| ca_source.clone())?);
        Self::with_verifier(nodes, verifier, ca_source, frontend)
    }

    /// Creates a client like [`Client::new`], with any check of the nodes' certificates.
    ///
    /// # Errors
    /// Fails if the system cannot provide an HTTP client.
    pub fn with_verifier(
        nodes: Vec<String>,
        verifier: ServerVerifier,
        ca_source: String,
        frontend: F,
    ) -> anyhow::Result<Self> {
        let ca = || ca_source.clone();
        let tls = verifier.client_config().with_no_client_auth();
        let builder = reqwest::Client::builder().tls_backend_preconfigured(tls).https_only(true).no_proxy();
        let http = builder.connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT).build().with_context(ca)?;
        Ok(Self {
            http,
            nodes,
            node: 0,
            failed: 0,
            errors: NodeErrors::default(),
            ca_source,
            token: String::new(),
            renewed_at: None,
            selection: None,
            frontend,
        })
    }

    /// Returns the URLs of the nodes.
    pub fn nodes(&self) -> &[String] {
        &self.nodes
    }

    /// Returns the URL of the node to which the next request goes.
    pub fn current_node(&self) -> &str {
        &self.nodes[self.node]
    }

    /// Adds nodes that the client can use if others do not respond.
    pub fn add_nodes(&mut self, nodes: Vec<String>) {
        for node in nodes {
            if !self.nodes.contains(&node) {
                self.nodes.push(node);
            }
        }
    }

    /// Returns the frontend.
    pub fn frontend(&mut self) -> &mut F {
        &mut self.frontend
    }

    /// Sets the query that has selected the agents of the next changes. Their audit records contain it.
    pub fn set_selection(&mut self, query: &str) {
        let query = &query[..query.floor_char_boundary(ShortText::LIMIT)];
        self.selection = HeaderValue::from_bytes(query.as_bytes()).ok().filter(|value| !value.is_empty());
    }

    /// Sends a request, and returns its response. Repeats the request if it is unknown whether the node has processed
    /// it. Therefore the request must be idempotent.
    ///
    /// # Errors
    /// Fails if the node refuses the request, with a [`Refusal`], or if no node responds within 90 s.
    pub async fn send<T: DeserializeOwned>(&mut self, request: Request<T>) -> anyhow::Result<T> {
        let request = request.with_response::<Raw>();
        let response = self.send_with_retries(&request, None, read).await?;
        parse(&response)
    }

    /// Sends a request that must take effect once. The cluster recognizes a repeated request by its idempotency key, so
    /// a lost response causes no second change.
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub async fn send_once<T: DeserializeOwned>(&mut self, request: Request<T>) -> anyhow::Result<T> {
        self.send_command(request).await.map(|(response, _)| response)
    }

    /// Works like [`Client::send_once`], and also returns the id of the command that the request has issued, if any.
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub async fn send_command<T: DeserializeOwned>(&mut self, request: Request<T>) -> anyhow::Result<(T, Option<u64>)> {
        let request = request.with_header("idempotency-key", format!("{:032x}", rand::random::<u128>()));
        let (response, command) =
            self.send_with_retries(&request.with_response::<Raw>(), None, read_with_command).await?;
        Ok((parse(&response)?, command))
    }

    /// Sends a request like [`Client::send`], and ignores the body of a successful response.
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub async fn execute<T>(&mut self, request: Request<T>) -> anyhow::Result<()> {
        self.text(request.with_response()).await.map(drop)
    }

    /// Sends a request like [`Client::send`], and returns the response as text.
    ///
    /// # Errors
    /// The same as for [`Client::send`].
    pub async fn text(&mut self, request: Request<Raw>) -> anyhow::Result<String> {
        self.send_with_retries(&request, None, read).await
    }

    /// Returns the response from the state of one node, which may be old. This works without a majority, but needs a
    /// valid token. Returns `None` if no node responds.
    pub async fn read_stale<T: DeserializeOwned>(&self, request: Request<T>) -> Option<T> {
        serde_json::from_str(&self.read_stale_text(request.with_response()).await?).ok()
    }

    async fn read_stale_text(&self, request: Request<Raw>) -> Option<String> {
        let request = request.with_header("muster-consistency", "stale");
        for node in &self.nodes {
            if let Ok(response) = read(self.build(node, &request).bearer_auth(&self.token).send().await).await {
                return Some(response);
            }
        }
        None
    }

    /// Returns the HTTP request for one node, without credentials.
    fn build<T>(&self, node: &str, request: &Request<T>) -> RequestBuilder {
        let method = Method::from_bytes(request.method().as_bytes()).expect("operations have valid methods");
        let builder = self.http.request(method, format!("{node}{}", request.target()));
        let builder = request.headers().iter().fold(builder, |builder, (name, value)| builder.header(*name, value));
        if let Some(body) = request.body() { builder.body(body.to_vec()) } else { builder }
    }
}

fn parse<T: DeserializeOwned>(response: &str) -> anyhow::Result<T> {
    serde_json::from_str(response).context(UNEXPECTED_RESPONSE)
}
