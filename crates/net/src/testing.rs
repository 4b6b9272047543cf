//! Certificates for tests.

use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyPair, SigningKey};
use rustls::pki_types::CertificateDer;
use x509_parser::asn1_rs::{Any, BitString, FromDer, ToDer};

use crate::certificate::{content, parse};
use crate::stand_in::sequence;

/// Returns the parameters of an end entity without alternative names.
pub(crate) fn named(common_name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

/// Returns the parameters of a certificate with `CA:TRUE`.
pub(crate) fn authority(common_name: &str) -> CertificateParams {
    let mut params = named(common_name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

/// A certificate with its key. It signs others, whether it may or not.
pub(crate) struct Issued {
    pub(crate) der: CertificateDer<'static>,
    /// The certificate with version 3, in PEM.
    pub(crate) pem: String,
    pub(crate) key: KeyPair,
    params: CertificateParams,
}

impl Issued {
    pub(crate) fn root(params: CertificateParams) -> Self {
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        Self { der: certificate.der().clone(), pem: certificate.pem(), key, params }
    }

    pub(crate) fn issue(&self, params: CertificateParams) -> Self {
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &Issuer::from_params(&self.params, &self.key)).unwrap();
        Self { der: certificate.der().clone(), pem: certificate.pem(), key, params }
    }

    /// Issues a certificate without the field for the version, and without extensions.
    pub(crate) fn issue_version_1(&self, params: CertificateParams) -> Self {
        let issued = self.issue(params);
        let certificate = parse(&issued.der).unwrap();
        let (mut rest, mut fields) = (content(certificate.tbs_certificate.as_ref()).unwrap(), Vec::new());
        while !rest.is_empty() {
            let after = Any::from_der(rest).unwrap().0;
            fields.push(&rest[..rest.len() - after.len()]);
            rest = after;
        }
        let (signed, algorithm) = (sequence(&fields[1..7].concat()).unwrap(), fields[2]);
        let signature = BitString::new(0, &self.key.sign(&signed).unwrap()).to_der_vec().unwrap();
        let der = sequence(&[&signed, algorithm, &signature].concat()).unwrap().into();
        drop(certificate);
        Self { der, ..issued }
    }
}
