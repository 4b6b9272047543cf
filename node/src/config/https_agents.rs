//! Section `[https_agents]`: listener for agents of Wazuh 5.x.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use muster_gateway::v5::HttpsGatewayConfig;
use serde::{Deserialize, Serialize};

use super::TlsFiles;

/// The section as serde reads it.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RawHttpsAgents {
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) balancers: Vec<String>,
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) prefix: String,
    pub(crate) max_connections: usize,
    pub(crate) manager_sockets: Option<PathBuf>,
}

impl Default for RawHttpsAgents {
    fn default() -> Self {
        let config = HttpsGatewayConfig::new((Ipv4Addr::UNSPECIFIED, 1517).into());
        Self {
            listen: None,
            balancers: Vec::new(),
            certificate: None,
            key: None,
            ca: None,
            prefix: config.prefix,
            max_connections: config.max_connections,
            manager_sockets: None,
        }
    }
}

/// Listener for agents of Wazuh 5.x.
#[derive(Clone, Debug)]
pub struct HttpsAgentsConfig {
    /// Settings of the listener.
    pub gateway: HttpsGatewayConfig,
    /// Certificate of the listener.
    pub tls: TlsFiles,
    /// PEM file with the authority that new agents download and trust. `None`: there is none for them.
    pub authority: Option<PathBuf>,
}
