//! Expiry of the certificates that this node uses, for monitoring.

use muster_control::Millis;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// When a certificate expires. Values are ordered by their ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::serve) struct Expiry {
    /// Unix time.
    pub(in crate::serve) end: i64,
    /// Time from the start of the validity to its end.
    pub(in crate::serve) lifetime: Millis,
}

/// Returns the name and the expiry of each certificate. `chains` has the name and the PEM text of those that the node uses.
pub(super) fn expiry(chains: &[(&'static str, Option<&str>)]) -> Vec<(&'static str, Expiry)> {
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
pub(super) fn ends(pem: &str) -> impl Iterator<Item = Expiry> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().filter_map(|certificate| {
        let (_, certificate) = x509_parser::parse_x509_certificate(&certificate).ok()?;
        let (start, end) =
            (certificate.validity().not_before.timestamp(), certificate.validity().not_after.timestamp());
        Some(Expiry { end, lifetime: Millis::from_secs(u64::try_from(end - start).unwrap_or_default()) })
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
        let found: Vec<i64> = ends(&format!("{one}{one}")).map(|expiry| (expiry.end - now) / 86_400).collect();
        assert!(found.len() == 2 && found.iter().all(|days| (3649..=3650).contains(days)), "{found:?}");
    }
}
