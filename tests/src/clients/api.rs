//! A client of the API of one node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_simulator::drill::judge::Restart;
use muster_test_support::timings::DEADLINE;
use reqwest::{Certificate, Client, Method, RequestBuilder, Response};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::clients::response::{ApiResponse, RequestError};
use crate::cluster::node_layout::PASSWORD;

/// Timeout of a request. It is longer than the timeouts of the nodes.
const TIMEOUT: Duration = DEADLINE.saturating_add(Duration::from_secs(15));

/// Time in which a request is repeated. A node without a leader refuses a request only at its own deadline.
const REPEAT_FOR: Duration = DEADLINE.saturating_mul(2);

/// Pause before a request is repeated.
const REPEAT_AFTER: Duration = Duration::from_millis(250);

/// Page size of list requests.
const PAGE: usize = 500;

/// A client of one node. It is cheap to clone. All clients of a cluster share one token.
#[derive(Clone, Debug)]
pub struct Api {
    http: Client,
    base: String,
    user: Arc<str>,
    token: Arc<Mutex<Option<String>>>,
    is_stale: bool,
    keeps_token: bool,
    repeats: bool,
}

/// One delivery of a command, as in the response of `GET /v1/commands/{id}`.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Delivery {
    /// Id of the agent.
    pub agent: String,
    /// Stage of the delivery.
    pub stage: String,
    /// Reason for the final stage.
    pub reason: Option<String>,
    /// Command that this delivery is coalesced into.
    pub shares: Option<u64>,
    /// Number of attempts that the log permitted.
    pub attempts: u32,
    /// Timestamp of the newest attempt.
    pub sent_at: Option<String>,
    /// Timestamp of the last change of the stage.
    pub since: String,
    /// Log index of the last change.
    pub revision: u64,
    /// Message format of the newest attempt.
    pub form: Option<String>,
    /// Reason for the fallback to another message format.
    pub fell_back: Option<Value>,
}

impl Delivery {
    /// Returns whether the stage is final.
    pub fn is_final(&self) -> bool {
        !matches!(&*self.stage, "held" | "queued" | "sent" | "acknowledged")
    }

    /// Returns the delivery for the checks of `muster drill`. `issued` is the time of its command, since the Unix epoch.
    ///
    /// # Panics
    /// If its timestamp is invalid.
    pub fn to_restart(&self, command: u64, issued: Duration) -> Restart {
        let Self { shares, attempts, .. } = *self;
        let (stage, reason, fell_back) = (self.stage.as_str().into(), self.reason.clone(), self.fell_back.is_some());
        let ended = self.since.parse::<jiff::Timestamp>().expect("the timestamp is valid").as_duration().unsigned_abs();
        Restart { command, stage, reason, shares, attempts, fell_back, issued, ended }
    }
}

impl Api {
    /// Returns a client for each of these nodes. All nodes use this certificate.
    pub(crate) fn of(addresses: impl IntoIterator<Item = std::net::SocketAddr>, certificate: &str) -> Vec<Self> {
        let http = http_client(certificate, None);
        let token = Arc::default();
        let new = |address| Self {
            http: http.clone(),
            base: format!("https://{address}"),
            user: "wazuh".into(),
            token: Arc::clone(&token),
            is_stale: false,
            keeps_token: false,
            repeats: false,
        };
        addresses.into_iter().map(new).collect()
    }

    /// Returns the same client, which repeats a request for up to [`REPEAT_FOR`] while the
    /// [cluster is not ready](ApiResponse::is_cluster_not_ready). A request with an unknown outcome is never repeated.
    pub(crate) fn with_repeats(self) -> Self {
        Self { repeats: true, ..self }
    }

    /// Returns the same client without repeated requests, for tests that expect or count the status 503.
    #[must_use]
    pub fn without_repeats(&self) -> Self {
        Self { repeats: false, ..self.clone() }
    }

    /// Returns a client of the same node for another user. All users have the same password.
    #[must_use]
    pub fn of_user(&self, name: &str) -> Self {
        Self { user: name.into(), token: Arc::default(), ..self.clone() }
    }

    /// Returns a client of another node for the same user, with the same token.
    #[must_use]
    pub fn at(&self, other: &Self) -> Self {
        Self { base: other.base.clone(), ..self.clone() }
    }

    /// Returns the same client with stale reads.
    #[must_use]
    pub fn stale(&self) -> Self {
        Self { is_stale: true, ..self.clone() }
    }

    /// Returns the same client without a second login after the status 401.
    #[must_use]
    pub fn keeping_token(&self) -> Self {
        Self { keeps_token: true, ..self.clone() }
    }

    /// Returns a client of the same node that uses only this token.
    #[must_use]
    pub fn with_token(&self, token: &str) -> Self {
        Self { token: Arc::new(Mutex::new(Some(token.to_owned()))), ..self.keeping_token() }
    }

    /// Returns the same client with connections of its own, which come from this address.
    pub(crate) fn with_source(&self, address: IpAddr, certificate: &str) -> Self {
        Self { http: http_client(certificate, Some(address)), ..self.clone() }
    }

    /// Sends a request such as `PUT /agents/restart`, with an optional idempotency key. The first character of the body
    /// selects its media type.
    pub(crate) async fn send_line(
        &self,
        line: &str,
        body: &str,
        key: Option<&str>,
    ) -> Result<ApiResponse, RequestError> {
        let (method, path) = line.split_once(' ').expect("the line has a method and a path");
        let complete = |request: RequestBuilder| {
            let request = key.into_iter().fold(request, |request, key| request.header("idempotency-key", key));
            let media_type = match body.chars().next() {
                None => return request,
                Some('{') => "application/json",
                Some('<') => "application/xml",
                Some(_) => "application/octet-stream",
            };
            request.header("content-type", media_type).body(body.to_owned())
        };
        self.send_request(method.parse().expect("the method exists"), path, complete).await
    }

    /// Sends a `GET` request.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn get(&self, path: &str) -> Result<ApiResponse, RequestError> {
        self.send_request(Method::GET, path, |request| request).await
    }

    /// Sends a `PUT` request without a body.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn put(&self, path: &str) -> Result<ApiResponse, RequestError> {
        self.send_request(Method::PUT, path, |request| request).await
    }

    /// Sends a `PUT` request with a text of this media type.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn put_text(&self, path: &str, media_type: &str, text: &str) -> Result<ApiResponse, RequestError> {
        let text = text.to_owned();
        self.send_request(Method::PUT, path, |request| request.header("content-type", media_type).body(text.clone()))
            .await
    }

    /// Sends a `PUT` request with a JSON body.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn put_json(&self, path: &str, body: Value) -> Result<ApiResponse, RequestError> {
        self.send_request(Method::PUT, path, |request| request.json(&body)).await
    }

    /// Sends a `POST` request with a JSON body.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn post(&self, path: &str, body: Value) -> Result<ApiResponse, RequestError> {
        self.send_request(Method::POST, path, |request| request.json(&body)).await
    }

    /// Sends a `POST` request with a JSON body and an idempotency key.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn post_idempotent(&self, key: &str, path: &str, body: Value) -> Result<ApiResponse, RequestError> {
        self.send_request(Method::POST, path, |request| request.header("idempotency-key", key).json(&body)).await
    }

    /// Sends a `DELETE` request without a body.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn delete(&self, path: &str) -> Result<ApiResponse, RequestError> {
        self.send_request(Method::DELETE, path, |request| request).await
    }

    /// Sends a `GET` request without a token, and never repeats it.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn probe(&self, path: &str) -> Result<ApiResponse, RequestError> {
        send_once(self.http.get(format!("{}{path}", self.base))).await
    }

    /// Sends a `POST` request with a JSON body, and without a token.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn post_without_token(&self, path: &str, body: Value) -> Result<ApiResponse, RequestError> {
        self.send(self.http.post(format!("{}{path}", self.base)).json(&body)).await
    }

    /// Logs in with an authorization context. The token is in the field `data` of the response.
    ///
    /// # Errors
    /// If there is no response.
    pub async fn run_as(&self, context: Value) -> Result<ApiResponse, RequestError> {
        let login = self.http.post(format!("{}/security/user/authenticate/run_as", self.base));
        self.send(login.basic_auth(&self.user, Some(PASSWORD)).json(&context)).await
    }

    async fn send_request(
        &self,
        method: Method,
        path: &str,
        complete: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> Result<ApiResponse, RequestError> {
        let token = match self.token().await? {
            Ok(token) => token,
            Err(refused) => return Ok(refused),
        };
        let request = |token: &str| {
            let request = self.http.request(method.clone(), format!("{}{path}", self.base)).bearer_auth(token);
            complete(if self.is_stale { request.header("muster-consistency", "stale") } else { request })
        };
        let response = self.send(request(&token)).await?;
        if response.status != 401 || self.keeps_token {
            return Ok(response);
        }
        // The client logs in again, as other clients do. A token ends when it expires or when the signing key changes,
        // for example after the removal of a node.
        self.token.lock().await.take_if(|known| *known == token);
        match self.token().await? {
            Ok(token) => self.send(request(&token)).await,
            Err(refused) => Ok(refused),
        }
    }

    /// Returns a `GET` request for a streamed response.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn request(&self, path: &str) -> Result<RequestBuilder, RequestError> {
        let token = self.token().await?.map_err(|response| RequestError::Unknown(format!("{response:?}")))?;
        Ok(self.http.get(format!("{}{path}", self.base)).bearer_auth(token))
    }

    /// Returns the token, or the response of the failed login.
    async fn token(&self) -> Result<Result<String, ApiResponse>, RequestError> {
        let mut token = self.token.lock().await;
        if let Some(token) = &*token {
            return Ok(Ok(token.clone()));
        }
        let login = self.http.post(format!("{}/security/user/authenticate", self.base));
        let response = self.send(login.basic_auth(&self.user, Some(PASSWORD))).await?;
        match response.body["data"]["token"].as_str() {
            Some(granted) => Ok(Ok(token.insert(granted.to_owned()).clone())),
            None => Ok(Err(response)),
        }
    }

    async fn send(&self, request: RequestBuilder) -> Result<ApiResponse, RequestError> {
        let end = Instant::now() + REPEAT_FOR;
        loop {
            let response = send_once(request.try_clone().expect("the body is not a stream")).await?;
            if !response.is_cluster_not_ready() || !self.repeats || Instant::now() >= end {
                return Ok(response);
            }
            sleep(REPEAT_AFTER).await;
        }
    }

    /// Returns all items of a list. Requests one page after the other.
    ///
    /// # Panics
    /// If a request fails.
    pub async fn all(&self, path: &str) -> Vec<Value> {
        let mut items = Vec::new();
        let separator = if path.contains('?') { '&' } else { '?' };
        loop {
            let path = format!("{path}{separator}limit={PAGE}&offset={}", items.len());
            let mut body = self.get(&path).await.expect("the node responds").success();
            let total = body["data"]["total_affected_items"].as_u64().expect("the list has a total");
            let Value::Array(page) = body["data"]["affected_items"].take() else {
                panic!("the response contains no list: {body}")
            };
            let is_last = page.is_empty();
            items.extend(page);
            if is_last || items.len() as u64 >= total {
                return items;
            }
        }
    }

    /// Returns one field of all items of a list.
    ///
    /// # Panics
    /// If a request fails, or the field is not a string.
    pub async fn texts(&self, path: &str, field: &str) -> BTreeSet<String> {
        let text = |item: Value| item[field].as_str().unwrap_or_else(|| panic!("{field} in {item}")).to_owned();
        self.all(path).await.into_iter().map(text).collect()
    }

    /// Returns the number of unfinished commands.
    ///
    /// # Errors
    /// If the request fails.
    pub async fn commands_open(&self) -> Result<u64, String> {
        let response = self.get("/v1/commands?finished=false&limit=1").await.map_err(|error| format!("{error:?}"))?;
        response.body["total"].as_u64().ok_or_else(|| format!("{response:?}"))
    }

    /// Returns the ids of all stored commands, newest first.
    ///
    /// # Panics
    /// If a request fails.
    pub async fn commands(&self) -> Vec<u64> {
        let mut ids = Vec::new();
        loop {
            let path = format!("/v1/commands?limit={PAGE}&offset={}", ids.len());
            let body = self.get(&path).await.expect("the node responds").success();
            let page = body["commands"].as_array().expect("the commands are a list");
            if page.is_empty() {
                return ids;
            }
            ids.extend(page.iter().map(|command| command["id"].as_u64().expect("the id is a number")));
        }
    }

    /// Returns the deliveries of a command.
    ///
    /// # Panics
    /// If a request fails.
    pub async fn deliveries(&self, command: u64) -> Vec<Delivery> {
        let mut deliveries: Vec<Delivery> = Vec::new();
        loop {
            let path = format!("/v1/commands/{command}?limit={PAGE}&offset={}", deliveries.len());
            let mut body = self.get(&path).await.expect("the node responds").success();
            let page: Vec<Delivery> = serde_json::from_value(body["deliveries"].take()).expect("deliveries");
            let total = body["total"].as_u64().expect("the response has a total");
            let is_last = page.is_empty();
            deliveries.extend(page);
            if is_last || deliveries.len() as u64 >= total {
                return deliveries;
            }
        }
    }
}

fn http_client(certificate: &str, source: Option<IpAddr>) -> Client {
    let certificate = Certificate::from_pem(certificate.as_bytes()).expect("the certificate is valid");
    let http =
        Client::builder().tls_certs_only([certificate]).no_proxy().timeout(TIMEOUT).local_address(source).build();
    http.expect("the client configuration is valid")
}

pub(crate) fn no_response(error: reqwest::Error) -> RequestError {
    let text = format!("{error:?}");
    if error.is_connect() { RequestError::NotSent(text) } else { RequestError::Unknown(text) }
}

async fn send_once(request: RequestBuilder) -> Result<ApiResponse, RequestError> {
    let response = request.send().await.map_err(no_response)?;
    read(response).await.map_err(no_response)
}

async fn read(response: Response) -> Result<ApiResponse, reqwest::Error> {
    let status = response.status().as_u16();
    let header = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
    let number = |name: &str| header(name).and_then(|text| text.parse().ok());
    let (index, command) = (number("muster-index"), number("muster-command"));
    let media_type = header("content-type").unwrap_or_default().to_owned();
    let bytes = response.bytes().await?.to_vec();
    let received_at = std::time::Instant::now();
    Ok(ApiResponse {
        status,
        media_type,
        body: serde_json::from_slice(&bytes).unwrap_or_default(),
        bytes,
        index,
        command,
        received_at,
    })
}
