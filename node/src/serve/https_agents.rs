//! Starts the listener for agents of Wazuh 5.x, if the configuration names an address for it.

use std::sync::Arc;

use muster_gateway::events::EventForwarder;
use muster_gateway::packages::Packages;
use muster_gateway::v4::EnrollmentConfig;
use muster_gateway::v5::{EnrollmentRules, HttpsGateway, HttpsGatewayConfig, ListenerTls};
use muster_net::{AgentVerifier, Reloadable};
use muster_raft::Replica;
use muster_wazuh::v5::EnrollmentKey;
use prometheus_client::registry::Registry;

use super::certificates::Ports;
use crate::config::HttpsAgentsConfig;
use crate::failure::Failure;

/// Configuration of the listener, with its certificate.
pub(super) struct HttpsAgents {
    config: HttpsGatewayConfig,
    tls: Reloadable<ListenerTls>,
}

impl HttpsAgents {
    /// Returns the listener, if the node has one. The rules for enrollment are those of 4.x agents.
    pub(super) fn new(
        config: Option<&HttpsAgentsConfig>,
        enrollment: &EnrollmentConfig,
        ports: &Ports,
    ) -> Option<Self> {
        let enrollment = rules(enrollment, ports.agent_verifier.clone());
        Some(Self {
            config: HttpsGatewayConfig { enrollment, ..config?.gateway.clone() },
            tls: ports.listener.clone()?,
        })
    }

    /// Opens the port. These agents get the same packages as 4.x agents, and their events go to the same analysis daemon.
    ///
    /// # Errors
    /// Fails if the port is in use.
    pub(super) fn start(
        self,
        replica: &Replica,
        registry: &mut Registry,
        packages: Arc<Packages>,
        events: Arc<EventForwarder>,
    ) -> Result<HttpsGateway, Failure> {
        Ok(HttpsGateway::start(self.config, replica.clone(), registry, self.tls, packages, events)?)
    }
}

fn rules(enrollment: &EnrollmentConfig, verifier: Option<Reloadable<AgentVerifier>>) -> EnrollmentRules {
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
