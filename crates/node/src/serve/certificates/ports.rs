//! All that the parts of a node derive from its certificates.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::Context;
use muster_control::{AgentListener, Shared};
use muster_gateway::v5::{EnrollmentLines, ListenerTls, StartError};
use muster_http::{ApiTls, EnrollmentCertificate, EnrollmentLineWriter, TlsIdentity};
use muster_net::{AgentVerifier, Reloadable};
use muster_wazuh::v5::EnrollmentToken;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ServerConfig};

use super::contents::Contents;
use super::role::Role;
use super::{agent_listener, enrollment_root};
use crate::certs::{Pair, hosts_in_pem};
use crate::failure::{Exit, Failure};
use crate::serve::stream::tls::client_config;

/// Values that the parts of a node share with the reload. The configuration decides which options are set, so this
/// never changes.
#[derive(Clone)]
pub(in crate::serve) struct Ports {
    pub(in crate::serve) api: ApiTls,
    pub(in crate::serve) enrollment: Reloadable<Arc<ServerConfig>>,
    /// What the command for a new agent contains, so that it can check the enrollment port.
    pub(in crate::serve) enrollment_certificate: Reloadable<Option<EnrollmentCertificate>>,
    pub(in crate::serve) agent_verifier: Option<Reloadable<AgentVerifier>>,
    pub(in crate::serve) listener: Option<Reloadable<ListenerTls>>,
    /// What the API writes enrollment tokens with. `None`: new agents could not trust the listener.
    pub(in crate::serve) enrollment_lines: Reloadable<Option<Arc<dyn EnrollmentLineWriter>>>,
    /// Authority that agents get before an upgrade to Wazuh 5.x. `None`: they would not accept it.
    pub(in crate::serve) upgrade_authority: Reloadable<Option<String>>,
    /// What the cluster has to know about the listener before it upgrades agents.
    pub(in crate::serve) listener_facts: Reloadable<Option<Shared<AgentListener>>>,
    pub(in crate::serve) stream: Option<Reloadable<Arc<ClientConfig>>>,
    /// Floating addresses that the certificate of the API lacks.
    pub(in crate::serve) uncertified_addresses: Reloadable<Vec<IpAddr>>,
    /// Floating addresses that this certificate needs.
    addresses: Vec<IpAddr>,
    /// Authority that has signed the certificate of the listener. It stays known after that certificate has expired.
    known_authority: Option<CertificateDer<'static>>,
    /// Path before all routes of the listener.
    prefix: String,
}

impl Ports {
    /// Derives all values.
    ///
    /// # Errors
    /// Fails if a certificate cannot be used.
    pub(super) fn new(contents: &Contents, prefix: String, addresses: Vec<IpAddr>) -> Result<Self, Failure> {
        let usage = |error: anyhow::Error| Failure::new(Exit::Usage, error);
        let pair = |role| contents.pair(role).expect("the node has created a missing certificate");
        let (Pair { certificate, key }, enrollment) = (pair(Role::Api).clone(), pair(Role::Enrollment));
        let certified = hosts_in_pem(&certificate);
        let uncertified = addresses.iter().copied().filter(|address| !certified.contains(&address.to_string()));
        let api = TlsIdentity { certificate_pem: certificate, key_pem: key };
        let verifier = contents.authorities(Role::AgentCa).map(AgentVerifier::new).transpose();
        let verifier = verifier.context("enrollment.ssl_agent_ca is not usable").map_err(usage)?;
        let stream = contents.authorities(Role::Stream).map(|ca| client_config(ca, contents.pair(Role::Stream)));
        let stream = stream.transpose().context("stream.ca is not usable").map_err(usage)?;
        let mut ports = Self {
            api: api.load().map_err(muster_http::StartError::Tls)?,
            enrollment: enrollment_tls(enrollment, verifier.clone()).map_err(usage)?.into(),
            enrollment_certificate: enrollment_root::find(&enrollment.certificate, &contents.peers().ca_pem).into(),
            agent_verifier: verifier.clone().map(Reloadable::from),
            listener: None,
            enrollment_lines: Reloadable::default(),
            upgrade_authority: Reloadable::default(),
            listener_facts: Reloadable::default(),
            stream: stream.map(|config| Arc::new(config).into()),
            uncertified_addresses: Vec::from_iter(uncertified).into(),
            addresses,
            known_authority: None,
            prefix,
        };
        let Some(tls) = contents.listener() else { return Ok(ports) };
        ports.listener = Some(tls.load(verifier.as_ref()).map_err(StartError::Tls)?.into());
        ports.known_authority = tls.signer().map_err(StartError::Tls)?;
        let lines = EnrollmentLines::new(&tls, &ports.prefix).map_err(StartError::Tls)?;
        ports.enrollment_lines.set(lines.map(|lines| Arc::new(Lines(lines)) as Arc<dyn EnrollmentLineWriter>));
        match agent_listener::authority(&tls) {
            Ok(authority) => ports.upgrade_authority.set(Some(authority)),
            Err(reason) => tracing::warn!(reason, "4.x agents cannot be upgraded to Wazuh 5.x through this node"),
        }
        ports.listener_facts.set(Some(Shared::new(agent_listener::facts(&tls, &ports.prefix))));
        Ok(ports)
    }

    /// Derives all values from other certificates. No part of the node sees them before [`Ports::replace`].
    ///
    /// # Errors
    /// Fails if a certificate cannot be used.
    pub(super) fn with(&self, contents: &Contents) -> Result<Self, Failure> {
        Self::new(contents, self.prefix.clone(), self.addresses.clone())
    }

    /// Passes new values to the parts of the node.
    pub(super) fn replace(&mut self, new: Self) {
        // The pattern names each field, so that a new one cannot be forgotten.
        let Self {
            api,
            enrollment,
            enrollment_certificate,
            agent_verifier,
            listener,
            enrollment_lines,
            upgrade_authority,
            listener_facts,
            stream,
            uncertified_addresses,
            addresses: _,
            known_authority,
            prefix: _,
        } = new;
        self.api.replace(&api);
        self.uncertified_addresses.set(uncertified_addresses.get());
        self.enrollment.set(enrollment.get());
        self.enrollment_certificate.set(enrollment_certificate.get());
        replace_option(self.agent_verifier.as_ref(), agent_verifier);
        replace_option(self.listener.as_ref(), listener);
        self.enrollment_lines.set(enrollment_lines.get());
        self.upgrade_authority.set(upgrade_authority.get());
        self.listener_facts.set(listener_facts.get());
        replace_option(self.stream.as_ref(), stream);
        self.known_authority = known_authority.or(self.known_authority.take());
    }

    /// Returns the authority that agents of Wazuh 5.x got from this node.
    pub(super) fn known_authority(&self) -> Option<&CertificateDer<'static>> {
        self.known_authority.as_ref()
    }
}

fn replace_option<T: Clone>(shared: Option<&Reloadable<T>>, new: Option<Reloadable<T>>) {
    if let Some((shared, new)) = shared.zip(new) {
        shared.set(new.get());
    }
}

/// Returns the TLS configuration of the enrollment server. Without a verifier, agents need no certificate.
fn enrollment_tls(pair: &Pair, verifier: Option<AgentVerifier>) -> anyhow::Result<Arc<ServerConfig>> {
    let identity = pair.identity().context("invalid certificate or key for enrollment")?;
    let builder =
        ServerConfig::builder_with_provider(muster_net::crypto_provider()).with_safe_default_protocol_versions()?;
    let builder = match verifier {
        Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
        None => builder.with_no_client_auth(),
    };
    let mut config = builder.with_cert_resolver(identity.into_resolver());
    // An agent enrolls once, on one connection, so it never resumes a session.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Writes enrollment tokens for the API.
#[derive(Debug)]
struct Lines(EnrollmentLines);

impl EnrollmentLineWriter for Lines {
    fn write(&self, address: &str, prefix: Option<&str>, embeds_authority: bool) -> Result<EnrollmentToken, String> {
        self.0.write(address, prefix, embeds_authority).map_err(|error| error.to_string())
    }
}
