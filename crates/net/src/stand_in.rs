//! Lets webpki, the verifier of rustls, check two kinds of end entity certificates that it refuses to read.
//!
//! `openssl x509 -req` creates certificates of version 1, and `openssl req -x509` creates them with `CA:TRUE`. OpenSSL
//! accepts both for clients and servers, so installations of Wazuh have many of them.
//!
//! webpki gets a stand-in: a copy with version 3, or with `CA:FALSE`. Key, names, validity and all other extensions are
//! the same. webpki builds and checks the path as for any certificate. Only when it verifies the signature of the
//! stand-in, the signed bytes of the original take the place of those of the copy. A stand-in that webpki accepts as an
//! end entity is no authority, so it cannot also appear as an issuer in the path.

use rustls::pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};
use x509_parser::asn1_rs::{Sequence, ToDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry::OID_X509_EXT_BASIC_CONSTRAINTS;
use x509_parser::x509::X509Version;

use crate::certificate::{algorithms, content, parse};

/// First field of a certificate of version 3, in DER. Version 1 omits it (RFC 5280, section 4.1).
const VERSION_3: &[u8] = &[0xa0, 3, 2, 1, 2];

/// The value TRUE in DER.
const TRUE: &[u8] = &[1, 1, 0xff];

/// Returns an end entity certificate in a form that rustls can read, for its key and its names. Most certificates stay
/// as they are. The signature of a changed one is not valid, so never send it to a peer.
pub fn stand_in(certificate: &CertificateDer<'_>) -> CertificateDer<'static> {
    let rewritten = parse(certificate).and_then(|certificate| rewrite(&certificate));
    rewritten.map_or_else(|| certificate.clone().into_owned(), CertificateDer::from)
}

/// Calls `verify` with the stand-in of a certificate, and with the algorithms that can verify its path.
pub(crate) fn with_stand_in<R>(
    original: &CertificateDer<'_>,
    verify: impl FnOnce(&CertificateDer<'_>, &[&dyn SignatureVerificationAlgorithm]) -> R,
) -> R {
    let copy = stand_in(original);
    let (Some(parsed_original), Some(parsed_copy)) = (parse(original), parse(&copy)) else {
        return verify(original, algorithms().all);
    };
    let (original, replaced) = (parsed_original.tbs_certificate.as_ref(), parsed_copy.tbs_certificate.as_ref());
    let all = algorithms().all.iter().map(|&algorithm| OverOriginal { algorithm, original, replaced });
    let all: Vec<_> = all.collect();
    let all: Vec<_> = all.iter().map(|algorithm| algorithm as &dyn SignatureVerificationAlgorithm).collect();
    verify(&copy, &all)
}

/// Returns `None` if the certificate needs no stand-in.
fn rewrite(certificate: &X509Certificate<'_>) -> Option<Vec<u8>> {
    let signed = certificate.tbs_certificate.as_ref();
    let fields = content(signed)?;
    let fields = if certificate.version() == X509Version::V1 {
        [VERSION_3, fields].concat()
    } else {
        without_authority_flag(certificate, fields)?
    };
    let signature = content(certificate.as_raw())?.strip_prefix(signed)?;
    sequence(&[&sequence(&fields)?, signature].concat())
}

/// Returns the signed fields of a certificate with `CA:FALSE` in place of `CA:TRUE`.
fn without_authority_flag(certificate: &X509Certificate<'_>, fields: &[u8]) -> Option<Vec<u8>> {
    let extension = certificate.get_extension_unique(&OID_X509_EXT_BASIC_CONSTRAINTS).ok()??;
    let flag = content(extension.value).filter(|constraints| constraints.starts_with(TRUE))?;
    // The parser copies nothing, so `flag` is a part of `fields`.
    let position = flag.as_ptr().addr().checked_sub(fields.as_ptr().addr())?;
    let mut fields = fields.to_vec();
    *fields.get_mut(position + TRUE.len() - 1)? = 0;
    Some(fields)
}

/// Returns these bytes as a sequence in DER.
pub(crate) fn sequence(content: &[u8]) -> Option<Vec<u8>> {
    Sequence::new(content.into()).to_der_vec().ok()
}

/// Algorithm that verifies the signature of a stand-in over the bytes that its issuer signed.
#[derive(Debug)]
struct OverOriginal<'a> {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    /// Signed part of the certificate.
    original: &'a [u8],
    /// The same part of its stand-in.
    replaced: &'a [u8],
}

impl SignatureVerificationAlgorithm for OverOriginal<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let message = if message == self.replaced { self.original } else { message };
        self.algorithm.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
