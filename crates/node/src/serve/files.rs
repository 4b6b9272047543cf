//! Reads and checks the files that the configuration names: certificates, keys and passwords.

use muster_cli::input::password_file;
use muster_cli::input::text_file::to_utf8;
use muster_cli::private_files::create_dir;
use muster_gateway::v4::EnrollmentConfig;
use muster_http::{OidcConfig, OidcSettings, UpstreamConfig};
use muster_notify::{NotifyConfig, ReceiverConfig};
use muster_raft::{MemberConfig, PeerTls, Predecessor, ReplicaConfig};
use muster_wazuh::v4::enrollment::Password;

use super::certificates::{Certificates, Expiry, NamedCertificates};
use super::manager::installation;
use super::notify;
use super::tls::{authorities, certificates, of_file, secret};
use super::warnings::Warning;
use crate::config::host_files::PREDECESSORS;
use crate::config::{Config, NodeConfig, UpstreamPassword, UpstreamSource};
use crate::failure::{Exit, Failure};

/// Content of the files, and certificates that the node created because the configuration names none.
pub(super) struct Files {
    pub(super) enrollment: EnrollmentConfig,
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
        let files = NamedFiles::read(config).map_err(|failure| Failure::message(Exit::Usage, failure))?;
        files.certificates.check_authority(config).map_err(|error| Failure::new(Exit::Usage, error))?;
        Ok(files.certificates.expiry())
    }

    /// Reads the files. Creates the data directory and missing certificates.
    ///
    /// # Errors
    /// Returns the first error.
    pub(super) fn read(config: &Config) -> Result<Self, Failure> {
        let NamedFiles { mut certificates, enrollment, upstream, oidc, receivers } = NamedFiles::read(config)?;
        // The other nodes may have more authorities than this one. So this does not prevent the start.
        if let Err(error) = certificates.check_authority(config) {
            tracing::warn!(error = format!("{error:#}"), "other nodes may refuse the certificate of this node");
        }
        create_dir(&config.node.data_dir).map_err(|error| disk(&config.node, error))?;
        certificates.add_self_signed(config)?;
        Warning::expiring(config, &certificates.expiry()).iter().for_each(Warning::log);
        let replica = replica_config(config, certificates.peers());
        let certificates = Certificates::new(certificates, config)?;
        Ok(Self {
            enrollment,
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
    enrollment: EnrollmentConfig,
    upstream: Option<UpstreamConfig>,
    oidc: Option<OidcConfig>,
    receivers: Vec<ReceiverConfig>,
}

impl NamedFiles {
    fn read(config: &Config) -> Result<Self, Failure> {
        let certificates = NamedCertificates::read(config)?;
        let password = enrollment_password(&config.enrollment)?;
        let enrollment = EnrollmentConfig { password, ..config.enrollment.clone() };
        let upstream = config.upstream.as_ref().map(upstream).transpose()?;
        let oidc = config.api.oidc.as_ref().map(oidc).transpose()?;
        let receivers = notify::receivers(config)?;
        Ok(Self { certificates, enrollment, upstream, oidc, receivers })
    }
}

fn replica_config(config: &Config, tls: PeerTls) -> ReplicaConfig {
    let members = config.cluster.members.iter().cloned();
    ReplicaConfig {
        cluster_id: config.cluster.id.clone(),
        node_id: config.node.id,
        node_name: config.node.name.clone(),
        data_dir: config.node.replica_dir(),
        listen: config.peers.listen,
        members: members.map(|member| MemberConfig { node_id: member.node_id, address: member.address }).collect(),
        joins: config.cluster.join,
        founding_delay: super::founding::delay(config),
        may_vote: config.node.voter,
        resolves_only_running_nodes: installation(config).has_containers(),
        tls,
        predecessors: predecessors(&config.node),
        tuning: config.raft.clone(),
    }
}

/// Returns the nodes that `muster host restore` has replaced on this host.
fn predecessors(node: &NodeConfig) -> Vec<Predecessor> {
    let files = std::fs::read_dir(node.data_dir.join(PREDECESSORS)).into_iter().flatten().flatten();
    let read = |file: std::fs::DirEntry| {
        let cluster = file.file_name().to_str()?.parse().ok()?;
        // Replication reports a file that it cannot use.
        Some(Predecessor { cluster, pem: std::fs::read_to_string(file.path()).unwrap_or_default() })
    };
    files.filter_map(read).collect()
}

/// Returns the password from the configuration or from its file. An error does not show the content.
fn enrollment_password(config: &EnrollmentConfig) -> Result<Option<Password>, Failure> {
    let Some(path) = &config.password_file else { return Ok(config.password.clone()) };
    let password = std::fs::read(path).map_err(|error| format!("cannot read the file: {error}")).and_then(|content| {
        Password::of_file(&to_utf8(content)).map_err(|error| format!("invalid first line: {error}"))
    });
    of_file("enrollment.password_file", path, password).map(Some)
}

fn upstream(source: &UpstreamSource) -> Result<UpstreamConfig, Failure> {
    let password = match &source.password {
        UpstreamPassword::Inline(password) => password.reveal().to_owned(),
        UpstreamPassword::InFile(path) => {
            of_file("upstream.password_file", path, password_file::read(path))?.reveal().to_owned()
        }
    };
    Ok(UpstreamConfig {
        url: source.url.clone(),
        user: source.user.clone(),
        password,
        certificates_pem: certificates("upstream.ca", &source.ca)?,
        timeout: source.timeout,
        max_requests: source.max_requests,
    })
}

/// Returns the settings of single sign-on with the content of their files.
pub(crate) fn oidc(settings: &OidcSettings) -> Result<OidcConfig, Failure> {
    let client_secret = secret("api.oidc.client_secret_file", &settings.client_secret_file)?;
    let proxy_password = secret("api.oidc.proxy_password_file", &settings.proxy_password_file)?;
    Ok(OidcConfig {
        settings: settings.clone(),
        client_secret: client_secret.map(|secret| secret.trim().into()),
        certificates_pem: authorities("api.oidc.ca_file", &settings.ca_file)?,
        proxy_login: settings.proxy_user.clone().zip(proxy_password.as_deref().map(Into::into)),
    })
}

fn disk(node: &NodeConfig, error: std::io::Error) -> Failure {
    let context = format!("cannot create the data directory {} of node {}", node.data_dir.display(), node.id);
    Failure::new(Exit::Disk, anyhow::Error::new(error).context(context))
}
