//! Reads and validates the configuration, before the node opens a port or a data file.

mod backup;
mod error;
mod https_agents;
mod log_targets;
mod notify;
mod oidc;
mod raw;
mod relations;
mod stream;
#[cfg(test)]
mod tests;
mod unit;
mod validate;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_cli::input::Secret;
use muster_cli::input::text_file;
use muster_control::{NodeId, NodeName};
use muster_gateway::v4::GatewayConfig;
use muster_http::ApiConfig;
use muster_manager::Home;
use muster_raft::{ClusterId, MemberConfig, Tuning};
use tracing_subscriber::filter::Targets;

pub(crate) use backup::BackupConfig;
pub use error::ConfigError;
pub(crate) use https_agents::HttpsAgentsConfig;
pub(crate) use log_targets::earlier_log_target;
pub(crate) use notify::{MailSource, NotifySource, WebhookSource, WebhookUrl};
pub(crate) use oidc::OidcSource;
pub(crate) use raw::LogFormat;
use raw::RawConfig;
pub(crate) use stream::{DatagramAddress, StreamConfig, StreamTarget};

/// Configuration of one node.
#[derive(Clone, Debug)]
pub struct Config {
    /// Identity and times of this node.
    pub node: NodeConfig,
    /// Id of the cluster.
    pub cluster_id: ClusterId,
    /// Replication and connections between nodes.
    pub peers: PeersConfig,
    /// HTTP API for clients.
    pub api: ApiConfig,
    /// Certificate of the HTTP API. `None`: the node creates one.
    pub api_tls: Option<TlsFiles>,
    /// Single sign-on. `None`: it is off.
    pub(crate) oidc: Option<OidcSource>,
    /// Enrollment and the secure channel for agents.
    pub gateway: GatewayConfig,
    /// Files of the enrollment server.
    pub enrollment: EnrollmentFiles,
    /// Listener for agents of Wazuh 5.x. `None`: it is off.
    pub https_agents: Option<HttpsAgentsConfig>,
    /// Wazuh manager on this host. `None`: the node runs without one.
    pub manager: Option<Home>,
    /// Copies of the audit log and of all events for other systems.
    pub stream: StreamConfig,
    /// Scheduled backups. `None`: the node writes none.
    pub(crate) backup: Option<BackupConfig>,
    /// Wazuh manager for requests that muster does not support. `None`: the node returns its own values.
    pub upstream: Option<UpstreamSource>,
    /// Notifications by webhook and mail.
    pub notify: NotifySource,
    /// Passwords for a new cluster.
    pub users: UsersConfig,
    /// Log of the process.
    pub log: LogConfig,
    effective: RawConfig,
}

/// Identity and times of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Id in the Raft group.
    pub id: NodeId,
    /// Name that operators and clients see.
    pub name: NodeName,
    /// Host name or IP address that agents and clients use.
    pub address: String,
    /// Directory for all data of the node.
    pub data_dir: PathBuf,
    /// Time without a renewal after which the sessions of the node end.
    pub session_lease: Duration,
    /// Time limit for a clean shutdown.
    pub stop_within: Duration,
    /// `ar.conf` of the manager on this host, which lists the active responses of its analysis daemon.
    pub active_responses: Option<PathBuf>,
    /// Whether the node is meant to run without a receiver for events.
    pub may_drop_events: bool,
}

impl NodeConfig {
    /// Returns the directory of the log and the snapshots.
    pub(crate) fn replica_dir(&self) -> PathBuf {
        self.data_dir.join("raft")
    }
}

/// Replication and connections between nodes.
#[derive(Clone, Debug)]
pub struct PeersConfig {
    /// Address for connections from other nodes.
    pub listen: SocketAddr,
    /// First members of the cluster.
    pub members: Vec<MemberConfig>,
    /// Whether this node joins an existing cluster.
    pub joins: bool,
    /// Whether this node may be a voter.
    pub may_vote: bool,
    /// PEM file with the certificate authority of the cluster.
    pub ca: PathBuf,
    /// Certificate of this node for connections between nodes.
    pub tls: TlsFiles,
    /// Timeouts and limits of replication.
    pub tuning: Tuning,
}

/// Paths of a certificate chain and its private key, both in PEM format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Chain that starts with the end entity certificate.
    pub certificate: PathBuf,
    /// Private key.
    pub key: PathBuf,
}

/// Files of the enrollment server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnrollmentFiles {
    /// Certificate of the server. `None`: the node creates one.
    pub tls: Option<TlsFiles>,
    /// PEM file with the authorities for agent certificates. `None`: agents need no certificate.
    pub agent_ca: Option<PathBuf>,
    /// File with the password, in the format of Wazuh's `authd.pass`. `None`: no password, or the configuration
    /// contains it.
    pub password: Option<PathBuf>,
}

/// Address and credentials of the upstream manager's API.
#[derive(Clone, Debug)]
pub struct UpstreamSource {
    /// URL of the API.
    pub url: String,
    /// PEM file with the certificates that the node trusts.
    pub ca: PathBuf,
    /// User for all requests.
    pub user: String,
    /// Password of this user.
    pub password: UpstreamPassword,
    /// Timeout for the start of a response.
    pub timeout: Duration,
    /// Largest number of requests in flight.
    pub max_requests: usize,
}

/// Password in the configuration or in a separate file.
#[derive(Clone, Debug)]
pub enum UpstreamPassword {
    /// Password from the configuration.
    Inline(Secret),
    /// File with the password in its first line.
    InFile(PathBuf),
}

/// Passwords of the first users. The node generates missing ones.
#[derive(Clone, Debug)]
pub struct UsersConfig {
    /// Password of `wazuh`.
    pub wazuh: Option<Secret>,
    /// Password of `wazuh-wui`.
    pub wazuh_wui: Option<Secret>,
}

/// Log of the process.
#[derive(Clone, Debug)]
pub struct LogConfig {
    /// Format of a line.
    pub format: LogFormat,
    /// Levels for each crate.
    pub filter: Targets,
}

impl Config {
    /// Reads and checks a configuration file.
    ///
    /// # Errors
    /// Returns the first error, with its line or key.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let text = text_file::read(path).map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
        Self::parse(&text, path)
    }

    /// Checks the text of a configuration file. Relative paths start in the directory of `path`.
    ///
    /// # Errors
    /// Returns the first error, with its line or key.
    pub fn parse(text: &str, path: &Path) -> Result<Self, ConfigError> {
        let raw: RawConfig = toml::from_str(text).map_err(|error| ConfigError::Syntax {
            path: path.to_owned(),
            line: line_of(text, error.span().map_or(0, |span| span.start)),
            message: without_value(error.message()).replace('\n', ", "),
        })?;
        raw.validate(path.parent().unwrap_or(Path::new("")))
    }

    /// Returns the configuration as TOML, with all defaults and without secrets.
    pub fn effective(&self) -> String {
        toml::to_string(&self.effective).expect("the configuration came from TOML")
    }

    /// Returns the same configuration on one line, for the log.
    pub fn effective_line(&self) -> String {
        serde_json::to_string(&self.effective).expect("the configuration has text keys only")
    }
}

/// Removes the value from a message about a wrong type. It may be a password or a key, and the message reaches the log.
fn without_value(message: &str) -> String {
    let parts = message.strip_prefix("invalid type: ").and_then(|rest| rest.rsplit_once(", expected "));
    let Some((found, expected)) = parts else { return message.to_owned() };
    let kind = found.split(['"', '`']).next().unwrap_or_default().trim_end();
    format!("invalid type: {kind}, expected {expected}")
}

fn line_of(text: &str, position: usize) -> usize {
    text.as_bytes().iter().take(position).filter(|byte| **byte == b'\n').count() + 1
}
