//! Expiry of the certificates that this node uses, for monitoring.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// Returns the name of each certificate, and the Unix time at which it expires. `chains` has the name and the PEM text of
/// those that the node uses.
pub(super) fn expiry(chains: &[(&'static str, Option<&str>)]) -> Vec<(&'static str, i64)> {
    let with_end = |&(name, pem): &(&'static str, Option<&str>)| {
        let ends = ends(pem?);
        // While an authority is being replaced, the file contains the previous one too.
        let end = if name.ends_with("ca") { ends.max() } else { ends.min() };
        Some((name, end?))
    };
    chains.iter().filter_map(with_end).collect()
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
pub(super) fn ends(pem: &str) -> impl Iterator<Item = i64> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().filter_map(|certificate| {
        let (_, certificate) = x509_parser::parse_x509_certificate(&certificate).ok()?;
        Some(certificate.validity().not_after.timestamp())
    })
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
        let found: Vec<i64> = ends(&format!("{one}{one}")).map(|end| (end - now) / 86_400).collect();
        assert!(found.len() == 2 && found.iter().all(|days| (3649..=3650).contains(days)), "{found:?}");
    }
}
