//! Requests of the drill. [`Api::send`] sends a request once to one node, so that no retry hides an error.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use muster_api::client::{UNEXPECTED_RESPONSE, error_detail};
use muster_api::cluster::{GetMembers, Members};
use muster_api::probes::GetMetrics;
use muster_api::security::RenewToken;
use muster_api::wazuh::about::GetApiInfo;
use muster_api::wazuh::login::LogIn;
use muster_api::{ApiTimestamp, Request};
use muster_cli::DirectLogin;
use muster_cli::input::Secret;
use reqwest::{Method, RequestBuilder};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::sleep;

use super::judge::Responses;

/// Timeout for a connection. A host without power sends no refusal.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout for a request. Both muster and Wazuh give up after 10 s by default, and the drill needs their response.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(12);

/// Time for which [`Api::ask`] repeats a request. A rate limit blocks a client for up to a minute.
const RETRY_TIMEOUT: Duration = Duration::from_secs(70);

/// Client for all nodes.
pub(super) struct Api {
    http: reqwest::Client,
    user: String,
    password: RefCell<Option<Secret>>,
    token: RefCell<String>,
    urls: RefCell<Vec<String>>,
    /// URL of the node that is failing on purpose.
    avoided: RefCell<Option<String>>,
    turn: Cell<usize>,
    responses: RefCell<Responses>,
}

/// A successful response.
pub(super) struct Reply {
    pub(super) body: Value,
    /// Id of the command that muster has issued.
    pub(super) command: Option<u64>,
}

/// A request without a successful response.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(super) struct RequestError {
    /// `None` without a response.
    pub(super) status: Option<u16>,
    text: String,
}

impl RequestError {
    /// Returns whether the request certainly had no effect.
    pub(super) fn is_refusal(&self) -> bool {
        self.status.is_some_and(|status| status < 500)
    }
}

impl Reply {
    pub(super) fn items(&self) -> &[Value] {
        self.body["data"]["affected_items"].as_array().map_or(&[], Vec::as_slice)
    }

    pub(super) fn parse<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        T::deserialize(&self.body).context(UNEXPECTED_RESPONSE)
    }
}

impl Api {
    pub(super) fn new(DirectLogin { nodes, tls, user, password, token }: DirectLogin) -> anyhow::Result<Self> {
        let builder = reqwest::Client::builder().tls_backend_preconfigured(tls).https_only(true).no_proxy();
        Ok(Self {
            http: builder.connect_timeout(CONNECT_TIMEOUT).timeout(REQUEST_TIMEOUT).build()?,
            user,
            password: password.into(),
            token: token.into(),
            urls: nodes.into(),
            avoided: RefCell::default(),
            turn: Cell::default(),
            responses: RefCell::default(),
        })
    }

    /// Returns the URLs of the nodes that should work. If only the failing node has an API, returns its URL.
    pub(super) fn urls(&self) -> Vec<String> {
        let mut urls = self.urls.borrow().clone();
        if urls.len() > 1 {
            urls.retain(|url| Some(url) != self.avoided.borrow().as_ref());
        }
        urls
    }

    /// Returns the URL with this number, counted in a circle.
    pub(super) fn url(&self, turn: usize) -> String {
        let mut urls = self.urls();
        urls.swap_remove(turn % urls.len())
    }

    pub(super) fn set_urls(&self, urls: Vec<String>) {
        self.urls.replace(urls);
    }

    pub(super) fn avoid(&self, url: Option<String>) {
        self.avoided.replace(url);
    }

    pub(super) fn has_password(&self) -> bool {
        self.password.borrow().is_some()
    }

    pub(super) fn responses(&self) -> Responses {
        self.responses.borrow().clone()
    }

    /// Sends a request once.
    pub(super) async fn send<T>(&self, url: &str, request: &Request<T>) -> Result<Reply, RequestError> {
        let builder = self.build(url, request).bearer_auth(self.token.borrow().clone());
        self.receive(builder, url, request).await
    }

    /// Sends a request once, to the next node.
    pub(super) async fn send_to_any<T>(&self, request: &Request<T>) -> Result<Reply, RequestError> {
        self.send(&self.next_url(), request).await
    }

    /// Sends an idempotent request to one node after the other, until one accepts or refuses it.
    pub(super) async fn ask<T>(&self, request: &Request<T>) -> anyhow::Result<Reply> {
        self.repeat(request, || self.next_url()).await
    }

    /// Works like [`Api::ask`], with one node.
    pub(super) async fn ask_node<T>(&self, url: &str, request: &Request<T>) -> anyhow::Result<Reply> {
        self.repeat(request, || url.to_owned()).await
    }

    fn next_url(&self) -> String {
        self.url(self.turn.replace(self.turn.get() + 1))
    }

    async fn repeat<T>(&self, request: &Request<T>, url: impl Fn() -> String) -> anyhow::Result<Reply> {
        let began = Instant::now();
        loop {
            let error = match self.send(&url(), request).await {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            let is_expired = error.status == Some(401) && self.has_password();
            if (error.is_refusal() && !is_expired && error.status != Some(429)) || began.elapsed() > RETRY_TIMEOUT {
                bail!("{} {}: {error}", request.method(), path(request));
            }
            if is_expired {
                self.renew_token().await;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Logs in once, and keeps the new token. After a wrong password it never tries again, which would block the user.
    pub(super) async fn log_in(&self, url: &str) -> Result<(), RequestError> {
        let Some(password) = self.password.borrow().clone() else {
            return Err(RequestError { status: None, text: "there is no password".to_owned() });
        };
        let request = LogIn::request();
        let builder = self.build(url, &request).basic_auth(&self.user, Some(password.reveal()));
        let reply = self.receive(builder, url, &request).await;
        if reply.as_ref().is_err_and(|error| error.status == Some(401)) {
            self.password.take();
        }
        reply.map(|reply| self.keep_token(&reply.body["data"]["token"]))
    }

    /// Tries to get a new token. An API key needs none.
    pub(super) async fn renew_token(&self) {
        if self.has_password() {
            _ = self.log_in(&self.url(self.turn.get())).await;
        } else if let Ok(reply) = self.send_to_any(&RenewToken::request()).await {
            self.keep_token(&reply.body["token"]);
        }
    }

    /// Returns the members of a muster cluster.
    pub(super) async fn members(&self) -> anyhow::Result<Members> {
        self.ask(&GetMembers::request()).await?.parse()
    }

    /// Returns the metrics of a muster node. The request is no part of the workload, so it is not counted.
    pub(super) async fn metrics(&self, url: &str) -> Result<String, String> {
        let read = async { self.build(url, &GetMetrics::request()).send().await?.error_for_status()?.text().await };
        read.await.map_err(root_cause)
    }

    /// Returns the time of the cluster, since the Unix epoch.
    pub(super) async fn cluster_time(&self) -> anyhow::Result<Duration> {
        time(&self.ask(&GetApiInfo::request()).await?.body["data"]["timestamp"]).context(UNEXPECTED_RESPONSE)
    }

    fn keep_token(&self, token: &Value) {
        if let Some(token) = token.as_str() {
            self.token.replace(token.to_owned());
        }
    }

    fn build<T>(&self, url: &str, request: &Request<T>) -> RequestBuilder {
        let method = Method::from_bytes(request.method().as_bytes()).expect("operations have valid methods");
        let builder = self.http.request(method, format!("{url}{}", request.target()));
        let builder = request.headers().iter().fold(builder, |builder, (name, value)| builder.header(*name, value));
        if let Some(body) = request.body() { builder.body(body.to_vec()) } else { builder }
    }

    async fn receive<T>(&self, sent: RequestBuilder, url: &str, request: &Request<T>) -> Result<Reply, RequestError> {
        let received = async {
            let response = sent.send().await?;
            let command = response.headers().get("muster-command").and_then(|id| id.to_str().ok()?.parse().ok());
            reqwest::Result::Ok((response.status(), command, response.text().await?))
        };
        let received = received.await;
        let mut responses = self.responses.borrow_mut();
        let (status, command, text) = received.map_err(|error| {
            responses.unanswered += 1;
            RequestError { status: None, text: format!("no response from {url}: {}", root_cause(error)) }
        })?;
        *responses.statuses.entry(status.as_u16()).or_default() += 1;
        if status.is_success() {
            return Ok(Reply { body: serde_json::from_str(&text).unwrap_or_default(), command });
        }
        let detail = error_detail(&text).unwrap_or_else(|| "no reason given".to_owned());
        if status.as_u16() == 500 {
            responses.server_errors.push(format!("{} {url}{}: {detail}", request.method(), path(request)));
        }
        Err(RequestError { status: Some(status.as_u16()), text: format!("{url} responded with {status}: {detail}") })
    }
}

fn root_cause(error: reqwest::Error) -> String {
    anyhow::Error::new(error.without_url()).root_cause().to_string()
}

fn path<T>(request: &Request<T>) -> &str {
    request.target().split('?').next().unwrap_or_default()
}

/// Returns the text in a field of a response, or an empty text.
pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns the timestamp in a field of a response, since the Unix epoch.
pub(super) fn time(value: &Value) -> Option<Duration> {
    ApiTimestamp::deserialize(value).ok().map(since_epoch)
}

pub(super) fn since_epoch(timestamp: ApiTimestamp) -> Duration {
    Duration::from_millis(timestamp.timestamp().as_millis())
}
