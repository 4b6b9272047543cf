//! Verifies the certificate of the upstream manager.

use std::sync::Arc;

use muster_net::{Authorities, ServerVerifier};
use tokio_rustls::rustls;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime, pem};
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

/// Reason why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TrustError {
    /// The text is not PEM.
    #[error("not valid PEM")]
    Pem(#[source] pem::Error),
    /// No certificate is valid.
    #[error("the PEM contains no usable certificate")]
    Empty,
    /// TLS cannot be configured.
    #[error("cannot configure TLS")]
    Tls(#[source] rustls::Error),
}

/// Returns a TLS configuration that trusts these certificates, and those that they signed.
pub(super) fn client_config(pem: &str) -> Result<ClientConfig, TrustError> {
    let named: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let named = named.map_err(TrustError::Pem)?;
    let usable = named.iter().filter(|&named| RootCertStore::empty().add(named.clone()).is_ok());
    let signed = ServerVerifier::new(Authorities::new(usable.cloned().collect()).map_err(|_| TrustError::Empty)?);
    let provider = muster_net::crypto_provider();
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(TrustError::Tls)?.dangerous();
    let mut config = builder.with_custom_certificate_verifier(Arc::new(Trust { named, signed })).with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

/// Accepts the configured certificates themselves. Verifies other certificates as usual.
///
/// The certificate that a manager generates for itself contains no host name and expires after a year, but the manager
/// still uses it. The operator has configured exactly this certificate, so its name and date do not matter.
#[derive(Debug)]
struct Trust {
    named: Vec<CertificateDer<'static>>,
    signed: ServerVerifier,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.named.iter().any(|named| named == end_entity) {
            return Ok(ServerCertVerified::assertion());
        }
        self.signed.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.signed.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.signed.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}
