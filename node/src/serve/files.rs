//! Reads and checks the files that the configuration names: certificates, keys and passwords.

use std::sync::Arc;

use anyhow::Context;
use muster_cli::private_files::create_dir;
use muster_gateway::v4::GatewayConfig;
use muster_http::{EnrollmentCertificate, TlsIdentity, UpstreamConfig};
use muster_notify::{NotifyConfig, ReceiverConfig};
use muster_raft::{PeerTls, ReplicaConfig};
use rustls::{ClientConfig, ServerConfig};

use super::certificate_expiry::expiry;
use super::certificate_reader::CertificateReader;
use super::enrollment::AgentAuthorities;
use super::https_agents::HttpsAgents;
use super::warnings::Warning;
use super::{enrollment, notify, stream, tls, upstream};
use crate::certs::Pair;
use crate::config::{Config, NodeConfig};
use crate::failure::{Exit, Failure};

/// Content of the files, and certificates that the node created because the configuration names none.
pub(super) struct Files {
    pub(super) agents: GatewayConfig,
    pub(super) enrollment_tls: Arc<ServerConfig>,
    pub(super) enrollment_certificate: Option<EnrollmentCertificate>,
    pub(super) https_agents: Option<HttpsAgents>,
    pub(super) api_tls: TlsIdentity,
    pub(super) upstream: Option<UpstreamConfig>,
    pub(super) stream_tls: Option<Arc<ClientConfig>>,
    pub(super) certificates: Vec<(&'static str, i64)>,
    pub(super) notify: NotifyConfig,
    pub(super) replica: ReplicaConfig,
}

impl Files {
    /// Reads and checks the files that the configuration names. Creates nothing. Returns when the certificates expire.
    ///
    /// # Errors
    /// Returns the first error.
    pub(super) fn check(config: &Config) -> Result<Vec<(&'static str, i64)>, Failure> {
        let files = NamedFiles::read(config)?;
        check_authority(config, &files.replica.tls).map_err(|error| Failure::new(Exit::Usage, error))?;
        Ok(files.expiry(config, files.api.as_ref(), files.enrollment.as_ref()))
    }

    /// Reads the files. Creates the data directory and missing certificates.
    ///
    /// # Errors
    /// Returns the first error.
    pub(super) fn read(config: &Config) -> Result<Self, Failure> {
        let mut files = NamedFiles::read(config)?;
        // The other nodes may have more authorities than this one. So this does not prevent the start.
        if let Err(error) = check_authority(config, &files.replica.tls) {
            tracing::warn!(error = format!("{error:#}"), "other nodes may refuse the certificate of this node");
        }
        create_dir(&config.node.data_dir).map_err(|error| disk(&config.node, error))?;
        let or_self_signed = |name, pair: Option<Pair>| pair.map_or_else(|| tls::self_signed(name, &config.node), Ok);
        let (api, enrollment) =
            (or_self_signed("api", files.api.take())?, or_self_signed("enrollment", files.enrollment.take())?);
        let certificates = files.expiry(config, Some(&api), Some(&enrollment));
        Warning::expiring(config, &certificates).iter().for_each(Warning::log);
        let NamedFiles { replica, agent_ca, mut agents, https_agents, upstream, stream, receivers, .. } = files;
        agents.upgrades.authority = https_agents.as_ref().and_then(HttpsAgents::upgrade_authority);
        let listener = https_agents.as_ref().map(HttpsAgents::facts);
        Ok(Self {
            agents,
            enrollment_tls: enrollment::tls(&enrollment, agent_ca.map(|authorities| authorities.verifier))?,
            enrollment_certificate: enrollment::certificate(&enrollment.certificate, &replica.tls.ca_pem),
            https_agents,
            api_tls: TlsIdentity { certificate_pem: api.certificate, key_pem: api.key },
            upstream,
            stream_tls: stream.map(|(tls, _)| tls),
            notify: notify::config(config, receivers, &certificates, listener),
            certificates,
            replica,
        })
    }
}

/// Content of the files that the configuration names.
struct NamedFiles {
    replica: ReplicaConfig,
    api: Option<Pair>,
    enrollment: Option<Pair>,
    agent_ca: Option<AgentAuthorities>,
    agents: GatewayConfig,
    https_agents: Option<HttpsAgents>,
    upstream: Option<UpstreamConfig>,
    stream: Option<(Arc<ClientConfig>, Option<Pair>)>,
    receivers: Vec<ReceiverConfig>,
}

impl NamedFiles {
    fn read(config: &Config) -> Result<Self, Failure> {
        let mut certificates = CertificateReader::default();
        let replica = replica_config(config, &mut certificates)?;
        let api = config.api_tls.as_ref().map(|files| certificates.pair("api", files)).transpose()?;
        let enrollment = config.enrollment.tls.as_ref();
        let enrollment = enrollment.map(|files| certificates.pair("enrollment", files)).transpose()?;
        let agent_ca = enrollment::authorities(&config.enrollment, &mut certificates)?;
        let verifier = agent_ca.as_ref().map(|authorities| authorities.verifier.clone());
        let mut agents = config.gateway.clone();
        agents.host_name = host_name().unwrap_or(agents.host_name);
        agents.enrollment.password = enrollment::password(&config.enrollment)?.or(agents.enrollment.password);
        let https_agents = config.https_agents.as_ref();
        let https_agents = https_agents
            .map(|https| HttpsAgents::read(https, &agents.enrollment, verifier, &mut certificates))
            .transpose()?;
        let upstream = config.upstream.as_ref().map(upstream::config).transpose()?;
        let stream = config.stream.tls.as_ref().map(|files| stream::tls::read(files, &mut certificates)).transpose()?;
        let receivers = notify::receivers(config)?;
        Ok(Self { replica, api, enrollment, agent_ca, agents, https_agents, upstream, stream, receivers })
    }

    /// Returns when each certificate expires. The node may have created those for the API and for enrollment.
    fn expiry(&self, config: &Config, api: Option<&Pair>, enrollment: Option<&Pair>) -> Vec<(&'static str, i64)> {
        let has_own_pair = config.https_agents.as_ref().is_some_and(|agents| agents.tls != config.peers.tls);
        let https_agents = self.https_agents.as_ref().filter(|_| has_own_pair);
        let stream = self.stream.as_ref().and_then(|(_, pair)| pair.as_ref());
        expiry(&[
            ("api", api.map(|pair| pair.certificate.as_str())),
            ("enrollment", enrollment.map(|pair| pair.certificate.as_str())),
            ("agent_ca", self.agent_ca.as_ref().map(|authorities| authorities.pem.as_str())),
            ("https_agents", https_agents.map(HttpsAgents::certificate)),
            ("https_agents_ca", https_agents.and_then(HttpsAgents::authority)),
            ("peers", Some(self.replica.tls.certificate_pem.as_str())),
            ("ca", Some(self.replica.tls.ca_pem.as_str())),
            ("stream", stream.map(|pair| pair.certificate.as_str())),
        ])
    }
}

fn replica_config(config: &Config, certificates: &mut CertificateReader) -> Result<ReplicaConfig, Failure> {
    let peers = &config.peers;
    let Pair { certificate, key } = certificates.pair("peers", &peers.tls)?;
    let ca_pem = certificates.authorities("peers.ca", &peers.ca)?;
    let tls = PeerTls { ca_pem, certificate_pem: certificate, key_pem: key };
    let checked = tls.check(&config.cluster_id, config.node.id).with_context(|| names(config));
    checked.map_err(|error| Failure::new(Exit::Usage, error))?;
    Ok(ReplicaConfig {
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
    })
}

/// Checks that `peers.ca` signed `peers.certificate`.
fn check_authority(config: &Config, tls: &PeerTls) -> anyhow::Result<()> {
    tls.check_authority().with_context(|| names(config))
}

fn names(config: &Config) -> String {
    let peers = &config.peers;
    format!("peers.certificate = {}, peers.ca = {}", peers.tls.certificate.display(), peers.ca.display())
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
