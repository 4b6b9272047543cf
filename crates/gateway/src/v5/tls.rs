//! Certificate of the listener, and the authority that agents may download (`docs/internals/agent-protocol-5.md`, sections 1.1
//! and 1.7).
//!
//! By default, agents use the suites AES-256-GCM, ChaCha20-Poly1305 and AES-128-GCM. They send no SNI for an IP
//! address, so the certificate must not depend on it. ALPN must offer `http/1.1` or nothing.

use std::fmt;
use std::sync::Arc;

use hyper::body::Bytes;
use muster_net::{AgentVerifier, Authorities, Identity, IdentityError, InvalidAuthority};
use tokio_rustls::rustls;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::version::TLS13;

/// Largest file with authorities that agents accept, in bytes.
const MAX_AUTHORITY_BYTES: usize = 8191;

/// Largest number of authorities that agents accept.
const MAX_AUTHORITIES: usize = 6;

/// Certificate for agents. All texts are PEM.
#[derive(Clone)]
pub struct TlsIdentity {
    /// Certificate of the listener, followed by its issuers. It must name the address that agents use.
    pub certificate_pem: String,
    /// Private key of the first certificate.
    pub key_pem: String,
    /// Certificate authority that new agents download and trust. With `None`, they cannot enroll with a token.
    pub authority_pem: Option<String>,
}

impl fmt::Debug for TlsIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsIdentity { .. }")
    }
}

/// Reason why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The PEM of a certificate or of the key is malformed.
    #[error("a certificate or its key is not valid PEM")]
    Pem(#[source] rustls::pki_types::pem::Error),
    /// The PEM contains no certificate.
    #[error("the PEM contains no certificate")]
    Empty,
    /// The certificate or the key is invalid, or they do not belong together.
    #[error(transparent)]
    Unusable(#[from] IdentityError),
    /// The certificate of an authority is invalid.
    #[error(transparent)]
    Authority(#[from] InvalidAuthority),
    /// Agents would not accept the authorities.
    #[error("the certificate authority must have at most 6 certificates and 8191 bytes")]
    AuthorityTooLarge,
}

/// Response to a request for the certificate authority.
#[derive(Clone, Debug)]
pub(crate) enum PublishedAuthority {
    /// No authority is configured.
    Missing,
    /// The listener's own certificate is not signed by the authority. Agents that trust it could not connect.
    Mismatch,
    /// The certificate, in PEM.
    Certificate(Bytes),
}

/// Certificate and authority of the listener, ready for connections.
#[derive(Clone)]
pub struct ListenerTls {
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) authority: PublishedAuthority,
}

impl TlsIdentity {
    /// Prepares the certificate for a listener. With a `verifier`, the listener asks agents for a certificate.
    ///
    /// # Errors
    /// If a certificate or the key cannot be used.
    pub fn load(&self, verifier: Option<&AgentVerifier>) -> Result<ListenerTls, TlsError> {
        Ok(ListenerTls { server: self.server_config(verifier)?, authority: self.published_authority()? })
    }

    /// Returns the rustls configuration: only TLS 1.3, because agents refuse all earlier versions.
    ///
    /// With a `verifier`, the listener asks agents for a certificate. Only an enrollment depends on it.
    fn server_config(&self, verifier: Option<&AgentVerifier>) -> Result<Arc<ServerConfig>, TlsError> {
        let identity = Identity::from_pem(&self.certificate_pem, &self.key_pem)?;
        let builder = ServerConfig::builder_with_provider(muster_net::crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .expect("the provider supports TLS 1.3");
        let builder = match verifier {
            Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier.deferred())),
            None => builder.with_no_client_auth(),
        };
        let mut config = builder.with_cert_resolver(identity.into_resolver());
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        // Agents resume no session: each request has a full handshake.
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }

    /// Returns the authorities for agents, after checking that one of them signed the listener's certificate.
    fn published_authority(&self) -> Result<PublishedAuthority, TlsError> {
        let Some(pem) = &self.authority_pem else { return Ok(PublishedAuthority::Missing) };
        if self.signer()?.is_some() {
            return Ok(PublishedAuthority::Certificate(Bytes::from(pem.clone())));
        }
        tracing::warn!("the certificate for agents is not signed by the configured authority");
        Ok(PublishedAuthority::Mismatch)
    }

    /// Returns the authority that signed the listener's certificate. Returns `None` if none of the configured ones did.
    ///
    /// # Errors
    /// If a certificate cannot be used.
    pub fn signer(&self) -> Result<Option<CertificateDer<'static>>, TlsError> {
        let Some(pem) = &self.authority_pem else { return Ok(None) };
        let authorities = certificates(pem)?;
        if pem.len() > MAX_AUTHORITY_BYTES || authorities.len() > MAX_AUTHORITIES {
            return Err(TlsError::AuthorityTooLarge);
        }
        let chain = certificates(&self.certificate_pem)?;
        for authority in authorities {
            let trusted = Authorities::new(vec![authority.clone()])?;
            if trusted.verify_server(&chain[0], &chain[1..], UnixTime::now()).is_ok() {
                return Ok(Some(authority));
            }
        }
        Ok(None)
    }

    /// Returns the listener's own certificate.
    ///
    /// # Errors
    /// If the PEM contains no certificate.
    pub fn leaf(&self) -> Result<CertificateDer<'static>, TlsError> {
        certificates(&self.certificate_pem).map(|mut chain| chain.swap_remove(0))
    }
}

/// Parses at least one certificate.
fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let certificates = certificates.map_err(TlsError::Pem)?;
    if certificates.is_empty() { Err(TlsError::Empty) } else { Ok(certificates) }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

    use super::*;

    /// Returns an authority and a certificate that it signed.
    fn signed() -> (String, TlsIdentity) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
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
        (authority, identity)
    }

    #[test]
    fn an_authority_is_published_only_if_it_signed_the_certificate() {
        let ((authority, identity), (other, _)) = (signed(), signed());
        let published = identity.published_authority().unwrap();
        assert!(matches!(published, PublishedAuthority::Certificate(pem) if pem == authority.as_bytes()));
        let mixed = TlsIdentity { authority_pem: Some(other), ..identity.clone() };
        assert!(matches!(mixed.published_authority(), Ok(PublishedAuthority::Mismatch)));
        let none = TlsIdentity { authority_pem: None, ..identity };
        assert!(matches!(none.published_authority(), Ok(PublishedAuthority::Missing)));
    }

    #[test]
    fn an_unusable_certificate_is_found_before_anything_listens() {
        let ((authority, one), (_, other)) = (signed(), signed());
        assert!(one.server_config(None).is_ok());
        let mixed = TlsIdentity { key_pem: other.key_pem, ..one.clone() };
        assert!(matches!(mixed.server_config(None), Err(TlsError::Unusable(_))));
        let empty = TlsIdentity { certificate_pem: String::new(), ..one.clone() };
        assert!(matches!(empty.server_config(None), Err(TlsError::Unusable(IdentityError::Empty))));
        let long = TlsIdentity { authority_pem: Some(authority.repeat(MAX_AUTHORITIES + 1)), ..one };
        assert!(matches!(long.published_authority(), Err(TlsError::AuthorityTooLarge)));
    }
}
