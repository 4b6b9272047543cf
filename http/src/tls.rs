//! TLS certificate of the API.

use std::sync::Arc;

use axum_server::tls_rustls::RustlsConfig;
use muster_net::{Identity, IdentityError};
use rcgen::{CertificateParams, KeyPair};
use tokio_rustls::rustls::ServerConfig;

/// Certificate chain and private key, in PEM.
#[derive(Clone)]
pub struct TlsIdentity {
    /// Certificate of the server, followed by its issuers.
    pub certificate_pem: String,
    /// Private key of the first certificate.
    pub key_pem: String,
}

impl std::fmt::Debug for TlsIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TlsIdentity { .. }")
    }
}

/// Reason why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificate could not be generated.
    #[error("cannot generate a certificate")]
    Generate(#[source] rcgen::Error),
    /// The certificate or the key is invalid, or they do not belong together.
    #[error(transparent)]
    Unusable(#[from] IdentityError),
}

/// Certificate of a running API. Clones share it.
#[derive(Clone)]
pub struct ApiTls(pub(crate) RustlsConfig);

impl ApiTls {
    /// Uses the certificate of `new` for later connections. Open connections stay.
    pub fn replace(&self, new: &Self) {
        self.0.reload_from_config(new.0.get_inner());
    }
}

impl TlsIdentity {
    /// Prepares the certificate for [`Api::start`](crate::Api::start).
    ///
    /// # Errors
    /// If the certificate or the key cannot be used.
    pub fn load(&self) -> Result<ApiTls, TlsError> {
        self.server_config().map(RustlsConfig::from_config).map(ApiTls)
    }

    /// Generates a self-signed certificate for these names and addresses.
    ///
    /// # Errors
    /// If a name is invalid in a certificate, or if the system provides no random numbers.
    pub fn self_signed(names: Vec<String>) -> Result<Self, TlsError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(TlsError::Generate)?;
        let params = CertificateParams::new(names).map_err(TlsError::Generate)?;
        let certificate = params.self_signed(&key).map_err(TlsError::Generate)?;
        Ok(Self { certificate_pem: certificate.pem(), key_pem: key.serialize_pem() })
    }

    /// Returns the rustls configuration: TLS 1.2 and 1.3, HTTP/1.1.
    fn server_config(&self) -> Result<Arc<ServerConfig>, TlsError> {
        let identity = Identity::from_pem(&self.certificate_pem, &self.key_pem)?;
        let mut config = ServerConfig::builder_with_provider(muster_net::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("the provider supports both versions of TLS")
            .with_no_client_auth()
            .with_cert_resolver(identity.into_resolver());
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_certificate_is_usable() {
        let identity = TlsIdentity::self_signed(vec!["localhost".into(), "127.0.0.1".into()]).unwrap();
        assert!(identity.server_config().is_ok());
    }

    #[test]
    fn unusable_certificate_fails_at_startup() {
        let (one, other) = (TlsIdentity::self_signed(vec![]).unwrap(), TlsIdentity::self_signed(vec![]).unwrap());
        let mixed = TlsIdentity { certificate_pem: one.certificate_pem.clone(), key_pem: other.key_pem };
        assert!(matches!(mixed.server_config(), Err(TlsError::Unusable(_))));
        let empty = TlsIdentity { certificate_pem: String::new(), key_pem: one.key_pem };
        assert!(matches!(empty.server_config(), Err(TlsError::Unusable(IdentityError::Empty))));
    }
}
