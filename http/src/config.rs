//! Configuration of the API.

mod manager_settings;
mod oidc;

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use muster_control::{AgentId, AgentVersion, NodeName};
use muster_net::{Balancer, Reloadable};
use muster_problems::Limits;
use muster_wazuh::v5::EnrollmentToken;
use tokio_util::sync::CancellationToken;

use crate::node_origin::NodeOrigin;
use crate::process_log::ProcessLog;
use crate::upstream::UpstreamConfig;

pub use manager_settings::{EnrollmentCertificate, ManagerSettings, SecretText};
pub use oidc::OidcConfig;

/// Settings of the API of one node. If Wazuh has the same setting, muster uses the same default.
#[derive(Clone, Debug)]
pub struct ApiConfig {
    /// Addresses to listen on. Port 0 selects a free port.
    pub listen: Vec<SocketAddr>,
    /// Name of this node.
    pub node_name: NodeName,
    /// Name of the cluster, as `GET /cluster/local/info` reports it.
    pub cluster_name: String,
    /// Wazuh version that clients see as the version of this API and of the manager. Agents with an earlier version count
    /// as outdated, and upgrades install this version by default. Default: v4.14.7.
    pub manager_version: AgentVersion,
    /// Timeout for reads from the cluster, changes and agent queries. Default: 10 s.
    pub request_timeout: Duration,
    /// Largest request body, in bytes. 0 disables the limit. Default: 10,485,760.
    pub max_body_bytes: usize,
    /// Requests per minute of one user. Requests without a valid token count for their address. 0 disables the limit.
    /// Default: 300.
    pub requests_per_minute: u32,
    /// Failed logins after which a user name is blocked at an address. 0 disables this limit and the next one. Default:
    /// 50.
    pub failed_logins: u32,
    /// Failed logins of all user names after which an address is blocked. 0 disables the limit. Default: 200.
    pub failed_logins_per_address: u32,
    /// Duration of these blocks. Default: 300 s.
    pub login_block: Duration,
    /// Lifetime of a token. All nodes need the same value, because a node rejects tokens with another lifetime.
    /// Default: 900 s.
    pub token_lifetime: Duration,
    /// Passwords that are checked at the same time. One client may use half of them. Default: 2.
    pub logins_at_once: usize,
    /// Time after which an unsent command expires. Default: 300 s.
    pub send_within: Duration,
    /// Largest number of open connections. At the limit, a new connection replaces an unauthenticated one of the
    /// address that has most of them, or is closed at once. Default: 4096.
    pub max_connections: usize,
    /// Largest number of connections of one user, and of unauthenticated connections of one address. At most a third
    /// of `max_connections` applies. Default: 320.
    pub connections_per_user: usize,
    /// Load balancers whose PROXY protocol headers are trusted. Default: none.
    pub balancers: Vec<Balancer>,
    /// Limits above which something is a problem.
    pub problem_limits: Limits,
    /// Timeout for the TLS handshake, including the PROXY protocol header before it. Default: 10 s.
    pub handshake_timeout: Duration,
    /// Timeout for the head of a request, including the wait for its first byte. Default: 30 s.
    pub header_timeout: Duration,
    /// Time after which a connection is closed if the client reads nothing of a response. Default: 30 s.
    pub write_timeout: Duration,
    /// Largest number of clients that watch changes. One user may have a quarter. Default: 1024.
    pub max_watchers: usize,
    /// Addresses at which browsers reach the nodes. If a node fails, its web console continues with another one. Default:
    /// the addresses that the nodes have registered, with the port of this node.
    pub console_nodes: Vec<NodeOrigin>,
    /// Single sign-on. Default: none.
    pub oidc: Option<OidcConfig>,
    /// Upstream manager for requests that muster does not support. Default: none; the node returns its own values.
    pub upstream: Option<UpstreamConfig>,
    /// Other settings of this node that clients can read. Default: those of a node with a default configuration.
    pub manager: ManagerSettings,
    /// Newest log lines of the process. Default: empty.
    pub log: ProcessLog,
    /// Restarts the process when a client requests it.
    pub restart_handler: Arc<dyn RestartHandler>,
    /// Writes enrollment tokens. Default: none, so this node creates no tokens.
    pub enrollment_lines: Reloadable<Option<Arc<dyn EnrollmentLineWriter>>>,
    /// Checks upgrade packages. Default: none, so upgrades through this node are not checked before they start.
    pub packages: Option<Arc<dyn PackageCheck>>,
    /// Scan results of the manager on this host. Default: none, so this node cannot tell whether they are complete.
    pub scans: Option<Arc<dyn ScanDatabase>>,
}

/// Finds the scan results that the manager on this host has.
pub trait ScanDatabase: Debug + Send + Sync {
    /// Returns what it has of one kind of an agent's results: `syscheck`, `rootcheck`, `sca`, `ciscat`, or the last
    /// segment of a path below `/syscollector`.
    fn stored<'a>(&'a self, agent: AgentId, results: &'a str) -> BoxFuture<'a, io::Result<StoredScan>>;
}

/// One kind of scan results of one agent, on one host.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct StoredScan {
    /// Number of rows.
    pub rows: u64,
    /// Time at which they were last known to be complete, in seconds since the Unix epoch.
    pub complete_at: Option<u64>,
}

/// Checks whether this node has upgrade packages.
pub trait PackageCheck: Debug + Send + Sync {
    /// Returns the reason why none of these paths of a release has a package, or `None` if one has.
    fn missing<'a>(&'a self, paths: &'a [String]) -> BoxFuture<'a, Option<MissingPackage>>;
}

/// Reason why a node has found no package.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct MissingPackage {
    /// Text for the operator.
    pub reason: String,
    /// Whether the package is known not to exist. It may exist if, for example, the repository is down.
    pub is_certain: bool,
}

/// Writes enrollment tokens as the lines that operators give to the installers of agents.
pub trait EnrollmentLineWriter: Debug + Send + Sync {
    /// Returns a token without a credential, for agents that reach the cluster at `address`. `prefix` replaces that of
    /// the listener. With `embeds_authority`, the token has the certificate of the authority instead of its pin.
    ///
    /// # Errors
    /// With the reason, if agents could not use the address.
    fn write(&self, address: &str, prefix: Option<&str>, embeds_authority: bool) -> Result<EnrollmentToken, String>;
}

/// Restarts the process that the API runs in.
pub trait RestartHandler: Debug + Send + Sync {
    /// Requests a restart. It does not wait for it.
    ///
    /// # Errors
    /// With the reason, if the process does not restart.
    fn restart(&self) -> Result<(), String>;
}

/// Cancels the token to request a restart.
impl RestartHandler for CancellationToken {
    fn restart(&self) -> Result<(), String> {
        self.cancel();
        Ok(())
    }
}

impl ApiConfig {
    /// Returns the settings with their defaults.
    pub fn new(listen: Vec<SocketAddr>, node_name: NodeName, cluster_name: String) -> Self {
        Self {
            listen,
            node_name,
            cluster_name,
            manager_version: AgentVersion::new(4, 14, 7),
            request_timeout: Duration::from_secs(10),
            max_body_bytes: 10_485_760,
            requests_per_minute: 300,
            failed_logins: 50,
            failed_logins_per_address: 200,
            login_block: Duration::from_secs(300),
            token_lifetime: Duration::from_secs(900),
            logins_at_once: 2,
            send_within: Duration::from_secs(300),
            max_connections: 4096,
            connections_per_user: 320,
            balancers: Vec::new(),
            problem_limits: Limits::default(),
            handshake_timeout: Duration::from_secs(10),
            header_timeout: Duration::from_secs(30),
            write_timeout: Duration::from_secs(30),
            max_watchers: 1024,
            console_nodes: Vec::new(),
            oidc: None,
            upstream: None,
            manager: ManagerSettings::default(),
            log: ProcessLog::default(),
            restart_handler: Arc::new(CancellationToken::new()),
            enrollment_lines: Reloadable::default(),
            packages: None,
            scans: None,
        }
    }
}
