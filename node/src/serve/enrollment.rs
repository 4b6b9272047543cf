//! Reads the files for enrollment: certificate, authorities of agents, password.

use std::sync::Arc;

use anyhow::Context;
use muster_cli::input::pem;
use muster_cli::input::text_file::to_utf8;
use muster_http::EnrollmentCertificate;
use muster_net::AgentVerifier;
use muster_wazuh::v4::enrollment::Password;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::parse_x509_certificate;

use super::certificate_reader::CertificateReader;
use super::{agent_listener, tls};
use crate::certs::Pair;
use crate::config::EnrollmentFiles;
use crate::failure::{Exit, Failure};

/// Reads the password if the configuration names a file.
///
/// # Errors
/// Fails if the file is unreadable or contains no valid password. The error does not show the content.
pub(super) fn password(files: &EnrollmentFiles) -> Result<Option<Password>, Failure> {
    let Some(path) = &files.password else { return Ok(None) };
    let password = std::fs::read(path).map_err(|error| format!("cannot read the file: {error}")).and_then(|content| {
        Password::of_file(&to_utf8(content)).map_err(|error| format!("invalid first line: {error}"))
    });
    tls::of_file("enrollment.password_file", path, password).map(Some)
}

/// Authorities whose certificates allow agents to enroll.
pub(super) struct AgentAuthorities {
    pub(super) pem: String,
    pub(super) verifier: AgentVerifier,
}

/// Reads the authorities of agents if the configuration names a file.
///
/// # Errors
/// Fails if the authorities are invalid.
pub(super) fn authorities(
    files: &EnrollmentFiles,
    certificates: &mut CertificateReader,
) -> Result<Option<AgentAuthorities>, Failure> {
    let Some(path) = &files.agent_ca else { return Ok(None) };
    let pem = certificates.authorities("enrollment.ssl_agent_ca", path)?;
    let context = || format!("enrollment.ssl_agent_ca = {} is not usable", path.display());
    let verifier = AgentVerifier::new(&pem).with_context(context).map_err(|error| Failure::new(Exit::Usage, error))?;
    Ok(Some(AgentAuthorities { pem, verifier }))
}

/// Returns the TLS configuration of the enrollment server. Without a verifier, agents need no certificate.
///
/// # Errors
/// Fails if the certificate and key do not match.
pub(super) fn tls(pair: &Pair, verifier: Option<AgentVerifier>) -> Result<Arc<ServerConfig>, Failure> {
    let identity = pair.identity().context("invalid certificate or key for enrollment");
    let identity = identity.map_err(|error| Failure::new(Exit::Usage, error))?;
    let builder = match verifier {
        Some(verifier) => ServerConfig::builder().with_client_cert_verifier(Arc::new(verifier)),
        None => ServerConfig::builder().with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(identity.into_resolver());
    // An agent enrolls once, on one connection, so it never resumes a session.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Returns what agents need to check the chain of the enrollment server, whose own certificate is the first. Agents trust
/// only a self-signed certificate. Returns `None` if neither the chain nor `authorities` has the one at its end.
pub(super) fn certificate(chain: &str, authorities: &str) -> Option<EnrollmentCertificate> {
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
    use crate::certs::Authority;

    #[test]
    fn agents_get_the_self_signed_end_of_the_chain() {
        let hosts = ["node.example.com".to_owned(), "192.0.2.1".to_owned()];
        let own = Pair::self_signed(&hosts).unwrap().certificate;
        let found = certificate(&own, "").unwrap();
        assert_eq!((found.root.trim(), &found.hosts[..]), (own.trim(), &hosts[..]));

        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::keep(directory.path(), "test".parse().unwrap()).unwrap();
        let issued = authority.issue(NodeId::new(1), &hosts).unwrap().certificate;
        let root = std::fs::read_to_string(directory.path().join("ca.pem")).unwrap();
        assert_eq!(certificate(&issued, &own), None);
        assert_eq!(certificate(&issued, &root).unwrap().root.trim(), root.trim());
        assert_eq!(certificate(&(issued + &root), "").unwrap().root.trim(), root.trim());
    }
}
