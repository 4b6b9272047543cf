//! HTTP client with little CPU usage: HTTP/1.1 over one TLS connection, one request at a time.
//!
//! Clients and nodes share the cores of one machine, so each CPU second of the client is missing for the nodes.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::bytes::{Buf, BytesMut};

/// TLS configuration and token for all connections to a cluster.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) tls: Arc<ClientConfig>,
    pub(crate) token: String,
}

/// One connection.
pub(crate) struct Wire {
    stream: TlsStream<TcpStream>,
    authorization: String,
    received: BytesMut,
}

/// A response.
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    /// Log index in the header `Muster-Index`.
    pub(crate) index: Option<u64>,
    /// Command id in the header `Muster-Command`.
    pub(crate) command: Option<u64>,
    pub(crate) body: BytesMut,
}

/// Returns the TLS configuration of a client that trusts this certificate in PEM.
///
/// # Errors
/// If the certificate is invalid.
pub(crate) fn trusting(certificate: &[u8]) -> anyhow::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(certificate)?)?;
    Ok(ClientConfig::builder_with_provider(muster_net::crypto_provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports them")
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// Opens a TLS connection.
///
/// # Errors
/// If TCP or TLS fails.
pub(crate) async fn connect(tls: &Arc<ClientConfig>, node: SocketAddr) -> anyhow::Result<TlsStream<TcpStream>> {
    let socket = TcpStream::connect(node).await?;
    socket.set_nodelay(true)?;
    Ok(TlsConnector::from(tls.clone()).connect(ServerName::from(node.ip()), socket).await?)
}

impl Caller {
    /// Connects to the API of a node.
    ///
    /// # Errors
    /// If TCP or TLS fails.
    pub(crate) async fn connect(&self, node: SocketAddr) -> anyhow::Result<Wire> {
        let stream = connect(&self.tls, node).await?;
        let authorization = format!("host: {node}\r\nauthorization: Bearer {}\r\n", self.token);
        Ok(Wire { stream, authorization, received: BytesMut::with_capacity(64 * 1024) })
    }
}

impl Wire {
    /// Sends a `GET` request for a path with its query.
    ///
    /// # Errors
    /// If the connection fails. An error status is not an error here.
    pub(crate) async fn get(&mut self, path: &str) -> anyhow::Result<ApiResponse> {
        self.round_trip(&format!("GET {path} HTTP/1.1\r\n{}\r\n", self.authorization)).await
    }

    /// Sends a `PUT` request without a body.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub(crate) async fn put(&mut self, path: &str) -> anyhow::Result<ApiResponse> {
        self.round_trip(&format!("PUT {path} HTTP/1.1\r\n{}content-length: 0\r\n\r\n", self.authorization)).await
    }

    /// Sends a `POST` request with a JSON body.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub(crate) async fn post(&mut self, path: &str, body: &Value) -> anyhow::Result<ApiResponse> {
        let (authorization, body) = (&self.authorization, body.to_string());
        let length = body.len();
        self.round_trip(&format!(
            "POST {path} HTTP/1.1\r\n{authorization}content-type: application/json\r\ncontent-length: {length}\r\n\r\n\
             {body}"
        ))
        .await
    }

    /// Logs in and returns the token.
    ///
    /// # Errors
    /// If the login fails.
    pub(crate) async fn log_in(&mut self, user: &str, password: &str) -> anyhow::Result<String> {
        let credentials = STANDARD.encode(format!("{user}:{password}"));
        let request = format!(
            "POST /security/user/authenticate?raw=true HTTP/1.1\r\nhost: bench\r\nauthorization: Basic {credentials}\r\n\
             content-length: 0\r\n\r\n"
        );
        let response = self.round_trip(&request).await?.success()?;
        Ok(String::from_utf8(response.body.to_vec())?)
    }

    async fn round_trip(&mut self, request: &str) -> anyhow::Result<ApiResponse> {
        self.stream.write_all(request.as_bytes()).await?;
        self.stream.flush().await?;
        let head_length = loop {
            if let Some(end) = self.received.windows(4).position(|bytes| bytes == b"\r\n\r\n") {
                break end;
            }
            self.receive().await?;
        };
        let head = self.received.split_to(head_length);
        self.received.advance(4);
        let head = std::str::from_utf8(&head).context("the response header is not UTF-8")?;
        let status = head.get(9..12).and_then(|status| status.parse().ok()).context("the response has no status")?;
        let (index, command) = (number(head, "muster-index"), number(head, "muster-command"));
        let body = match number(head, "content-length") {
            Some(length) => self.take(length as usize).await?,
            None => self.chunks().await?,
        };
        Ok(ApiResponse { status, index, command, body })
    }

    /// Reads a body with chunked transfer encoding.
    async fn chunks(&mut self) -> anyhow::Result<BytesMut> {
        let mut body = BytesMut::new();
        loop {
            let line = loop {
                if let Some(end) = self.received.windows(2).position(|bytes| bytes == b"\r\n") {
                    break self.received.split_to(end);
                }
                self.receive().await?;
            };
            let length = usize::from_str_radix(std::str::from_utf8(&line)?, 16).context("invalid chunk length")?;
            self.received.advance(2);
            let part = self.take(length + 2).await?;
            if length == 0 {
                return Ok(body);
            }
            body.extend_from_slice(&part[..length]);
        }
    }

    async fn take(&mut self, length: usize) -> anyhow::Result<BytesMut> {
        while self.received.len() < length {
            self.received.reserve(length - self.received.len());
            self.receive().await?;
        }
        Ok(self.received.split_to(length))
    }

    async fn receive(&mut self) -> anyhow::Result<()> {
        ensure!(self.stream.read_buf(&mut self.received).await? > 0, "the node closed the connection");
        Ok(())
    }
}

impl ApiResponse {
    /// Returns the response if its status is 2xx.
    ///
    /// # Errors
    /// If the status is another one.
    pub(crate) fn success(self) -> anyhow::Result<Self> {
        if !(200..300).contains(&self.status) {
            let start = String::from_utf8_lossy(&self.body[..self.body.len().min(500)]).into_owned();
            bail!("status {}: {start}", self.status);
        }
        Ok(self)
    }

    /// Returns the parsed body.
    ///
    /// # Errors
    /// If the body is not JSON.
    pub(crate) fn json(&self) -> anyhow::Result<Value> {
        serde_json::from_slice(&self.body).context("the response body is not JSON")
    }
}

/// Returns the number in a header. The server sends header names in lower case.
fn number(head: &str, name: &str) -> Option<u64> {
    let line = head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))?;
    line.trim().parse().ok()
}
