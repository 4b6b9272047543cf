//! Starts the listener for agents of Wazuh 5.x, if the configuration names an address for it.

use std::sync::Arc;

use muster_control::{AgentListener, EnrollmentTokenId, EnrollmentTokenSecret};
use muster_gateway::events::EventForwarder;
use muster_gateway::packages::Packages;
use muster_gateway::v4::EnrollmentConfig;
use muster_gateway::v5::{EnrollmentLines, EnrollmentRules, HttpsGateway, HttpsGatewayConfig, StartError, TlsIdentity};
use muster_http::EnrollmentLineWriter;
use muster_net::AgentVerifier;
use muster_raft::Replica;
use muster_wazuh::v5::EnrollmentKey;
use prometheus_client::registry::Registry;

use super::agent_listener;
use super::certificate_reader::CertificateReader;
use crate::config::HttpsAgentsConfig;
use crate::failure::Failure;

/// Configuration of the listener, with the content of its files.
pub(super) struct HttpsAgents {
    config: HttpsGatewayConfig,
    tls: TlsIdentity,
}

impl HttpsAgents {
    /// Reads the certificate and the authority. The rules for enrollment are those of 4.x agents.
    ///
    /// # Errors
    /// Fails if a file is unreadable or contains something else.
    pub(super) fn read(
        config: &HttpsAgentsConfig,
        enrollment: &EnrollmentConfig,
        verifier: Option<AgentVerifier>,
        certificates: &mut CertificateReader,
    ) -> Result<Self, Failure> {
        let pair = certificates.pair("https_agents", &config.tls)?;
        let authority = config.authority.as_ref();
        let authority = authority.map(|path| certificates.authorities("https_agents.ca", path)).transpose()?;
        let tls = TlsIdentity { certificate_pem: pair.certificate, key_pem: pair.key, authority_pem: authority };
        tls.signer().map_err(StartError::Tls)?;
        let config = HttpsGatewayConfig { enrollment: rules(enrollment, verifier), ..config.gateway.clone() };
        Ok(Self { config, tls })
    }

    /// Returns the certificate of the listener in PEM format.
    pub(super) fn certificate(&self) -> &str {
        &self.tls.certificate_pem
    }

    /// Returns the authorities that agents download, in PEM format.
    pub(super) fn authority(&self) -> Option<&str> {
        self.tls.authority_pem.as_deref()
    }

    /// Returns what the API writes enrollment tokens with. `None`: new agents could not trust the listener.
    ///
    /// # Errors
    /// Fails if a certificate cannot be used.
    pub(super) fn enrollment_lines(&self) -> Result<Option<Arc<dyn EnrollmentLineWriter>>, Failure> {
        let lines = EnrollmentLines::new(&self.tls, &self.config.prefix).map_err(StartError::Tls)?;
        Ok(lines.map(|lines| Arc::new(Lines(lines)) as Arc<dyn EnrollmentLineWriter>))
    }

    /// Returns the authority that agents get before an upgrade to Wazuh 5.x. `None`: they would not accept it.
    pub(super) fn upgrade_authority(&self) -> Option<String> {
        let authority = agent_listener::authority(&self.tls);
        if let Err(reason) = &authority {
            tracing::warn!(reason, "agents of 4.x cannot be upgraded to Wazuh 5.x through this node");
        }
        authority.ok()
    }

    /// Returns what the cluster has to know about the listener before it upgrades agents.
    pub(super) fn facts(&self) -> AgentListener {
        agent_listener::facts(&self.tls, &self.config.prefix)
    }

    /// Opens the port. These agents get the same packages as 4.x agents, and their events go to the same analysis daemon.
    ///
    /// # Errors
    /// Fails if the port is in use, or a certificate cannot be used.
    pub(super) fn start(
        self,
        replica: &Replica,
        registry: &mut Registry,
        packages: Arc<Packages>,
        events: Arc<EventForwarder>,
    ) -> Result<HttpsGateway, Failure> {
        Ok(HttpsGateway::start(self.config, replica.clone(), registry, &self.tls, packages, events)?)
    }
}

/// Writes enrollment tokens for the API.
#[derive(Debug)]
struct Lines(EnrollmentLines);

impl EnrollmentLineWriter for Lines {
    fn write(&self, address: &str, id: EnrollmentTokenId, secret: EnrollmentTokenSecret) -> Result<String, String> {
        self.0.write(address, id, secret).map_err(|error| error.to_string())
    }
}

fn rules(enrollment: &EnrollmentConfig, verifier: Option<AgentVerifier>) -> EnrollmentRules {
    EnrollmentRules {
        password: enrollment.password.as_ref().map(|password| EnrollmentKey::of_password(password.reveal())),
        verifier,
        verify_host: enrollment.verify_host,
        failed_passwords: enrollment.failed_passwords,
        password_block: enrollment.password_block,
        enrollments_per_address: enrollment.enrollments_per_address,
        enrollments_window: enrollment.enrollments_window,
        use_source_ip: enrollment.use_source_ip,
        force: enrollment.force.clone(),
        reenroll_with_key: enrollment.reenroll_with_key,
    }
}
