//! TLS of the enrollment port, for both sides.

use std::io;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use muster_net::AgentVerifier;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{
    ALL_VERSIONS, ClientConfig, ClientConnection, RootCertStore, ServerConfig, SignatureScheme,
    SupportedProtocolVersion,
};

use crate::support::TIMEOUT;

/// Certificate and client authentication of a server.
pub(crate) struct Tls {
    server: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
}

/// A certificate and its key, in PEM.
pub(crate) struct Credentials {
    certificate: String,
    key: String,
}

/// The authority that signs agent certificates.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) certificate: String,
}

impl Tls {
    /// Returns a server that requests no client certificate.
    pub(crate) fn open() -> Self {
        Self::with(None)
    }

    /// Returns a server that requires a client certificate.
    pub(crate) fn demanding(authority_pem: &str) -> Self {
        Self::with(Some(AgentVerifier::new(authority_pem).unwrap()))
    }

    fn with(verifier: Option<AgentVerifier>) -> Self {
        let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let certificate = identity.cert.der().clone();
        let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
        let builder = ServerConfig::builder_with_provider(muster_net::crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap();
        let builder = match verifier {
            Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
            None => builder.with_no_client_auth(),
        };
        let server = builder.with_single_cert(vec![certificate.clone()], key).unwrap();
        Self { server: Arc::new(server), certificate }
    }

    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.server.clone()
    }

    /// Returns the TLS configuration of an agent with default settings: without SNI and without a certificate.
    pub(crate) fn client(&self) -> Arc<ClientConfig> {
        self.client_as(ALL_VERSIONS, None)
    }

    /// Returns the TLS configuration of an agent with these protocol versions and this certificate.
    pub(crate) fn client_as(
        &self,
        versions: &[&'static SupportedProtocolVersion],
        credentials: Option<&Credentials>,
    ) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).unwrap();
        let builder = ClientConfig::builder_with_provider(muster_net::crypto_provider())
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(roots);
        let mut client = match credentials {
            Some(credentials) => {
                builder.with_client_cert_resolver(Arc::new(ClientCertificate(credentials.certified())))
            }
            None => builder.with_no_client_auth(),
        };
        client.enable_sni = false;
        Arc::new(client)
    }
}

impl Authority {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority of agents");
        let certificate = params.self_signed(&key).unwrap().pem();
        Self { issuer: Issuer::new(params, key), certificate }
    }

    /// Issues a certificate with this common name and these alternative names.
    pub(crate) fn issue(&self, common_name: &str, names: &[&str]) -> Credentials {
        let key = KeyPair::generate().unwrap();
        let names: Vec<_> = names.iter().map(|name| String::from(*name)).collect();
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, common_name);
        Credentials { certificate: params.signed_by(&key, &self.issuer).unwrap().pem(), key: key.serialize_pem() }
    }
}

/// Always presents the same certificate.
#[derive(Debug)]
struct ClientCertificate(Arc<CertifiedKey>);

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.0.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl Credentials {
    /// Skips the check of rustls, which would not present a version 1 certificate.
    fn certified(&self) -> Arc<CertifiedKey> {
        let certificate = CertificateDer::from_pem_slice(self.certificate.as_bytes()).unwrap();
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).unwrap();
        Arc::new(CertifiedKey::new(vec![certificate], any_supported_type(&key).unwrap()))
    }

    pub(crate) fn new(certificate: &str, key: &str) -> Self {
        Self { certificate: certificate.to_owned(), key: key.to_owned() }
    }
}

/// Sends a request and returns the content of each TLS record until the connection closes. Agents parse each record
/// separately.
///
/// # Errors
///
/// If the handshake or the connection fails.
pub(crate) async fn records(address: SocketAddr, client: Arc<ClientConfig>, line: &str) -> io::Result<Vec<Vec<u8>>> {
    let line = line.to_owned();
    tokio::task::spawn_blocking(move || read_records(address, client, &line)).await.unwrap()
}

fn read_records(address: SocketAddr, client: Arc<ClientConfig>, line: &str) -> io::Result<Vec<Vec<u8>>> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut agent = ClientConnection::new(client, ServerName::try_from("localhost").unwrap()).unwrap();
    agent.writer().write_all(line.as_bytes())?;
    let mut records = Vec::new();
    loop {
        while agent.wants_write() {
            agent.write_tls(&mut stream)?;
        }
        let Some(record) = read_record(&mut stream)? else { return Ok(records) };
        let mut rest = &record[..];
        while !rest.is_empty() {
            agent.read_tls(&mut rest)?;
            agent.process_new_packets().map_err(io::Error::other)?;
        }
        let mut text = Vec::new();
        match agent.reader().read_to_end(&mut text) {
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            _ if text.is_empty() => {}
            _ => records.push(text),
        }
    }
}

/// Returns the next record with its header, or `None` at the end of the connection.
fn read_record(stream: &mut TcpStream) -> io::Result<Option<Vec<u8>>> {
    let mut record = vec![0; 5];
    match stream.read_exact(&mut record) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
        read => read?,
    }
    let length = usize::from(u16::from_be_bytes([record[3], record[4]]));
    record.resize(5 + length, 0);
    stream.read_exact(&mut record[5..])?;
    Ok(Some(record))
}
