//! Starts the listener for agents of Wazuh 5.x, if the configuration names an address for it.

use muster_gateway::v4::{EnrollmentConfig, Gateway};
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

    /// Opens the port. These agents share the packages, the analysis daemon and the limits of enrollment with 4.x agents.
    ///
    /// # Errors
    /// Fails if the port is in use.
    pub(super) fn start(
        mut self,
        replica: &Replica,
        registry: &mut Registry,
        v4: &Gateway,
    ) -> Result<HttpsGateway, Failure> {
        self.config.enrollment.limits = v4.enrollment_limits();
        let (packages, events) = (v4.packages(), v4.event_forwarder());
        Ok(HttpsGateway::start(self.config, replica.clone(), registry, self.tls, packages, events)?)
    }
}

fn rules(enrollment: &EnrollmentConfig, verifier: Option<Reloadable<AgentVerifier>>) -> EnrollmentRules {
    EnrollmentRules {
        password: enrollment.password.as_ref().map(|password| EnrollmentKey::of_password(password.reveal())),
        verifier,
        verify_host: enrollment.verify_host,
        use_source_ip: enrollment.use_source_ip,
        force: enrollment.force.clone(),
        reenroll_with_key: enrollment.reenroll_with_key,
        ..EnrollmentRules::default()
    }
}
