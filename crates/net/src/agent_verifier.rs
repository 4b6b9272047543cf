//! Checks the certificates of agents (`docs/internals/agent-protocol.md`, section 1.1).

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime, alg_id};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};
use x509_parser::certificate::X509Certificate;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::X509Version;

use crate::authorities::{Authorities, InvalidAuthority};
use crate::certificate::{algorithms, check_validity, content, is_supported_key, parse};
use crate::certificate_fault::CertificateFault;
use crate::stand_in::{stand_in, with_stand_in};

/// Lengths in bytes of an RSA modulus with 2048 to 8192 bits. DER may add a leading zero.
const RSA_MODULUS: RangeInclusive<usize> = 256..=1025;

/// Accepts the certificates that `openssl verify -purpose sslclient` accepts, if their algorithms are supported. Unlike
/// there, a configured authority need not be self-signed.
///
/// webpki checks the path: signatures, validity, extended key usage, and the constraints of the issuers. This type adds
/// what webpki leaves out: the key usage, and the certificate of the authority itself.
#[derive(Clone, Debug)]
pub struct AgentVerifier {
    authorities: Arc<Authorities>,
    subjects: Vec<DistinguishedName>,
    /// Whether the handshake fails without a valid certificate.
    is_mandatory: bool,
}

impl AgentVerifier {
    /// Creates a verifier that requires a certificate of one of these authorities in the TLS handshake.
    ///
    /// # Errors
    /// If the PEM text has no certificate, or an invalid one.
    pub fn new(authorities_pem: &str) -> Result<Self, InvalidAuthority> {
        let authorities = Authorities::from_pem(authorities_pem)?;
        Ok(Self { subjects: authorities.store.subjects(), authorities: Arc::new(authorities), is_mandatory: true })
    }

    /// Returns a verifier for a port where only some requests need a certificate. The handshake succeeds with any
    /// certificate and with none. The server must call [`verify`](Self::verify) before it trusts one.
    #[must_use]
    pub fn deferred(&self) -> Self {
        Self { is_mandatory: false, ..self.clone() }
    }

    /// Checks the chain that an agent sent in a completed handshake. The handshake has proven that the agent has the key.
    ///
    /// # Errors
    /// What is wrong with the certificate.
    pub fn verify(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> Result<(), CertificateFault> {
        let (end_entity, intermediates) = chain.split_first().ok_or(CertificateFault::Missing)?;
        self.verify_path(end_entity, intermediates, now)
    }

    fn verify_path(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), CertificateFault> {
        let usage = with_supported_key(end_entity)?
            .key_usage()
            .map_err(|_| CertificateFault::Malformed)?
            .map(|usage| *usage.value);
        if usage.is_some_and(|usage| !usage.digital_signature() && !usage.key_agreement()) {
            return Err(CertificateFault::NotForClients);
        }
        // webpki tries other paths after a refusal, and has no error for these faults.
        let issuer_fault = Cell::new(None);
        let check_issuers = |path: &VerifiedPath<'_>| {
            self.check_issuers(end_entity, path, now).map_err(|fault| {
                issuer_fault.set(Some(fault));
                webpki::Error::UnknownIssuer
            })
        };
        let verified = with_stand_in(end_entity, |certificate, algorithms| {
            let (anchors, usage) = (&self.authorities.store.roots, KeyUsage::client_auth());
            EndEntityCert::try_from(certificate)?
                .verify_for_usage(algorithms, anchors, intermediates, now, usage, None, Some(&check_issuers))
                .map(drop)
        });
        verified.map_err(|error| issuer_fault.get().unwrap_or_else(|| error.into()))
    }

    /// Checks the issuers in a path that webpki has accepted.
    fn check_issuers(
        &self,
        end_entity: &CertificateDer<'_>,
        path: &VerifiedPath<'_>,
        now: UnixTime,
    ) -> Result<(), CertificateFault> {
        for issuer in path.intermediate_certificates() {
            check_signs_certificates(&parse(&issuer.der()).ok_or(CertificateFault::Malformed)?)?;
        }
        let below = path.intermediate_certificates().count();
        let mut verdict = Err(CertificateFault::UnknownIssuer);
        for authority in self.authorities.of_anchor(path.anchor()) {
            // A self-signed certificate of an agent may be configured itself. It then issues no other one.
            let is_agent = authority.as_ref() == end_entity.as_ref();
            verdict = verdict.or_else(|_| if is_agent { Ok(()) } else { check_authority(authority, below, now) });
        }
        verdict
    }

    /// Checks with `verify` that the agent has the key of its certificate.
    fn verify_handshake(
        &self,
        certificate: &CertificateDer<'_>,
        verify: impl FnOnce(&CertificateDer<'_>) -> Result<HandshakeSignatureValid, Error>,
    ) -> Result<HandshakeSignatureValid, Error> {
        let readable = stand_in(certificate);
        let is_usable = || with_supported_key(certificate).is_ok() && EndEntityCert::try_from(&readable).is_ok();
        if !self.is_mandatory && !is_usable() {
            // `verify_path` refuses this certificate, so it gives no permission. The agent may not need one.
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify(&readable).map_err(|_| CertificateFault::KeyNotProven.into())
    }
}

impl ClientCertVerifier for AgentVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.is_mandatory {
            self.verify_path(end_entity, intermediates, now)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_handshake(certificate, |readable| verify_tls12_signature(message, readable, signed, &algorithms()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_handshake(certificate, |readable| verify_tls13_signature(message, readable, signed, &algorithms()))
    }

    /// The last two schemes are not supported. Without them, an agent with such a key sends no certificate, and the log
    /// cannot name the cause.
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = algorithms().supported_schemes();
        schemes.extend([SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::ED448]);
        schemes
    }
}

/// Parses a certificate, and checks that a node can verify signatures of its key.
fn with_supported_key(certificate: &[u8]) -> Result<X509Certificate<'_>, CertificateFault> {
    let certificate = parse(certificate).ok_or(CertificateFault::Malformed)?;
    let key = certificate.public_key();
    let kind = content(key.raw).and_then(content).ok_or(CertificateFault::Malformed)?;
    if kind == alg_id::ECDSA_P521.as_ref() {
        return Err(CertificateFault::P521);
    }
    let has_other_size = matches!(key.parsed(), Ok(PublicKey::RSA(key)) if !RSA_MODULUS.contains(&key.modulus.len()));
    if is_supported_key(kind) && !has_other_size { Ok(certificate) } else { Err(CertificateFault::UnsupportedKey) }
}

/// Checks the certificate of a configured authority, which has `below` issuers between itself and the agent.
fn check_authority(authority: &CertificateDer<'_>, below: usize, now: UnixTime) -> Result<(), CertificateFault> {
    let authority = parse(authority).ok_or(CertificateFault::Malformed)?;
    check_validity(&authority, now)?;
    let has_key_usage = check_signs_certificates(&authority)?;
    let may_sign = match authority.basic_constraints().map_err(|_| CertificateFault::Malformed)? {
        Some(constraints) => {
            let is_too_long = constraints.value.path_len_constraint.is_some_and(|limit| below > limit as usize);
            constraints.value.ca && !is_too_long
        }
        // Old authorities have no basic constraints.
        None => {
            let is_self_issued = authority.subject().as_raw() == authority.issuer().as_raw();
            has_key_usage || (authority.version() == X509Version::V1 && is_self_issued)
        }
    };
    if !may_sign {
        return Err(CertificateFault::InvalidIssuer);
    }
    let purposes = authority.extended_key_usage().map_err(|_| CertificateFault::Malformed)?;
    if purposes.is_none_or(|purposes| purposes.value.client_auth) {
        Ok(())
    } else {
        Err(CertificateFault::NotForClients)
    }
}

/// Checks that the key usage of an issuer allows it to sign certificates. Returns whether it has a key usage.
fn check_signs_certificates(issuer: &X509Certificate<'_>) -> Result<bool, CertificateFault> {
    match issuer.key_usage().map_err(|_| CertificateFault::Malformed)? {
        Some(usage) if !usage.value.key_cert_sign() => Err(CertificateFault::InvalidIssuer),
        usage => Ok(usage.is_some()),
    }
}

#[cfg(test)]
mod tests;
