//! Configuration of the API.

mod agent_address;
mod api_settings;
mod join_signer;
mod manager_settings;
mod node_host;
mod oidc;

use std::fmt::Debug;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use muster_control::{AgentId, AgentVersion, NodeName};
use muster_net::Reloadable;
use muster_problems::Limits;
use muster_wazuh::v5::EnrollmentToken;
use tokio_util::sync::CancellationToken;

use crate::process_log::ProcessLog;
use crate::upstream::UpstreamConfig;

pub use agent_address::{AgentAddress, NotAnAgentAddress};
pub use api_settings::ApiSettings;
pub use join_signer::JoinSigner;
pub use manager_settings::{EnrollmentCertificate, ManagerSettings};
pub use node_host::NodeHost;
pub use oidc::{OidcConfig, OidcSettings};

/// What the API of one node needs: its settings, and the other parts of the process.
#[derive(Clone, Debug)]
pub struct ApiConfig {
    /// The section `[api]`.
    pub settings: ApiSettings,
    /// Name of this node.
    pub node_name: NodeName,
    /// Name of the cluster, as `GET /cluster/local/info` reports it.
    pub cluster_name: String,
    /// Wazuh version that clients see as the version of this API and of the manager. Agents with an earlier version count
    /// as outdated, and upgrades install this version by default.
    pub manager_version: AgentVersion,
    /// Limits above which something is a problem.
    pub problem_limits: Limits,
    /// Single sign-on.
    pub oidc: Option<OidcConfig>,
    /// Upstream manager for requests that muster does not support. With `None`, the node returns its own values.
    pub upstream: Option<UpstreamConfig>,
    /// Other settings of this node that clients can read.
    pub manager: ManagerSettings,
    /// Newest log lines of the process.
    pub log: ProcessLog,
    /// Restarts the process when a client requests it.
    pub restart_handler: Arc<dyn RestartHandler>,
    /// Writes enrollment tokens. With `None`, this node creates no tokens.
    pub enrollment_lines: Reloadable<Option<Arc<dyn EnrollmentLineWriter>>>,
    /// Checks upgrade packages. With `None`, upgrades through this node are not checked before they start.
    pub packages: Option<Arc<dyn PackageCheck>>,
    /// Scan results of the manager on this host. With `None`, this node cannot tell whether they are complete.
    pub scans: Option<Arc<dyn ScanDatabase>>,
    /// Signs the certificates of hosts that join. With `None`, this node accepts no join tokens.
    pub join_signer: Option<Arc<dyn JoinSigner>>,
    /// The files of this host. With `None`, no other host can copy its settings.
    pub host: Option<Arc<dyn NodeHost>>,
    /// File that passes the uncommitted audit records to the next process. With `None`, they are lost.
    pub audit_file: Option<PathBuf>,
}

/// The scans of the manager on this host.
pub trait ScanDatabase: Debug + Send + Sync {
    /// Returns what it has of one kind of an agent's results: `syscheck`, `rootcheck`, `sca`, `ciscat`, or the last
    /// segment of a path below `/syscollector`.
    fn stored<'a>(&'a self, agent: AgentId, results: &'a str) -> BoxFuture<'a, io::Result<StoredScan>>;

    /// Lets the manager scan its own host for changed files and rootkits.
    fn start_scan(&self) -> BoxFuture<'_, io::Result<()>>;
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

    /// Returns the URL of the repository, if the node has one.
    fn repository(&self) -> Option<&str>;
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
