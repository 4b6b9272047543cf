//! API of a cluster with responses that a test defines.

use std::io;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::thread;

use muster_node::Pair;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::muster;

/// HTTPS server on a loopback address. It accepts every login, and runs until the test program ends.
pub(crate) struct MockApi {
    /// Contains the certificate.
    directory: TempDir,
    port: u16,
}

impl MockApi {
    /// Starts a server. `respond` returns the status and the body for a request line such as `GET /agents`.
    pub(crate) fn start(respond: impl Fn(&str) -> (u16, String) + Send + Sync + 'static) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let pair = Pair::self_signed(&["127.0.0.1".to_owned()]).expect("a certificate");
        pair.save(directory.path(), "api").expect("files");
        let chain = CertificateDer::from_pem_slice(pair.certificate.as_bytes()).expect("a certificate");
        let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).expect("a key");
        let config = ServerConfig::builder_with_provider(muster_net::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("supported versions")
            .with_no_client_auth()
            .with_single_cert(vec![chain], key)
            .expect("the key of the certificate");
        let (config, respond) = (Arc::new(config), Arc::new(respond));
        let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let connection = ServerConnection::new(Arc::clone(&config)).expect("a valid configuration");
                let respond = Arc::clone(&respond);
                thread::spawn(move || serve(StreamOwned::new(connection, stream), &*respond));
            }
        });
        Self { directory, port }
    }

    /// Runs a command of a user of this API.
    pub(crate) fn run(&self, line: &str) -> Output {
        let mut command = muster();
        command.args(line.split(' ')).args(["--api", &format!("https://127.0.0.1:{}", self.port), "--ca"]);
        command.arg(self.directory.path().join("api.pem")).env("MUSTER_PASSWORD", "password");
        command.stdin(Stdio::null()).output().expect("the program runs")
    }
}

/// Returns a response of the Wazuh API with these affected items and failed items.
pub(crate) fn items_response(affected: &Value, failed: &Value) -> String {
    let count = |items: &Value| items.as_array().map_or(0, Vec::len);
    let data = json!({
        "affected_items": affected, "total_affected_items": count(affected),
        "failed_items": failed, "total_failed_items": count(failed),
    });
    json!({ "data": data, "message": "", "error": 0 }).to_string()
}

/// Responds to the requests of one connection. They have no body.
fn serve(stream: StreamOwned<ServerConnection, TcpStream>, respond: &impl Fn(&str) -> (u16, String)) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut request = String::new();
        if stream.read_line(&mut request)? == 0 {
            return Ok(());
        }
        while stream.read_line(&mut String::new())? > "\r\n".len() {} // headers
        let request = request.trim_end().trim_end_matches(" HTTP/1.1");
        let is_login = request.starts_with("POST /security/user/authenticate");
        let (status, body) = if is_login { (200, "token".to_owned()) } else { respond(request) };
        let response = format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.get_mut().write_all(response.as_bytes())?;
        stream.get_mut().flush()?;
    }
}
