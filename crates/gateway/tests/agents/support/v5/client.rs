//! Requests as agents send them: each on a new connection, with a compressed body.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use muster_gateway::v5::TlsIdentity;
use muster_wazuh::v5::compress;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};

use crate::support::TIMEOUT;

/// Certificate of the listeners, and the authority that agents trust.
pub(crate) struct Tls {
    pub(crate) identity: TlsIdentity,
    pub(crate) authority: String,
}

impl Tls {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority for agents");
        let authority = params.self_signed(&key).unwrap().pem();
        let issuer = Issuer::new(params, key);
        let key = KeyPair::generate().unwrap();
        let certificate =
            CertificateParams::new(vec!["localhost".to_owned()]).unwrap().signed_by(&key, &issuer).unwrap();
        let identity = TlsIdentity {
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
            authority_pem: Some(authority.clone()),
        };
        Self { identity, authority }
    }

    /// Opens a TLS connection with one of these protocol versions. It checks the certificate like an agent with a trust
    /// anchor.
    ///
    /// # Errors
    ///
    /// If the handshake fails.
    pub(crate) async fn connect_with(
        &self,
        address: SocketAddr,
        versions: &[&'static SupportedProtocolVersion],
    ) -> io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.as_bytes()).unwrap()).unwrap();
        let config = ClientConfig::builder_with_provider(muster_net::crypto_provider())
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        let stream = TcpStream::connect(address).await.unwrap();
        TlsConnector::from(Arc::new(config)).connect(ServerName::try_from("localhost").unwrap(), stream).await
    }

    pub(crate) async fn connect(&self, address: SocketAddr) -> TlsStream<TcpStream> {
        self.connect_with(address, &[&TLS13]).await.unwrap()
    }

    /// Sends a request and returns the response.
    pub(crate) async fn send(&self, address: SocketAddr, request: &Request) -> Reply {
        let mut stream = self.connect(address).await;
        stream.write_all(&request.encode()).await.unwrap();
        stream.flush().await.unwrap(); // if the socket was full, TLS still holds the end of the request
        Reply::read(&mut stream).await
    }
}

/// A request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    method: &'static str,
    path: String,
    headers: Vec<(&'static str, String)>,
    body: Vec<u8>,
}

impl Request {
    pub(crate) fn get(path: &str) -> Self {
        Self { method: "GET", path: path.to_owned(), headers: Vec::new(), body: Vec::new() }
    }

    /// Returns a request with a compressed body and the headers that agents send.
    pub(crate) fn post(path: &str, token: &str, body: &[u8]) -> Self {
        let headers = vec![
            ("protocol-version", "1".to_owned()),
            ("authorization", format!("Bearer {token}")),
            ("content-encoding", "zstd".to_owned()),
        ];
        Self { method: "POST", path: path.to_owned(), headers, body: compress(body) }
    }

    /// Replaces a header. An empty value removes it.
    pub(crate) fn with(mut self, name: &'static str, value: &str) -> Self {
        self.headers.retain(|(known, _)| *known != name);
        if !value.is_empty() {
            self.headers.push((name, value.to_owned()));
        }
        self
    }

    /// Replaces the body, without compression.
    pub(crate) fn with_plain_body(self, body: Vec<u8>) -> Self {
        Self { body, ..self }.with("content-encoding", "")
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        [self.head("connection: close", self.body.len()).as_bytes(), &self.body[..]].concat()
    }

    /// Returns the head, with one more header and this length of the body.
    pub(crate) fn head(&self, header: &str, length: usize) -> String {
        let mut text = format!("{} {} HTTP/1.1\r\nhost: localhost\r\n{header}\r\n", self.method, self.path);
        for (name, value) in &self.headers {
            text.push_str(&format!("{name}: {value}\r\n"));
        }
        text + &format!("content-length: {length}\r\n\r\n")
    }
}

/// A response.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    head: String,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    /// Reads until the server closes the connection.
    pub(crate) async fn read(stream: &mut TlsStream<TcpStream>) -> Self {
        let mut bytes = Vec::new();
        timeout(TIMEOUT, stream.read_to_end(&mut bytes)).await.expect("a response before the timeout").unwrap();
        let end = bytes.windows(4).position(|part| part == b"\r\n\r\n").expect("a response with a head");
        let body = bytes.split_off(end + 4);
        let head = String::from_utf8(bytes).unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Self { status, head, body }
    }

    /// Returns the value of a header. `name` is in lower case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}
