//! Settings of a node that clients read in the format of a Wazuh manager. The API itself does not use them.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use muster_control::{AgentListener, Control, Force, ShortText, Timestamp};
use muster_net::Reloadable;
use muster_net::settings::Secret;
use serde::{Deserialize, Serialize};

use crate::process_log::LogLevel;

/// Settings for agents, and others that clients of the Wazuh API ask a manager for.
#[derive(Clone, Debug)]
pub struct ManagerSettings {
    /// Address for agents.
    pub channel: SocketAddr,
    /// Floating addresses of the cluster.
    pub floating_addresses: Vec<IpAddr>,
    /// Whether agents can use TCP.
    pub tcp: bool,
    /// Whether agents can use UDP.
    pub udp: bool,
    /// Whether agents with a higher version than the manager are accepted.
    pub allow_higher_versions: bool,
    /// Silence after which another machine can take over an agent key.
    pub connection_overtake_time: Duration,
    /// Silence after which an agent is disconnected.
    pub disconnection_time: Duration,
    /// Address for enrollment.
    pub enrollment: SocketAddr,
    /// Password for enrollment. `None`: agents need none.
    pub enrollment_password: Option<Secret>,
    /// Whether the record of the cluster takes the place of `enrollment_password`.
    pub uses_cluster_password: bool,
    /// Certificate for enrollment. `None`: agents cannot check it, because its authority is unknown.
    pub enrollment_certificate: Reloadable<Option<EnrollmentCertificate>>,
    /// Whether agents need a certificate of their own to enroll.
    pub needs_agent_certificate: bool,
    /// Whether an agent that names no address is registered with its source address.
    pub use_source_ip: bool,
    /// Whether the certificate of an agent must match its address.
    pub verify_host: bool,
    /// When a new agent replaces an agent with the same name or address.
    pub force: Force,
    /// Whether the events of agents go to an analysis daemon of Wazuh.
    pub has_analysis: bool,
    /// Whether the events of Wazuh 5.x agents go to the engine of a manager.
    pub has_engine: bool,
    /// File names of the certificate and the private key of the API.
    pub tls_files: [String; 2],
    /// File names of the certificate and the private key for enrollment.
    pub enrollment_files: [String; 2],
    /// File name of the authority that signs the certificates of agents.
    pub agent_ca_file: Option<String>,
    /// Level of the process log.
    pub log_level: LogLevel,
    /// Whether the process log consists of JSON objects.
    pub logs_json: bool,
}

impl ManagerSettings {
    /// Returns the password that agents need to enroll at this node.
    pub(crate) fn required_password<'a>(&'a self, control: &'a Control) -> Option<&'a str> {
        match self.uses_cluster_password {
            true => control.enrollment_access()?.password(),
            false => self.enrollment_password.as_ref().map(Secret::reveal),
        }
    }
}

impl Default for ManagerSettings {
    /// Returns the settings of a node with a default configuration.
    fn default() -> Self {
        let everywhere = |port| (Ipv4Addr::UNSPECIFIED, port).into();
        Self {
            channel: everywhere(1514),
            floating_addresses: Vec::new(),
            tcp: true,
            udp: true,
            allow_higher_versions: false,
            connection_overtake_time: Duration::from_secs(60),
            disconnection_time: Duration::from_secs(900),
            enrollment: everywhere(1515),
            enrollment_password: None,
            uses_cluster_password: false,
            enrollment_certificate: Reloadable::default(),
            needs_agent_certificate: false,
            use_source_ip: false,
            verify_host: false,
            force: Force::enrollment_default(),
            has_analysis: false,
            has_engine: false,
            tls_files: ["api.pem".to_owned(), "api.key".to_owned()],
            enrollment_files: ["enrollment.pem".to_owned(), "enrollment.key".to_owned()],
            agent_ca_file: None,
            log_level: LogLevel::Info,
            logs_json: false,
        }
    }
}

/// What an agent needs to check the certificate of the enrollment port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrollmentCertificate {
    /// Self-signed certificate at the end of the chain, in PEM format.
    pub root: String,
    /// Host names and IP addresses that the certificate names.
    pub hosts: Vec<String>,
}

impl EnrollmentCertificate {
    /// Returns whether the certificate is valid for a host name or an IP address.
    pub(crate) fn names(&self, address: &str) -> bool {
        let hosts = self.hosts.iter().map(|host| ShortText::truncated(host)).collect();
        AgentListener { hosts, expires_at: Timestamp::from_secs(0), fault: None }.names(address)
    }
}
