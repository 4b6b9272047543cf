//! Configuration of the gateway. The caller has already checked the values.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{AgentVersion, Force};
use muster_net::{AgentVerifier, Balancer, Reloadable};
use muster_spool::DiskConfig;
use muster_wazuh::v5::{DEFAULT_PREFIX, EnrollmentKey};

use crate::limits::EnrollmentLimits;

/// Newest version that agents may have. All releases with this major version use the same protocol.
pub(crate) const NEWEST_AGENT: AgentVersion = AgentVersion::new(5, u32::MAX, 0);

/// Settings of [`HttpsGateway::start`](crate::v5::HttpsGateway::start).
#[derive(Clone, Debug)]
pub struct HttpsGatewayConfig {
    /// Address to listen on. Agents use port 1517 by default.
    pub listen: SocketAddr,
    /// Load balancers whose PROXY protocol headers are trusted. Default: none.
    pub balancers: Vec<Balancer>,
    /// Path before all routes. It starts with `/`, or is empty. Agents that were upgraded from 4.x use only the
    /// default. Default: `/wazuh-manager`.
    pub prefix: String,
    /// Largest number of open connections. At the limit, a new connection replaces an unauthenticated one. Default:
    /// 16,384.
    pub max_connections: usize,
    /// Largest number of connections of one agent. It never has more than half of `max_connections`. Default: 16.
    pub agent_connections: usize,
    /// Timeout for the TLS handshake, and then for the head of each request. Default: 10 s each.
    pub request_within: Duration,
    /// Timeout for the body of a request and its response. Default: 30 s.
    pub respond_within: Duration,
    /// Time that a started write may make no progress. Default: 10 s.
    pub write_within: Duration,
    /// Memory for batches of events that are being received, in bytes. Above it, agents keep their events and
    /// send them later. Default: 256 MiB.
    pub event_bytes: usize,
    /// Part of `event_bytes` that one agent may use. Default: 8 MiB, which is twice the largest batch.
    pub agent_event_bytes: usize,
    /// Timeout for a linearizable read. After it, the agent gets status 503. It must be shorter than the 10 s for which
    /// agents wait. Default: 3 s.
    pub read_within: Duration,
    /// Interval between two reports about all agents to the log. It must be shorter than the shortest limit for silent
    /// agents in notifications, which is 60 s. Default: 30 s.
    pub report_interval: Duration,
    /// Rules for enrollment.
    pub enrollment: EnrollmentRules,
    /// Largest number of agents that download a package from this node at the same time. Other agents wait.
    /// Default: 16.
    pub max_downloads: usize,
    /// Forwarding of events to the engine.
    pub engine: EngineConfig,
    /// Name of the cluster. Agents put it into their state, and a manager accepts only its own. Default: `wazuh`.
    pub cluster_name: String,
    /// Wazuh 5.0 manager beside the node. With `None`, the node drops the state and the reports of agents. Default: none.
    pub manager: Option<ManagerConfig>,
}

/// A Wazuh 5.0 manager beside the node.
#[derive(Clone, Debug)]
pub struct ManagerConfig {
    /// Directory with its Unix sockets.
    pub sockets: PathBuf,
    /// Directory for its active responses that wait for agents.
    pub task_directory: PathBuf,
    /// Timeout for its response to a session with state. Default: 20 s.
    pub state_within: Duration,
    /// Memory for state and reports that wait for it, in bytes. Default: 256 MiB.
    pub state_bytes: usize,
    /// Largest number of sessions and reports that wait for it. Default: 256.
    pub max_requests: usize,
}

impl ManagerConfig {
    /// Returns the default settings for these directories.
    pub fn new(sockets: PathBuf, task_directory: PathBuf) -> Self {
        Self {
            sockets,
            task_directory,
            state_within: Duration::from_secs(20),
            state_bytes: 256 << 20,
            max_requests: 256,
        }
    }
}

/// Forwarding of events to the engine of a Wazuh 5.0 manager.
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// Unix socket on which the engine accepts events. Default: none.
    pub socket: Option<PathBuf>,
    /// Largest number of bytes that wait for the engine in memory. Default: 64 MiB.
    pub backlog: usize,
    /// Files for batches that wait for the engine. With `None`, they wait only in memory. Default: none.
    pub spool: Option<DiskConfig>,
}

/// Rules for the enrollment of agents. They are the same as for 4.x agents.
#[derive(Clone, Debug)]
pub struct EnrollmentRules {
    /// Key from the password that agents need. With `None`, they need no password.
    pub password: Option<EnrollmentKey>,
    /// Whether the record of the cluster takes the place of `password`. Default: no.
    pub uses_cluster_password: bool,
    /// Verifier of the certificate that a new agent needs, unless it has an enrollment token. With `None`, it needs no
    /// certificate.
    pub verifier: Option<Reloadable<AgentVerifier>>,
    /// Whether this certificate must match the agent's address. Default: no.
    pub verify_host: bool,
    /// Limits of each address. A node passes those of port 1515. Default: 100 wrong passwords in 1 min, and 1,000 agents
    /// in 5 min.
    pub limits: Arc<EnrollmentLimits>,
    /// Whether an agent that names no address is registered with the address of its connection. Default: no.
    pub use_source_ip: bool,
    /// Conditions under which an enrollment replaces a registered agent with the same name or address.
    pub force: Force,
    /// Whether an agent that proves its previous key keeps its id, its groups and its history. Default: no.
    pub reenroll_with_key: bool,
}

impl Default for EnrollmentRules {
    fn default() -> Self {
        Self {
            password: None,
            uses_cluster_password: false,
            verifier: None,
            verify_host: false,
            limits: Arc::new(EnrollmentLimits::new((100, Duration::from_secs(60)), (1000, Duration::from_secs(300)))),
            use_source_ip: false,
            force: Force::enrollment_default(),
            reenroll_with_key: false,
        }
    }
}

impl HttpsGatewayConfig {
    /// Default of `max_connections`.
    pub const MAX_CONNECTIONS: usize = 16_384;

    /// Returns the default settings for this address.
    pub fn new(listen: SocketAddr) -> Self {
        Self {
            listen,
            balancers: Vec::new(),
            prefix: DEFAULT_PREFIX.to_owned(),
            max_connections: Self::MAX_CONNECTIONS,
            agent_connections: 16,
            request_within: Duration::from_secs(10),
            respond_within: Duration::from_secs(30),
            write_within: Duration::from_secs(10),
            event_bytes: 256 << 20,
            agent_event_bytes: 8 << 20,
            read_within: Duration::from_secs(3),
            report_interval: Duration::from_secs(30),
            enrollment: EnrollmentRules::default(),
            max_downloads: 16,
            engine: EngineConfig { socket: None, backlog: 64 << 20, spool: None },
            cluster_name: "wazuh".to_owned(),
            manager: None,
        }
    }
}
