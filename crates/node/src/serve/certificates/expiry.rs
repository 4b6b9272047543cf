//! Expiry of the certificates that this node uses, for monitoring.

use muster_control::Millis;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

/// When a certificate expires. Values are ordered by their ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::serve) struct Expiry {
    /// Unix time.
    pub(in crate::serve) end: i64,
    /// Time from the start of the validity to its end.
    pub(in crate::serve) lifetime: Millis,
}

impl Expiry {
    fn of(certificate: &X509Certificate<'_>) -> Self {
        let (start, end) =
            (certificate.validity().not_before.timestamp(), certificate.validity().not_after.timestamp());
        Self { end, lifetime: Millis::from_secs(u64::try_from(end - start).unwrap_or_default()) }
    }
}

/// Returns the expiry of a file with authorities. While an authority is being replaced, the file contains both. The one that
/// has issued a certificate in `chain` counts. If there is none, or there are several, the last end counts.
pub(super) fn of_authorities(authorities: &str, chain: &str) -> Option<Expiry> {
    // Authorities of one cluster have the same name, and differ in their keys.
    let issuers = read(chain, |certificate| {
        let key = certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(issuer) => issuer.key_identifier.as_ref().map(|id| id.0.to_vec()),
            _ => None,
        });
        (certificate.issuer().as_raw().to_vec(), key)
    });
    let found = read(authorities, |authority| {
        let own_key = authority.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        });
        let name = authority.subject().as_raw();
        let has_issued = issuers.iter().any(|(issuer, key)| issuer == name && (key.is_none() || *key == own_key));
        (has_issued, Expiry::of(authority))
    });
    found.into_iter().max().map(|(_, expiry)| expiry)
}

/// Returns the configuration key of the certificate with this name.
pub(in crate::serve) fn setting(name: &str) -> String {
    match name {
        "ca" => "peers.ca".to_owned(),
        "agent_ca" => "enrollment.ssl_agent_ca".to_owned(),
        "https_agents_ca" => "https_agents.ca".to_owned(),
        "stream_ca" => "stream.ca".to_owned(),
        name => format!("{name}.certificate"),
    }
}

/// Returns the end of each certificate in a PEM text.
pub(super) fn ends(pem: &str) -> impl Iterator<Item = Expiry> {
    read(pem, Expiry::of).into_iter()
}

/// Returns a value for each certificate in a PEM text.
fn read<T>(pem: &str, value: impl Fn(&X509Certificate<'_>) -> T) -> Vec<T> {
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten();
    certificates.filter_map(|der| x509_parser::parse_x509_certificate(&der).ok().map(|(_, it)| value(&it))).collect()
}

#[cfg(test)]
mod tests {
    use std::time::{SystemTime, UNIX_EPOCH};

    use super::*;
    use crate::certs::Pair;

    #[test]
    fn expiry_covers_each_certificate_of_a_chain() {
        let one = Pair::self_signed(&["localhost".to_owned()]).unwrap().certificate;
        let now = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()).unwrap();
        let found: Vec<i64> = ends(&format!("{one}{one}")).map(|expiry| (expiry.end - now) / 86_400).collect();
        assert!(found.len() == 2 && found.iter().all(|days| (3649..=3650).contains(days)), "{found:?}");
    }

    #[test]
    fn authority_that_has_issued_the_certificate_counts() {
        let authority = |year: i32| {
            let (key, mut params) = (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::default());
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            params.not_after = rcgen::date_time_ymd(year, 1, 1);
            (params.self_signed(&key).unwrap().pem(), rcgen::Issuer::new(params, key))
        };
        let ((old, old_issuer), (new, new_issuer)) = (authority(2040), authority(2050));
        let both = format!("{old}{new}");
        for (pem, issuer) in [(&old, &old_issuer), (&new, &new_issuer)] {
            let mut params = rcgen::CertificateParams::default();
            params.use_authority_key_identifier_extension = true;
            let issued = params.signed_by(&rcgen::KeyPair::generate().unwrap(), issuer).unwrap().pem();
            assert_eq!(of_authorities(&both, &issued), ends(pem).next());
        }
        assert_eq!(of_authorities(&both, ""), ends(&new).next());
    }
}
