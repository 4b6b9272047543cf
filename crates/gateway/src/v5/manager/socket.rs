//! HTTP requests to a Unix socket of the manager, each on a connection of its own.

use std::future::pending;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use hyper::body::Bytes;
use hyper::client::conn::http1::Builder;
use hyper::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use hyper::http::request;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use muster_control::AgentId;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::v5::pieces::Pieces;
use crate::v5::request_body;

/// Largest body of an ordinary response, in bytes. Agents read less than 64 KiB.
pub(super) const MAX_RESPONSE: usize = 32 << 10;

/// Reason why a request to the manager had no use. The texts are stable, because they become problems of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    #[error("cannot connect ({0})")]
    Connect(io::ErrorKind),
    #[error("no response in time")]
    Timeout,
    #[error("no valid response")]
    Invalid,
    #[error("status {}", .0.as_u16())]
    Status(StatusCode),
}

/// One socket of the manager.
pub(super) struct Socket {
    pub(super) path: PathBuf,
    /// Largest body of a response, in bytes.
    pub(super) max_response: usize,
}

impl Socket {
    /// Sends a request without a body.
    pub(super) async fn get(&self, path: &str, within: Duration) -> Result<Response<Vec<u8>>, Failure> {
        self.send(Request::get(path), Bytes::new(), within).await
    }

    /// Sends a JSON document of the node.
    pub(super) async fn post(&self, path: &str, body: &Value, within: Duration) -> Result<Response<Vec<u8>>, Failure> {
        self.send(Request::post(path).header(CONTENT_TYPE, "application/json"), body.to_string().into(), within).await
    }

    /// Sends the body of an authenticated agent. No header of the agent is copied.
    pub(super) async fn pass(
        &self,
        path: &str,
        content_type: &str,
        agent: AgentId,
        body: Bytes,
        within: Duration,
    ) -> Result<Response<Vec<u8>>, Failure> {
        let head = Request::post(path).header(CONTENT_TYPE, content_type).header("x-wazuh-agent-id", agent.to_string());
        self.send(head, body, within).await
    }

    async fn send(&self, head: request::Builder, body: Bytes, within: Duration) -> Result<Response<Vec<u8>>, Failure> {
        let head = head.header(HOST, "localhost").header(CONTENT_LENGTH, body.len()).header(CONNECTION, "close");
        let request = head.body(Pieces::from_iter([body])).expect("all parts of the request are valid");
        timeout(within, self.exchange(request)).await.unwrap_or(Err(Failure::Timeout))
    }

    /// Runs the connection in this future, so that a timeout closes it and frees the body.
    async fn exchange(&self, request: Request<Pieces>) -> Result<Response<Vec<u8>>, Failure> {
        let stream = UnixStream::connect(&self.path).await.map_err(|error| Failure::Connect(error.kind()))?;
        let handshake = Builder::new().title_case_headers(true).handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = handshake.map_err(|_| Failure::Invalid)?;
        let connection = async {
            _ = connection.await; // `sender` gets its errors
            pending::<!>().await
        };
        let response = async {
            let (head, body) = sender.send_request(request).await.map_err(|_| Failure::Invalid)?.into_parts();
            let body = request_body::read(body, self.max_response).await.map_err(|_| Failure::Invalid)?;
            Ok(Response::from_parts(head, body))
        };
        tokio::select! {
            response = response => response,
            never = connection => match never {},
        }
    }
}

/// Returns the body of a response with status 200.
pub(super) fn accepted(response: Response<Vec<u8>>) -> Result<Vec<u8>, Failure> {
    match response.status() {
        StatusCode::OK => Ok(response.into_body()),
        status => Err(Failure::Status(status)),
    }
}
