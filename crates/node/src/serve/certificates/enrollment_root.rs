//! The certificate with which a new agent checks the enrollment server.

use muster_cli::input::pem;
use muster_http::EnrollmentCertificate;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::parse_x509_certificate;

use super::agent_listener;

/// Returns what agents need to check the chain of the enrollment server, whose own certificate is the first. Agents trust
/// only a self-signed certificate. Returns `None` if neither the chain nor `authorities` has the one at its end.
pub(super) fn find(chain: &str, authorities: &str) -> Option<EnrollmentCertificate> {
    let read = |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect::<Vec<_>>();
    let (chain, authorities) = (read(chain), read(authorities));
    // Each certificate with its subject and its issuer.
    let names = |der: &CertificateDer<'static>| {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        Some((der.clone(), certificate.subject().as_raw().to_vec(), certificate.issuer().as_raw().to_vec()))
    };
    let known: Vec<_> = chain.iter().chain(&authorities).filter_map(names).collect();
    let path =
        std::iter::successors(known.first(), |(_, _, issuer)| known.iter().find(|(_, subject, _)| subject == issuer));
    let (root, ..) = path.take(known.len()).find(|(_, subject, issuer)| subject == issuer)?;
    let hosts = agent_listener::hosts(chain.first()?).iter().map(ToString::to_string).collect();
    Some(EnrollmentCertificate { root: pem::of_certificate(root), hosts })
}

#[cfg(test)]
mod tests {
    use muster_control::NodeId;

    use super::*;
    use crate::certs::{Authority, Pair};

    #[test]
    fn agents_get_the_self_signed_end_of_the_chain() {
        let hosts = ["node.example.com".to_owned(), "192.0.2.1".to_owned()];
        let own = Pair::self_signed(&hosts).unwrap().certificate;
        let found = find(&own, "").unwrap();
        assert_eq!((found.root.trim(), &found.hosts[..]), (own.trim(), &hosts[..]));

        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::keep(directory.path(), "test".parse().unwrap()).unwrap();
        let issued = authority.issue(NodeId::new(1), &hosts).unwrap().certificate;
        let root = std::fs::read_to_string(directory.path().join("ca.pem")).unwrap();
        assert_eq!(find(&issued, &own), None);
        assert_eq!(find(&issued, &root).unwrap().root.trim(), root.trim());
        assert_eq!(find(&(issued + &root), "").unwrap().root.trim(), root.trim());
    }
}
