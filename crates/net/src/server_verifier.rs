//! Checks the certificate of a server, for the commands and for the connections that a node opens.

use std::net::IpAddr;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WantsClientCert, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, SignatureScheme};

use crate::authorities::Authorities;
use crate::certificate::{algorithms, check_validity, common_names, parse};
use crate::stand_in::stand_in;

/// Accepts a server whose certificate is one of the trusted ones, or has a path to one of them. In both cases it must be
/// in date, and name the host.
#[derive(Debug)]
pub struct ServerVerifier {
    trusted: Authorities,
    is_pinned: bool,
}

impl ServerVerifier {
    /// Creates a verifier that trusts only these certificates.
    pub fn new(trusted: Authorities) -> Self {
        Self { trusted, is_pinned: false }
    }

    /// Creates a verifier for a server whose own certificate is known. It accepts no other one, and ignores the host name.
    pub fn pinned(own: Authorities) -> Self {
        Self { trusted: own, is_pinned: true }
    }

    /// Returns the start of a TLS configuration with this verifier, for TLS 1.2 and 1.3.
    pub fn client_config(self) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        ClientConfig::builder_with_provider(crate::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("the provider supports both versions of TLS")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(self))
    }

    /// Checks that a certificate names a host. If it has no alternative names, its common name counts, as for curl.
    ///
    /// # Errors
    /// If the certificate is for other hosts, or cannot be read.
    pub fn check_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
        check_alternative_names(certificate, host)
            .or_else(|error| if has_only_common_name(certificate, host) { Ok(()) } else { Err(error) })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let trusted = &self.trusted.certificates;
        if trusted.iter().any(|trusted| trusted.as_ref() == end_entity.as_ref()) {
            check_validity(&parse(end_entity).ok_or(CertificateError::BadEncoding)?, now)?;
        } else if self.is_pinned {
            return Err(CertificateError::UnknownIssuer.into());
        } else {
            self.trusted.verify_server(end_entity, intermediates, now)?;
        }
        if self.is_pinned {
            return Ok(ServerCertVerified::assertion());
        }
        // webpki applies name constraints only to alternative names. The common name must not bypass them.
        if trusted.iter().any(may_constrain_names) || intermediates.iter().any(may_constrain_names) {
            check_alternative_names(end_entity, host)?;
        } else {
            Self::check_name(end_entity, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, &stand_in(certificate), signed, &algorithms())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, &stand_in(certificate), signed, &algorithms())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        algorithms().supported_schemes()
    }
}

fn check_alternative_names(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
    verify_server_name(&ParsedCertificate::try_from(&stand_in(certificate))?, host)
}

/// Returns whether a certificate has no alternative names, and this host as its common name.
fn has_only_common_name(certificate: &CertificateDer<'_>, host: &ServerName<'_>) -> bool {
    let Some(certificate) = parse(certificate) else { return false };
    let is_host = |name: &str| match host {
        ServerName::DnsName(host) => name.eq_ignore_ascii_case(host.as_ref()),
        ServerName::IpAddress(host) => name.parse() == Ok(IpAddr::from(*host)),
        _ => false,
    };
    matches!(certificate.subject_alternative_name(), Ok(None)) && common_names(&certificate).any(is_host)
}

fn may_constrain_names(issuer: &CertificateDer<'_>) -> bool {
    !parse(issuer).is_some_and(|issuer| matches!(issuer.name_constraints(), Ok(None)))
}

#[cfg(test)]
mod tests {
    use rcgen::{GeneralSubtree, NameConstraints};

    use super::*;
    use crate::testing::{Issued, authority, named};

    fn verdict(trusted: &Issued, server: &CertificateDer<'_>, host: &str) -> Result<(), Error> {
        let verifier = ServerVerifier::new(Authorities::new(vec![trusted.der.clone()]).unwrap());
        verifier.verify_server_cert(server, &[], &host.try_into().unwrap(), &[], UnixTime::now()).map(drop)
    }

    #[test]
    fn a_server_may_present_the_trusted_certificate() {
        let mut params = authority("api");
        params.subject_alt_names = vec![rcgen::SanType::DnsName("node-1".try_into().unwrap())];
        let (self_signed, root) = (Issued::root(params.clone()), Issued::root(authority("root")));
        for own in [&self_signed, &root.issue(params.clone())] {
            assert_eq!(verdict(own, &own.der, "node-1"), Ok(()));
            assert!(verdict(own, &own.der, "node-2").is_err());
            assert!(verdict(own, &own.der, "api").is_err(), "it has alternative names");
        }
        assert!(verdict(&self_signed, &Issued::root(params.clone()).der, "node-1").is_err(), "it has another key");
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let expired = Issued::root(params);
        assert_eq!(verdict(&expired, &expired.der, "node-1"), Err(CertificateError::Expired.into()));
    }

    #[test]
    fn pinned_certificate_is_the_only_one_and_needs_no_name() {
        let root = Issued::root(authority("root"));
        let verifier = ServerVerifier::pinned(Authorities::new(vec![root.der.clone()]).unwrap());
        let accepts = |server: &CertificateDer<'_>| {
            verifier.verify_server_cert(server, &[], &"node-1".try_into().unwrap(), &[], UnixTime::now()).is_ok()
        };
        assert!(accepts(&root.der) && !accepts(&root.issue_version_1(named("node-1")).der));
    }

    #[test]
    fn version_1_server_is_matched_by_common_name() {
        let (root, same_name) = (Issued::root(authority("root")), Issued::root(authority("root")));
        for (name, host, other) in [("Node-1", "node-1", "node-2"), ("192.0.2.1", "192.0.2.1", "192.0.2.10")] {
            let server = root.issue_version_1(named(name)).der;
            assert_eq!(verdict(&root, &server, host), Ok(()));
            assert!(verdict(&root, &server, other).is_err());
            assert!(verdict(&same_name, &server, host).is_err());
        }
    }

    #[test]
    fn a_common_name_does_not_bypass_name_constraints() {
        let mut params = authority("root");
        let permitted_subtrees = vec![GeneralSubtree::DnsName("example.org".to_owned())];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        let root = Issued::root(params);
        assert!(verdict(&root, &root.issue_version_1(named("example.com")).der, "example.com").is_err());
    }
}
