//! Configuration of a gateway. The caller has already checked the values.

use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixDatagram;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Force, NodeName};
use muster_net::Balancer;
use muster_wazuh::v4::AgentVersion;
use muster_wazuh::v4::enrollment::Password;

use crate::events::EventsConfig;
use crate::packages::UpgradeConfig;

/// Settings of [`Gateway::start`](crate::v4::Gateway::start).
#[derive(Clone, Debug)]
pub struct GatewayConfig {
    /// Name of this node, for the log.
    pub node_name: NodeName,
    /// Host name of this node. Agents cannot enroll with this name.
    pub host_name: String,
    /// Wazuh version that this node reports to agents. Agents with a newer major or minor version are refused.
    pub manager_version: AgentVersion,
    /// Whether agents with a newer version are accepted. Default: no.
    pub allow_higher_versions: bool,
    /// The enrollment server.
    pub enrollment: EnrollmentConfig,
    /// The secure channel.
    pub channel: ChannelConfig,
    /// Sessions and liveness of connected agents.
    pub sessions: SessionConfig,
    /// Pushes of group files to agents.
    pub pushes: PushConfig,
    /// Transfer of agents to other nodes when this node is drained.
    pub drain: DrainConfig,
    /// Transfer of agents to other nodes when this node has more than its share.
    pub rebalance: RebalanceConfig,
    /// Forwarding of agent events.
    pub events: EventsConfig,
    /// Sources of upgrade packages.
    pub upgrades: UpgradeConfig,
    /// Keeps the socket `ar` of [`EventsConfig::manager_sockets`] for the next process. Default: none.
    pub socket_store: Option<Arc<dyn SocketStore>>,
}

/// Keeps the socket for active responses open between two processes of a node. The analysis daemon loses its next
/// response if the socket that it is connected to was closed.
pub trait SocketStore: std::fmt::Debug + Send + Sync {
    /// Returns the socket of the previous process, and the inode of its file.
    fn take(&self) -> Option<(UnixDatagram, u64)>;

    /// Keeps a socket for the next process, in place of an earlier one.
    fn keep(&self, socket: BorrowedFd<'_>, inode: u64);
}

/// The enrollment server.
#[derive(Clone, Debug)]
pub struct EnrollmentConfig {
    /// Address to listen on. Agents use port 1515 by default.
    pub listen: SocketAddr,
    /// Load balancers whose PROXY protocol headers are trusted. Default: none.
    pub balancers: Vec<Balancer>,
    /// Password that agents need to enroll. With `None`, enrollment needs no password.
    pub password: Option<Password>,
    /// Wrong passwords that one client network may send within `password_block`. After that, its requests are refused
    /// until this time has passed. Zero means no limit. Default: 100.
    pub failed_passwords: u32,
    /// Time window in which wrong passwords are counted. Default: 1 min.
    pub password_block: Duration,
    /// New agents that one address (IPv6: one /64 network) may enroll within `enrollments_window`. Further agents are
    /// refused. Zero means no limit. Default: 1,000.
    pub enrollments_per_address: u32,
    /// Time window in which these agents are counted. Default: 5 min.
    pub enrollments_window: Duration,
    /// Whether the certificate of an agent must match the agent's address. Default: no.
    pub verify_host: bool,
    /// Whether an agent that sends no address is registered with the address of its connection. Default: no.
    pub use_source_ip: bool,
    /// Conditions under which an enrollment replaces a registered agent with the same name or address.
    pub force: Force,
    /// Whether an agent that enrolls again and proves its previous key keeps its id, its groups and its history. Default:
    /// no, as in Wazuh.
    pub reenroll_with_key: bool,
    /// Largest number of open requests. At the limit, a new connection replaces one without a request, if the address of
    /// that one has more of them. Default: 999.
    pub max_in_flight: usize,
    /// Largest number of open requests from one address (IPv6: one /64 network). Default: 500.
    pub max_per_peer: usize,
    /// Timeout for the TLS handshake, and then for the request line. Default: 10 s each.
    pub request_within: Duration,
    /// Timeout for the commit. After it, the agent gets an error. Default: 900 ms, because some agents wait at most 1 s
    /// for the response.
    pub commit_within: Duration,
}

/// The secure channel.
#[derive(Clone, Debug)]
pub struct ChannelConfig {
    /// Address to listen on. Agents use port 1514 by default.
    pub listen: SocketAddr,
    /// Load balancers whose PROXY protocol headers are trusted, on TCP. Default: none.
    pub balancers: Vec<Balancer>,
    /// Whether agents can connect over TCP. Default: yes.
    pub tcp: bool,
    /// Whether agents can connect over UDP. Default: yes.
    pub udp: bool,
    /// Largest number of connections. Each one needs a file descriptor. Further connections are closed. Default:
    /// 200,000.
    pub max_connections: usize,
    /// Largest number of unauthenticated connections. Default: 16,384.
    pub max_unauthenticated: usize,
    /// Memory that all unauthenticated connections share, in bytes. In addition, each one has 4 KiB, and 4 KiB for
    /// messages that follow an unverified startup. A connection that needs more than the free part is closed. Default:
    /// 16 MiB.
    pub unauthenticated_backlog: usize,
    /// Timeout for the first valid startup on a connection. Default: 10 s.
    pub startup_within: Duration,
    /// Time that a started write may make no progress. An agent that gets half a frame does not continue. Default: 10
    /// s.
    pub write_within: Duration,
    /// Largest number of bytes that wait for a connection. If the agent does not read them, the connection is closed.
    /// Default: 128 KiB.
    pub write_backlog: usize,
    /// Largest number of datagram bytes that wait to be handled. One agent may use a quarter of them. Further datagrams
    /// are dropped. Default: 16 MiB.
    pub udp_backlog: usize,
    /// Receive buffer that the gateway requests from the kernel, in bytes. Default: 4 MiB.
    pub udp_receive_buffer: usize,
    /// Time after which a silent key owner loses its key to a second machine with the same key. Zero means never.
    /// Default: 60 s.
    pub connection_overtake_time: Duration,
    /// Whether the gateway rejects startups and datagrams whose counters show a possible replay. Default: yes. Wazuh
    /// accepts them by default, so an attacker can send recorded messages again.
    pub verify_msg_id: bool,
    /// Timeout for the linearizable read after an agent id that this node does not know. Default: 3 s.
    pub identify_within: Duration,
}

/// Sessions and liveness of connected agents.
#[derive(Clone, Debug)]
pub struct SessionConfig {
    /// Interval at which collected keepalives go to the other nodes or the log. Default: 5 s.
    pub seen_interval: Duration,
    /// Time without a message after which an agent is disconnected. Default: 900 s.
    pub disconnection_time: Duration,
    /// Time after which an agent is disconnected if its TCP connection has closed and it did not connect again. Zero
    /// means that only `disconnection_time` counts. Default: 120 s.
    pub lost_after: Duration,
    /// Time for which an agent must stay disconnected until this raises an alert. Default: zero.
    pub disconnection_alert_time: Duration,
    /// Largest number of agent updates in one change. Default: 4,096.
    pub batch_limit: usize,
    /// Timeout for one attempt to commit a batch. After it, the batch is proposed again. Default: 5 s.
    pub commit_within: Duration,
}

/// Transfer of agents to other nodes when this node is drained.
#[derive(Clone, Copy, Debug)]
pub struct DrainConfig {
    /// Largest number of agents that one reconnect command selects. Default: 500.
    pub at_once: usize,
    /// Delay before the next reconnect command. Default: 1 s.
    pub pause: Duration,
    /// Time after the last reconnect command, after which the remaining agents lose their sessions. Default: 90 s,
    /// because agents with default settings try another server after 50 s.
    pub within: Duration,
}

impl Default for DrainConfig {
    fn default() -> Self {
        Self { at_once: 500, pause: Duration::from_secs(1), within: Duration::from_secs(90) }
    }
}

/// Transfer of agents to other nodes when this node has more than its share.
#[derive(Clone, Copy, Debug)]
pub struct RebalanceConfig {
    /// Whether the node does this without an order of a client. Default: no, because agents with default settings are
    /// offline for 50 s while they move.
    pub automatic: bool,
    /// Number of agents that the node moves per second on average. Default: 10.
    pub per_second: u32,
    /// Time for which no node must have started, until agents return to the node that they left for its restart. With
    /// `None`, they stay. Only a node that forwards events moves them. Default: 3 minutes.
    pub return_after: Option<Duration>,
}

impl Default for RebalanceConfig {
    fn default() -> Self {
        Self { automatic: false, per_second: 10, return_after: Some(Duration::from_secs(180)) }
    }
}

/// Pushes of group files to agents.
#[derive(Clone, Copy, Debug)]
pub struct PushConfig {
    /// Largest number of pushes at the same time. Other agents wait for their next keepalive. 0 turns pushes off.
    /// Default: 64.
    pub at_once: usize,
    /// Largest number of pushes that start in one second. Most agents restart or reload after a push, so a change for
    /// all agents must not reach them at the same time. Other agents wait for their next keepalive. Default: 100.
    pub per_second: usize,
    /// Delay before the next push to an agent that did not accept the files. It doubles after each push, because a push
    /// makes most agents restart or reload. Default: 60 s.
    pub again_after: Duration,
    /// Upper limit of this delay. Default: 1 h.
    pub again_after_max: Duration,
    /// Time after a push in which the agent may reload. It gets no push in this time, and commands for its execd could
    /// be lost. Default: 15 s.
    pub settle: Duration,
}

impl Default for PushConfig {
    fn default() -> Self {
        Self {
            at_once: 64,
            per_second: 100,
            again_after: Duration::from_secs(60),
            again_after_max: Duration::from_secs(3600),
            settle: Duration::from_secs(15),
        }
    }
}

impl GatewayConfig {
    /// Returns the default settings for a node with this name and these addresses.
    pub fn new(node_name: NodeName, enrollment: SocketAddr, channel: SocketAddr) -> Self {
        Self {
            host_name: node_name.as_str().to_owned(),
            node_name,
            manager_version: AgentVersion::new(4, 14, 7),
            allow_higher_versions: false,
            enrollment: EnrollmentConfig {
                listen: enrollment,
                balancers: Vec::new(),
                password: None,
                failed_passwords: 100,
                password_block: Duration::from_secs(60),
                enrollments_per_address: 1000,
                enrollments_window: Duration::from_secs(300),
                verify_host: false,
                use_source_ip: false,
                force: Force::enrollment_default(),
                reenroll_with_key: false,
                max_in_flight: 999,
                max_per_peer: 500,
                request_within: Duration::from_secs(10),
                commit_within: Duration::from_millis(900),
            },
            channel: ChannelConfig {
                listen: channel,
                balancers: Vec::new(),
                tcp: true,
                udp: true,
                max_connections: 200_000,
                max_unauthenticated: 16_384,
                unauthenticated_backlog: 16 << 20,
                startup_within: Duration::from_secs(10),
                write_within: Duration::from_secs(10),
                write_backlog: 128 * 1024,
                udp_backlog: 16 << 20,
                udp_receive_buffer: 4 << 20,
                connection_overtake_time: Duration::from_secs(60),
                verify_msg_id: true,
                identify_within: Duration::from_secs(3),
            },
            sessions: SessionConfig {
                seen_interval: Duration::from_secs(5),
                disconnection_time: Duration::from_secs(900),
                lost_after: Duration::from_secs(120),
                disconnection_alert_time: Duration::ZERO,
                batch_limit: 4096,
                commit_within: Duration::from_secs(5),
            },
            pushes: PushConfig::default(),
            drain: DrainConfig::default(),
            rebalance: RebalanceConfig::default(),
            events: EventsConfig::default(),
            socket_store: None,
            upgrades: UpgradeConfig::default(),
        }
    }
}
