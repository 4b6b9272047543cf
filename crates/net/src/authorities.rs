//! Certificates that a node or a client trusts.

use std::fmt;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime, pem};
use rustls::server::ParsedCertificate;
use rustls::{Error, RootCertStore};

use crate::certificate;
use crate::stand_in::with_stand_in;

/// Error in the configured certificate authorities.
#[derive(Debug, thiserror::Error)]
pub enum InvalidAuthority {
    /// The text is not PEM.
    #[error("certificate authorities must be PEM certificates")]
    Pem(#[source] pem::Error),
    /// One of the certificates is invalid.
    #[error("invalid CA certificate")]
    Certificate(#[source] Error),
    /// The text contains no certificate.
    #[error("at least one certificate authority is needed")]
    Empty,
}

/// One or more trusted certificates.
pub struct Authorities {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    /// The same certificates in the same order, as rustls needs them.
    pub(crate) store: RootCertStore,
}

impl Authorities {
    /// Trusts these certificates.
    ///
    /// # Errors
    /// If the list is empty or a certificate is invalid.
    pub fn new(certificates: Vec<CertificateDer<'static>>) -> Result<Self, InvalidAuthority> {
        let mut store = RootCertStore::empty();
        for certificate in &certificates {
            store.add(certificate.clone()).map_err(InvalidAuthority::Certificate)?;
        }
        if store.is_empty() { Err(InvalidAuthority::Empty) } else { Ok(Self { certificates, store }) }
    }

    /// Trusts the certificates in a PEM text.
    ///
    /// # Errors
    /// If the text has no certificate, or an invalid one.
    pub fn from_pem(text: &str) -> Result<Self, InvalidAuthority> {
        Self::new(certificate::from_pem(text).map_err(InvalidAuthority::Pem)?)
    }

    /// Checks that the certificate of a server has a valid path to one of the authorities. It does not check its names.
    ///
    /// # Errors
    /// The reason why a client refuses the certificate.
    pub fn verify_server(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        with_stand_in(end_entity, |certificate, algorithms| {
            let certificate = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&certificate, &self.store, intermediates, now, algorithms)
        })
    }

    /// Returns the certificates with the name and the key of an anchor. A renewed authority has more than one.
    pub(crate) fn of_anchor(&self, anchor: &TrustAnchor<'_>) -> Vec<&CertificateDer<'static>> {
        let all = self.certificates.iter().zip(&self.store.roots);
        all.filter(|(_, known)| *known == anchor).map(|(certificate, _)| certificate).collect()
    }
}

impl fmt::Debug for Authorities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authorities").field("count", &self.certificates.len()).finish_non_exhaustive()
    }
}
