//! A receiver of webhooks on a loopback address.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use crate::receivers::certificate::TestCertificate;

/// A request that the receiver got.
#[derive(Clone, Debug)]
pub struct WebhookRequest {
    /// Headers with names in lower case.
    pub headers: BTreeMap<String, String>,
    /// Unparsed body.
    pub body: Vec<u8>,
    /// Status of the response.
    pub status: u16,
    /// Time of the arrival.
    pub at: Instant,
}

impl WebhookRequest {
    /// Returns a text of the JSON body.
    ///
    /// # Panics
    /// If the body has no such text.
    pub fn text(&self, key: &str) -> String {
        let body: Value = serde_json::from_slice(&self.body).expect("the body is JSON");
        body[key].as_str().unwrap_or_else(|| panic!("no text {key:?} in {body}")).to_owned()
    }
}

/// An HTTPS server that stores all requests. It ends when it is dropped.
#[derive(Debug)]
pub struct WebhookReceiver {
    address: SocketAddr,
    certificate: TestCertificate,
    shared: Arc<Shared>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Debug)]
struct Shared {
    requests: Mutex<Vec<WebhookRequest>>,
    status: AtomicU16,
    /// Value of `Retry-After` for the next response, which then has the status 429.
    retry_after: Mutex<Option<u64>>,
}

impl WebhookReceiver {
    /// Starts a receiver that accepts all requests.
    ///
    /// # Panics
    /// If it cannot listen.
    pub async fn start() -> Self {
        let certificate = TestCertificate::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("the socket is bound");
        let shared =
            Arc::new(Shared { requests: Mutex::default(), status: AtomicU16::new(200), retry_after: Mutex::default() });
        let (acceptor, served) = (certificate.acceptor(), Arc::clone(&shared));
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, shared) = (acceptor.clone(), Arc::clone(&served));
                tokio::spawn(async move { handle(stream, &acceptor, &shared).await.ok() });
            }
        });
        Self { address, certificate, shared, _task: AbortOnDropHandle::new(task) }
    }

    /// Returns the URL of the receiver.
    pub fn url(&self) -> String {
        format!("https://{}/muster", self.address)
    }

    /// Returns the path of the certificate in PEM.
    pub fn certificate(&self) -> PathBuf {
        self.certificate.path()
    }

    /// Writes the secret for signatures to a file, and returns its path.
    pub fn secret_file(&self, secret: &str) -> PathBuf {
        self.certificate.write("secret", secret)
    }

    /// Sets the status of all further responses.
    pub fn respond_with(&self, status: u16) {
        self.shared.status.store(status, Ordering::SeqCst);
    }

    /// Refuses the next request with 429, and asks the client to wait for this number of seconds.
    pub fn limit_next_request(&self, seconds: u64) {
        *self.shared.retry_after.lock().unwrap_or_else(PoisonError::into_inner) = Some(seconds);
    }

    /// Returns all requests, in the order of their arrival.
    pub fn requests(&self) -> Vec<WebhookRequest> {
        self.shared.requests.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Reads one request and closes the connection after the response.
async fn handle(stream: TcpStream, acceptor: &TlsAcceptor, shared: &Shared) -> io::Result<()> {
    let mut stream = BufReader::new(acceptor.accept(stream).await?);
    let mut headers = BTreeMap::new();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(()); // a connection without a request
        }
        match line.trim_end().split_once(": ") {
            Some((name, value)) => _ = headers.insert(name.to_lowercase(), value.to_owned()),
            None if line.trim_end().is_empty() => break,
            None => {} // the request line
        }
    }
    let length = headers.get("content-length").and_then(|length| length.parse().ok()).unwrap_or_default();
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    let retry_after = shared.retry_after.lock().unwrap_or_else(PoisonError::into_inner).take();
    let (status, retry_after) = match retry_after {
        Some(seconds) => (429, format!("retry-after: {seconds}\r\n")),
        None => (shared.status.load(Ordering::SeqCst), String::new()),
    };
    let request = WebhookRequest { headers, body, status, at: Instant::now() };
    shared.requests.lock().unwrap_or_else(PoisonError::into_inner).push(request);
    let response = format!("HTTP/1.1 {status} Test\r\n{retry_after}content-length: 0\r\nconnection: close\r\n\r\n");
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}
