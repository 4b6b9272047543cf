//! Passes on inventory, FIM and SCA state, and the reports of agents.
//!
//! An agent forgets its state after status 200. Therefore the node stores nothing: it waits for the manager, and
//! returns its response. The agent repeats what has failed.

use std::sync::Arc;
use std::time::Duration;

use hyper::body::{Bytes, Incoming};
use hyper::header::{HeaderValue, RETRY_AFTER};
use hyper::{HeaderMap, Response, StatusCode};
use muster_control::AgentId;
use muster_spool::{AgentShare, AgentShares};
use muster_wazuh::v5::{Encoding, RequestError, Route};
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use super::faults::{Faults, Purpose};
use super::socket::{Failure, MAX_RESPONSE, Socket, accepted};
use crate::v5::config::ManagerConfig;
use crate::v5::pieces::Pieces;
use crate::v5::request_body::{encoding, exceeded, read_counted};
use crate::v5::response;

/// Largest body before decompression, in bytes.
const MAX_RECEIVED: usize = 10 << 20;

/// Decompressed size up to which a body is ordinary, in bytes. Most sessions have 1 MiB.
const ORDINARY: usize = 8 << 20;

/// Ordinary bodies that are decompressed at the same time. Of larger ones, it is one.
const DECODERS: usize = 4;

/// Requests of one agent that wait for the manager. An agent has five modules with state, and two reports.
const AGENT_REQUESTS: usize = 8;

/// Timeout for a report, and for the probe. Agents wait 10 s.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Seconds after which an agent may repeat a session on which the manager still works.
const RETRY_AFTER_TIMEOUT: &str = "20";

/// The socket for state and reports.
pub(crate) struct State {
    socket: Socket,
    within: Duration,
    /// Bytes of bodies, as received and decompressed, until the manager has responded.
    space: AgentShares,
    requests: AgentShares,
    /// The size of a body is known only after its decompression, so these limit the memory until then.
    decoders: Arc<Semaphore>,
    large_decoder: Arc<Semaphore>,
    faults: Arc<Faults>,
}

/// A decompressed body, with the share that counts it.
struct Body {
    content: Bytes,
    _space: AgentShare,
}

impl State {
    /// Creates an instance that records its results in `faults`.
    pub(super) fn new(config: &ManagerConfig, faults: Arc<Faults>) -> Self {
        Self {
            socket: Socket { path: config.sockets.join("inventory-sync-http.sock"), max_response: MAX_RESPONSE },
            within: config.state_within,
            space: AgentShares::new(MAX_RECEIVED + Route::State.body_limit(), config.state_bytes),
            requests: AgentShares::new(AGENT_REQUESTS, config.max_requests),
            decoders: Arc::new(Semaphore::new(DECODERS)),
            large_decoder: Arc::new(Semaphore::new(1)),
            faults,
        }
    }

    /// Checks whether the manager runs, also while no agent sends anything.
    pub(super) async fn probe(&self) {
        let result = self.socket.get("/", REPORT_TIMEOUT).await.and_then(accepted);
        self.faults.record(Purpose::Probe, None, result.err());
    }

    /// Passes on a session, and returns the response of the manager.
    ///
    /// # Errors
    /// [`RequestError::Unavailable`] if the manager gives no response that agents know, or the node is at a limit.
    pub(crate) async fn session(
        &self,
        agent: AgentId,
        headers: &HeaderMap,
        body: Incoming,
    ) -> Result<Response<Pieces>, RequestError> {
        let (body, _request) = self.receive(Route::State, agent, headers, body).await?;
        if body.content.is_empty() {
            return Err(RequestError::InvalidMessage("invalid_body"));
        }
        let result = self.socket.pass("/stateful", "application/octet-stream", agent, body.content, self.within).await;
        // With 409, the manager works: it requests other data.
        self.record(Purpose::State, agent, &result, |status| matches!(status, StatusCode::OK | StatusCode::CONFLICT));
        match result {
            Ok(reply) if matches!(reply.status().as_u16(), 200 | 400 | 403 | 409 | 413 | 500 | 503) => {
                let (mut head, body) = reply.into_parts();
                let mut response = response::bytes(head.status, "application/json", body.into());
                let delay = head.headers.remove(RETRY_AFTER).filter(is_delay);
                if let Some(delay) = delay.filter(|_| head.status == StatusCode::SERVICE_UNAVAILABLE) {
                    response.headers_mut().insert(RETRY_AFTER, delay);
                }
                Ok(response)
            }
            Err(Failure::Timeout) => {
                let mut response = response::refusal(&RequestError::Unavailable);
                response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static(RETRY_AFTER_TIMEOUT));
                Ok(response)
            }
            _ => Err(RequestError::Unavailable),
        }
    }

    /// Passes on the configuration or the statistics of an agent.
    ///
    /// # Errors
    /// If the manager does not accept the report.
    pub(crate) async fn report(
        &self,
        route: Route,
        agent: AgentId,
        headers: &HeaderMap,
        body: Incoming,
    ) -> Result<Response<Pieces>, RequestError> {
        let (path, purpose) =
            if route == Route::ConfigReport { ("/config", Purpose::Config) } else { ("/stats", Purpose::Statistics) };
        let (body, _request) = self.receive(route, agent, headers, body).await?;
        let result = self.socket.pass(path, "application/json", agent, body.content, REPORT_TIMEOUT).await;
        self.record(purpose, agent, &result, |status| status.is_success());
        match result.map(|reply| reply.status()) {
            Ok(status) if status.is_success() => Ok(response::json(StatusCode::OK, &json!({}))),
            Ok(StatusCode::BAD_REQUEST) => Err(RequestError::InvalidMessage("invalid_body")),
            Ok(StatusCode::PAYLOAD_TOO_LARGE) => Err(RequestError::TooLarge),
            _ => Err(RequestError::Unavailable),
        }
    }

    /// Reads and decompresses a body. Returns it with the slot of its request. A slow sender has no slot yet.
    async fn receive(
        &self,
        route: Route,
        agent: AgentId,
        headers: &HeaderMap,
        body: Incoming,
    ) -> Result<(Body, AgentShare), RequestError> {
        let space = self.space.take(agent, 0).map_err(exceeded)?;
        let (received, space) = read_counted(body, MAX_RECEIVED, space).await?;
        let request = self.requests.take(agent, 1).map_err(exceeded)?;
        let received = Bytes::from(received);
        if encoding(headers)? == Encoding::Identity {
            return Ok((Body { content: received, _space: space }, request));
        }
        let content = match decompress(&self.decoders, &received, ORDINARY).await {
            Err(RequestError::TooLarge) => decompress(&self.large_decoder, &received, route.body_limit()).await,
            other => other,
        }?;
        drop(space);
        let space = self.space.take(agent, content.len()).map_err(exceeded)?;
        Ok((Body { content: content.into(), _space: space }, request))
    }

    fn record(
        &self,
        purpose: Purpose,
        agent: AgentId,
        result: &Result<Response<Vec<u8>>, Failure>,
        is_good: impl Fn(StatusCode) -> bool,
    ) {
        let (purpose, failure) = match result {
            Ok(reply) => (purpose, (!is_good(reply.status())).then(|| Failure::Status(reply.status()))),
            // The probe ends this fault as soon as the manager runs. The next report may be an hour away.
            Err(failure @ Failure::Connect(_)) => (Purpose::Probe, Some(*failure)),
            Err(failure) => (purpose, Some(*failure)),
        };
        self.faults.record(purpose, Some(agent), failure);
    }
}

/// Decompresses a body on another thread. The thread keeps its decoder also if the agent gives up.
async fn decompress(decoders: &Arc<Semaphore>, body: &Bytes, limit: usize) -> Result<Vec<u8>, RequestError> {
    let decoder = Arc::clone(decoders).acquire_owned().await.map_err(|_| RequestError::Unavailable)?;
    let body = body.to_vec();
    let decoded = spawn_blocking(move || (Encoding::Zstd.decode(body, limit), decoder)).await;
    decoded.map_err(|_| RequestError::Unavailable)?.0
}

/// Returns whether a value of `Retry-After` is a number of seconds that agents can read.
fn is_delay(value: &HeaderValue) -> bool {
    (1..=6).contains(&value.len()) && value.as_bytes().iter().all(u8::is_ascii_digit)
}
