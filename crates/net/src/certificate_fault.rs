//! Reasons why the certificate of an agent is refused.

use std::sync::Arc;
use std::{fmt, io};

use rustls::{CertificateError, Error, OtherError};

use crate::certificate::is_supported_key;

/// What is wrong with the certificate of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateFault {
    /// The agent sent none.
    Missing,
    /// It cannot be read, or it has an unknown critical extension.
    Malformed,
    /// It has expired, or one of its issuers has.
    Expired,
    /// It is not valid yet, or one of its issuers is not.
    NotValidYet,
    /// It has no path to a configured authority.
    UnknownIssuer,
    /// One of its issuers may not sign it.
    InvalidIssuer,
    /// Its key usage or extended key usage excludes TLS clients.
    NotForClients,
    /// Its key uses the curve P-521.
    P521,
    /// Its key has another type or size that is not supported.
    UnsupportedKey,
    /// An issuer used an algorithm that is not supported.
    UnsupportedSignature,
    /// The agent did not sign the handshake with the key of the certificate.
    KeyNotProven,
    /// It does not name the address of the agent.
    OtherAddress,
}

impl CertificateFault {
    /// Returns the cause in words that an operator can act on.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Missing => "the agent sent no certificate, but enrollment.ssl_agent_ca requires one",
            Self::Malformed => "the certificate is malformed, or has an unknown critical extension",
            Self::Expired => "the certificate or one of its issuers has expired",
            Self::NotValidYet => "the certificate or one of its issuers is not valid yet",
            Self::UnknownIssuer => {
                "the certificate was not issued by enrollment.ssl_agent_ca, or the agent sent an incomplete chain"
            }
            Self::InvalidIssuer => {
                "an issuer of the certificate may not sign it: see its CA flag, path length, key usage and name constraints"
            }
            Self::NotForClients => "the key usage of the certificate or of an issuer excludes TLS clients",
            Self::P521 => "the certificate uses the curve P-521: use P-256, P-384, Ed25519 or RSA",
            Self::UnsupportedKey => {
                "the key of the certificate is not supported: use P-256, P-384, Ed25519, or RSA with 2048 to 8192 bits"
            }
            Self::UnsupportedSignature => {
                "the certificate or an issuer has an unsupported signature, such as SHA-1, P-521 or ECDSA with SHA-512"
            }
            Self::KeyNotProven => "the agent does not have the private key of its certificate",
            Self::OtherAddress => "the certificate does not match the agent's address",
        }
    }

    /// Returns why a TLS handshake with an [`AgentVerifier`](crate::AgentVerifier) failed. Returns `None` if the cause
    /// is not the certificate of the agent.
    pub fn of_handshake(error: &io::Error) -> Option<Self> {
        match error.get_ref()?.downcast_ref::<Error>()? {
            Error::NoCertificatesPresented => Some(Self::Missing),
            Error::InvalidCertificate(error) => Some(error.clone().into()),
            _ => None,
        }
    }
}

impl fmt::Display for CertificateFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason())
    }
}

impl std::error::Error for CertificateFault {}

/// The error selects the TLS alert that the agent writes to its log.
impl From<CertificateFault> for Error {
    fn from(fault: CertificateFault) -> Self {
        Self::InvalidCertificate(match fault {
            CertificateFault::Malformed => CertificateError::BadEncoding,
            CertificateFault::Expired => CertificateError::Expired,
            CertificateFault::NotValidYet => CertificateError::NotValidYet,
            CertificateFault::UnknownIssuer => CertificateError::UnknownIssuer,
            CertificateFault::NotForClients => CertificateError::InvalidPurpose,
            CertificateFault::KeyNotProven => CertificateError::BadSignature,
            other => CertificateError::Other(OtherError(Arc::new(other))),
        })
    }
}

impl From<CertificateError> for CertificateFault {
    fn from(error: CertificateError) -> Self {
        match error {
            CertificateError::Expired => Self::Expired,
            CertificateError::NotValidYet => Self::NotValidYet,
            CertificateError::UnknownIssuer => Self::UnknownIssuer,
            CertificateError::InvalidPurpose => Self::NotForClients,
            CertificateError::BadSignature => Self::KeyNotProven,
            CertificateError::Other(OtherError(other)) => other.downcast_ref().copied().unwrap_or(Self::Malformed),
            _ => Self::Malformed,
        }
    }
}

impl From<webpki::Error> for CertificateFault {
    fn from(error: webpki::Error) -> Self {
        use webpki::Error as Pki;
        match error {
            Pki::CertExpired { .. } | Pki::InvalidCertValidity => Self::Expired,
            Pki::CertNotValidYet { .. } => Self::NotValidYet,
            Pki::UnsupportedSignatureAlgorithmForPublicKeyContext(of)
                if !is_supported_key(&of.public_key_algorithm_id) =>
            {
                Self::UnsupportedSignature
            }
            // The second and third error mean that an authority has the right name, but another key.
            Pki::UnknownIssuer
            | Pki::InvalidSignatureForPublicKey
            | Pki::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => Self::UnknownIssuer,
            Pki::EndEntityUsedAsCa
            | Pki::PathLenConstraintViolated
            | Pki::NameConstraintViolation
            | Pki::UnsupportedCertVersion => Self::InvalidIssuer,
            Pki::RequiredEkuNotFoundContext(_) | Pki::EmptyEkuExtension => Self::NotForClients,
            Pki::UnsupportedSignatureAlgorithmContext(_) => Self::UnsupportedSignature,
            _ => Self::Malformed,
        }
    }
}
