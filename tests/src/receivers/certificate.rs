//! Certificate for servers of the tests themselves.

use std::path::PathBuf;
use std::sync::Arc;

use muster_node::Pair;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tempfile::TempDir;
use tokio_rustls::TlsAcceptor;

/// A self-signed certificate for 127.0.0.1 in a temporary file.
#[derive(Debug)]
pub(crate) struct TestCertificate {
    directory: TempDir,
    pair: Pair,
}

impl TestCertificate {
    pub(crate) fn new() -> Self {
        muster_net::install_crypto_provider();
        let pair = Pair::self_signed(&["127.0.0.1".to_owned()]).expect("the certificate can be created");
        let directory = tempfile::tempdir().expect("the directory is accessible");
        pair.save(directory.path(), "receiver").expect("the directory is writable");
        Self { directory, pair }
    }

    /// Returns the path of the certificate in PEM.
    pub(crate) fn path(&self) -> PathBuf {
        self.directory.path().join("receiver.pem")
    }

    /// Writes a file next to the certificate, and returns its path.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        std::fs::write(&path, text).expect("the directory is writable");
        path
    }

    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        let chain = CertificateDer::from_pem_slice(self.pair.certificate.as_bytes()).expect("just created");
        let key = PrivateKeyDer::from_pem_slice(self.pair.key.as_bytes()).expect("just created");
        let config = ServerConfig::builder_with_provider(muster_net::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("the provider supports them")
            .with_no_client_auth()
            .with_single_cert(vec![chain], key);
        TlsAcceptor::from(Arc::new(config.expect("the key belongs to the certificate")))
    }
}
