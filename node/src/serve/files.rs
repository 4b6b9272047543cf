//! Reads and checks the files that the configuration names: certificates, keys and passwords.

use muster_cli::private_files::create_dir;
use muster_gateway::v4::GatewayConfig;
use muster_http::{OidcConfig, UpstreamConfig};
use muster_notify::{NotifyConfig, ReceiverConfig};
use muster_raft::{PeerTls, ReplicaConfig};

use super::certificates::{Certificates, Expiry, NamedCertificates};
use super::https_agents::HttpsAgents;
use super::warnings::Warning;
use super::{enrollment, notify, upstream};
use crate::config::{Config, NodeConfig};
use crate::failure::{Exit, Failure};

/// Content of the files, and certificates that the node created because the configuration names none.
pub(super) struct Files {
    pub(super) agents: GatewayConfig,
    pub(super) https_agents: Option<HttpsAgents>,
    pub(super) upstream: Option<UpstreamConfig>,
    pub(super) oidc: Option<OidcConfig>,
    pub(super) certificates: Certificates,
    pub(super) notify: NotifyConfig,
    pub(super) replica: ReplicaConfig,
}

impl Files {
    /// Reads and checks the files that the configuration names. Creates nothing. Returns when the certificates expire.
    ///
    /// # Errors
    /// Returns the first error.
    pub(super) fn check(config: &Config) -> Result<Vec<(&'static str, Expiry)>, Failure> {
        let files = NamedFiles::read(config)?;
        files.certificates.check_authority(config).map_err(|error| Failure::new(Exit::Usage, error))?;
        Ok(files.certificates.expiry())
    }

    /// Reads the files. Creates the data directory and missing certificates.
    ///
    /// # Errors
    /// Returns the first error.
    pub(super) fn read(config: &Config) -> Result<Self, Failure> {
        let NamedFiles { mut certificates, mut agents, upstream, oidc, receivers } = NamedFiles::read(config)?;
        // The other nodes may have more authorities than this one. So this does not prevent the start.
        if let Err(error) = certificates.check_authority(config) {
            tracing::warn!(error = format!("{error:#}"), "other nodes may refuse the certificate of this node");
        }
        create_dir(&config.node.data_dir).map_err(|error| disk(&config.node, error))?;
        certificates.add_self_signed(config)?;
        Warning::expiring(config, &certificates.expiry()).iter().for_each(Warning::log);
        let replica = replica_config(config, certificates.peers());
        let certificates = Certificates::new(certificates, config)?;
        agents.upgrades.authority = certificates.ports().upgrade_authority.clone();
        Ok(Self {
            https_agents: HttpsAgents::new(config.https_agents.as_ref(), &agents.enrollment, certificates.ports()),
            agents,
            upstream,
            oidc,
            notify: notify::config(config, receivers, &certificates),
            certificates,
            replica,
        })
    }
}

/// Content of the files that the configuration names.
struct NamedFiles {
    certificates: NamedCertificates,
    agents: GatewayConfig,
    upstream: Option<UpstreamConfig>,
    oidc: Option<OidcConfig>,
    receivers: Vec<ReceiverConfig>,
}

impl NamedFiles {
    fn read(config: &Config) -> Result<Self, Failure> {
        let certificates = NamedCertificates::read(config)?;
        let mut agents = config.gateway.clone();
        agents.host_name = host_name().unwrap_or(agents.host_name);
        agents.enrollment.password = enrollment::password(&config.enrollment)?.or(agents.enrollment.password);
        let upstream = config.upstream.as_ref().map(upstream::config).transpose()?;
        let oidc = config.oidc.as_ref().map(|source| source.read()).transpose()?;
        let receivers = notify::receivers(config)?;
        Ok(Self { certificates, agents, upstream, oidc, receivers })
    }
}

fn replica_config(config: &Config, tls: PeerTls) -> ReplicaConfig {
    let peers = &config.peers;
    ReplicaConfig {
        cluster_id: config.cluster_id.clone(),
        node_id: config.node.id,
        node_name: config.node.name.clone(),
        data_dir: config.node.replica_dir(),
        listen: peers.listen,
        members: peers.members.clone(),
        joins: peers.joins,
        may_vote: peers.may_vote,
        tls,
        tuning: peers.tuning.clone(),
    }
}

/// Returns the host name of this machine.
fn host_name() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

fn disk(node: &NodeConfig, error: std::io::Error) -> Failure {
    let context = format!("cannot create the data directory {} of node {}", node.data_dir.display(), node.id);
    Failure::new(Exit::Disk, anyhow::Error::new(error).context(context))
}
