//! Reads the files for enrollment: certificate, authorities of agents, password.

use std::sync::Arc;

use anyhow::Context;
use muster_cli::input::text_file::to_utf8;
use muster_net::AgentVerifier;
use muster_wazuh::v4::enrollment::Password;
use rustls::ServerConfig;

use super::certificate_reader::CertificateReader;
use super::tls;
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
