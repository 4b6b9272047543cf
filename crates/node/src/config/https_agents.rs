//! The section `[https_agents]`: the listener for agents of Wazuh 5.x.

use std::net::SocketAddr;
use std::path::PathBuf;

use muster_gateway::v5::HttpsGatewayConfig;
use muster_net::settings::{InvalidSetting, Key, Texts, at_least};
use muster_net::{Balancer, section};
use muster_wazuh::v5::DEFAULT_PREFIX;

use super::cluster::PeersConfig;
use super::error::missing;
use super::tls_files::TlsFiles;

section! {
    /// Settings of the listener. Its other settings are those of 4.x agents.
    pub(crate) struct HttpsAgentsSection {
        /// `None`: the listener is off.
        listen: Option<SocketAddr> = None;
        balancers: Vec<Balancer> as Texts = Vec::new();
        certificate: Option<PathBuf> = None;
        key: Option<PathBuf> = None;
        /// Authority that new agents download and trust. `None`: there is none for them.
        ca: Option<PathBuf> = None;
        prefix: String = DEFAULT_PREFIX.to_owned() => url_path;
        max_connections: usize = HttpsGatewayConfig::MAX_CONNECTIONS => at_least(1);
        manager_sockets: Option<PathBuf> = None => directory;
    }
}

fn url_path(prefix: &str, key: &Key<'_>) -> Result<(), InvalidSetting> {
    let is_path = prefix.starts_with('/') && !prefix.ends_with('/') && !prefix.contains(['?', '#', ' ']);
    let rule = "expected a path such as \"/wazuh-manager\", or an empty string";
    if is_path || prefix.is_empty() { Ok(()) } else { Err(key.invalid(format!("{prefix:?}"), rule)) }
}

fn directory(path: &Option<PathBuf>, key: &Key<'_>) -> Result<(), InvalidSetting> {
    let socket = path.as_ref().filter(|path| path.extension().is_some_and(|extension| extension == "sock"));
    socket.map_or(Ok(()), |path| {
        Err(key.invalid(path.display(), "expected the directory of the sockets, not one of them"))
    })
}

impl HttpsAgentsSection {
    /// Checks the files. Without a certificate of its own, the listener uses the one for connections between nodes, and
    /// agents trust the same authority. While it is off, it uses no files.
    pub(super) fn check(&mut self, peers: &PeersConfig) -> Result<(), InvalidSetting> {
        TlsFiles::check("https_agents", &self.certificate, &self.key)?;
        if self.ca.is_some() && self.certificate.is_none() {
            return Err(missing("https_agents.certificate", "https_agents.ca"));
        }
        if self.listen.is_none() {
            *self = Self::default();
        } else if self.certificate.is_none() {
            self.certificate = Some(peers.certificate.clone());
            self.key = Some(peers.key.clone());
            self.ca = Some(peers.ca.clone());
        }
        Ok(())
    }

    /// Returns the certificate of the listener. `None`: it is off.
    pub(crate) fn tls(&self) -> Option<TlsFiles> {
        TlsFiles::of(&self.certificate, &self.key)
    }
}
