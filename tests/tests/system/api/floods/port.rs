//! An HTTPS client that can leave requests unfinished and responses unread.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// An HTTP/1.1 request.
#[derive(Clone)]
pub(super) struct Request {
    head: String,
    body: Vec<u8>,
}

impl Request {
    pub(super) fn new(method: &str, path: &str) -> Self {
        Self { head: format!("{method} {path} HTTP/1.1\r\nhost: 127.0.0.1\r\n"), body: Vec::new() }
    }

    pub(super) fn with(mut self, name: &str, value: &str) -> Self {
        self.head.push_str(&format!("{name}: {value}\r\n"));
        self
    }

    pub(super) fn with_body(self, media_type: &str, body: impl Into<Vec<u8>>) -> Self {
        Self { body: body.into(), ..self.with("content-type", media_type) }
    }

    /// Returns the first line.
    pub(super) fn line(&self) -> &str {
        self.head.lines().next().unwrap_or_default()
    }
}

/// An HTTPS port of the node.
#[derive(Clone)]
pub(super) struct Port {
    address: SocketAddr,
    tls: TlsConnector,
}

impl Port {
    pub(super) fn new(address: SocketAddr, certificate: &Path) -> Self {
        let mut roots = RootCertStore::empty();
        let certificate = CertificateDer::from_pem_file(certificate).expect("the file has a certificate");
        roots.add(certificate).expect("the certificate is valid");
        let config = ClientConfig::builder_with_provider(muster_net::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("the provider supports them")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self { address, tls: Arc::new(config).into() }
    }

    pub(super) async fn connect(&self) -> anyhow::Result<Connection> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(Connection(BufReader::new(self.tls.connect(self.address.ip().into(), stream).await?)))
    }

    /// Sends a request on a new connection. Returns the status and the open connection.
    pub(super) async fn send(&self, request: &Request) -> anyhow::Result<(u16, Connection)> {
        let mut connection = self.connect().await?;
        let (status, _) = connection.exchange(request).await?;
        Ok((status, connection))
    }

    /// Sends a request on a new connection, but not the last `missing` bytes of the body that it announces.
    pub(super) async fn begin(&self, request: &Request, missing: usize) -> anyhow::Result<(&'static str, Connection)> {
        let mut connection = self.connect().await?;
        let sent = connection.write(request, missing).await;
        Ok((if sent.is_ok() { "sent" } else { "refused" }, connection))
    }
}

/// An open connection.
pub(super) struct Connection(BufReader<TlsStream<TcpStream>>);

impl Connection {
    pub(super) async fn write_all(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.0.write_all(bytes).await?;
        self.0.flush().await
    }

    async fn write(&mut self, request: &Request, missing: usize) -> std::io::Result<()> {
        let head = format!("{}content-length: {}\r\n\r\n", request.head, request.body.len() + missing);
        self.write_all(head.as_bytes()).await?;
        self.write_all(&request.body).await
    }

    /// Sends a request, and returns the status and the body. A body without a length stays unread.
    pub(super) async fn exchange(&mut self, request: &Request) -> anyhow::Result<(u16, Vec<u8>)> {
        self.write(request, 0).await.ok(); // the node may respond before it has read the body
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            anyhow::ensure!(self.0.read_line(&mut head).await? > 0, "the node closed the connection");
        }
        let status = head.split(' ').nth(1).context("no status")?.parse()?;
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        self.0.read_exact(&mut body).await?;
        Ok((status, body))
    }
}
