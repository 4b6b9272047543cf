//! The certificate that a node presents, with its private key.

use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::certificate::{from_pem, parse};

/// Reason why a certificate cannot be used with a key.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The PEM of a certificate or of the key is malformed.
    #[error("the certificate or its key is not valid PEM")]
    Pem(#[source] pem::Error),
    /// The PEM contains no certificate.
    #[error("the PEM contains no certificate")]
    Empty,
    /// A certificate cannot be read.
    #[error("the certificate is damaged")]
    Damaged,
    /// A node cannot sign with the key.
    #[error(
        "the key is not supported: use the curve P-256 or P-384 (not P-521), Ed25519, or RSA with 2048 to 4096 bits"
    )]
    UnsupportedKey,
    /// No certificate has the public key of the private one.
    #[error("the key belongs to another certificate")]
    OtherKey,
}

/// A certificate of any version, its issuers, and its key.
#[derive(Debug)]
pub struct Identity(CertifiedKey);

impl Identity {
    /// Reads a chain and a key. The chain may be in any order.
    ///
    /// # Errors
    /// If one of them cannot be used, or they do not belong together.
    pub fn from_pem(chain_pem: &str, key_pem: &str) -> Result<Self, IdentityError> {
        let mut chain = from_pem(chain_pem).map_err(IdentityError::Pem)?;
        if chain.is_empty() {
            return Err(IdentityError::Empty);
        }
        let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).map_err(IdentityError::Pem)?;
        let key = ring::sign::any_supported_type(&key).map_err(|_| IdentityError::UnsupportedKey)?;
        let public_key = key.public_key().ok_or(IdentityError::UnsupportedKey)?;
        let has_key = |der: &CertificateDer<'_>| parse(der).is_some_and(|own| own.public_key().raw == &*public_key);
        let Some(own) = chain.iter().position(has_key) else {
            let is_damaged = chain.iter().any(|der| parse(der).is_none());
            return Err(if is_damaged { IdentityError::Damaged } else { IdentityError::OtherKey });
        };
        // TLS needs the own certificate first. A file that starts with the root has the issuers in reverse order too.
        chain[..=own].reverse();
        Ok(Self(CertifiedKey::new(chain, key)))
    }

    /// Returns the certificate of the key, followed by the others.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.0.cert
    }

    /// Returns what a TLS configuration of a server or a client needs to present this identity.
    pub fn into_resolver(self) -> Arc<SingleCertAndKey> {
        Arc::new(self.0.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Issued, authority, named};

    #[test]
    fn chain_is_ordered_with_the_leaf_first() {
        let root = Issued::root(authority("root"));
        let issuing = root.issue(authority("issuing"));
        let own = issuing.issue(named("node-1"));
        let expected = [own.der.clone(), issuing.der.clone(), root.der.clone()];
        for order in [[&own, &issuing, &root], [&root, &issuing, &own], [&issuing, &own, &root]] {
            let chain = order.map(|issued| issued.pem.as_str()).concat();
            assert_eq!(Identity::from_pem(&chain, &own.key.serialize_pem()).unwrap().chain(), expected);
        }
        let other = Identity::from_pem(&root.pem, &own.key.serialize_pem());
        assert!(matches!(other, Err(IdentityError::OtherKey)), "{other:?}");
    }
}
