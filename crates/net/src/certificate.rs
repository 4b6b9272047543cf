//! Reads single facts from a certificate. Nothing here checks its signature.

use std::net::IpAddr;

use rustls::CertificateError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// Returns the signature algorithms that a node can verify.
pub(crate) fn algorithms() -> WebPkiSupportedAlgorithms {
    crate::crypto_provider().signature_verification_algorithms
}

/// Returns whether a node can verify signatures of this kind of key. `kind` is the content of its algorithm identifier.
pub(crate) fn is_supported_key(kind: &[u8]) -> bool {
    algorithms().all.iter().any(|algorithm| algorithm.public_key_alg_id().as_ref() == kind)
}

/// Returns all certificates of a PEM text.
pub(crate) fn from_pem(text: &str) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    CertificateDer::pem_slice_iter(text.as_bytes()).collect()
}

/// Parses a certificate of any version.
pub(crate) fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    rest.is_empty().then_some(certificate)
}

/// Returns the first value in DER without its tag and length.
pub(crate) fn content(der: &[u8]) -> Option<&[u8]> {
    Any::from_der(der).ok().map(|(_, value)| value.data)
}

/// Checks that a certificate is valid at this time.
pub(crate) fn check_validity(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let (now, validity) = (i64::try_from(now.as_secs()).unwrap_or(i64::MAX), certificate.validity());
    if now < validity.not_before.timestamp() {
        Err(CertificateError::NotValidYet)
    } else if now > validity.not_after.timestamp() {
        Err(CertificateError::Expired)
    } else {
        Ok(())
    }
}

/// Returns the common names of the subject.
pub(crate) fn common_names<'a>(certificate: &'a X509Certificate<'_>) -> impl Iterator<Item = &'a str> {
    certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok())
}

/// Returns whether the certificate of an agent is valid for this address. The address must be an IP address among the
/// alternative names, or the common name.
///
/// DNS names do not count, because they are not resolved.
pub fn is_for_address(certificate: &CertificateDer<'_>, peer: IpAddr) -> bool {
    let Some(certificate) = parse(certificate) else { return false };
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.iter().flat_map(|names| &names.value.general_names);
    let mut addresses = names.filter_map(|name| match name {
        GeneralName::IPAddress(bytes) => address(bytes),
        _ => None,
    });
    let mut common_names = common_names(&certificate).filter_map(|name| name.parse::<IpAddr>().ok());
    let is_peer = |address: IpAddr| address.to_canonical() == peer.to_canonical();
    addresses.any(is_peer) || common_names.any(is_peer)
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
