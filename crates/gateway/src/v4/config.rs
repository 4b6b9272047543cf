//! Configuration of a gateway. The caller checks the relations between its values.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::BorrowedFd;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_control::{Force, NodeName, UncommittedSessions};
use muster_net::settings::{
    DurationValue, InvalidSetting, Key, Secret, Size, Text, Texts, at_least, at_most, not_empty, positive,
};
use muster_net::{Balancer, Reloadable, section, setting};
use muster_wazuh::v4::AgentVersion;
use muster_wazuh::v4::enrollment::Password;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::events::EventsConfig;
use crate::packages::UpgradeConfig;
use crate::v4::FloatingConfig;

const FORCE: Force = Force::enrollment_default();

/// The same limit as in Wazuh.
const MAX_OVERTAKE_TIME: DurationValue = DurationValue(Duration::from_secs(3600));

/// Settings of [`Gateway::start`](crate::v4::Gateway::start).
#[derive(Clone, Debug)]
pub struct GatewayConfig {
    /// Name of this node, for the log.
    pub node_name: NodeName,
    /// Host name of this node. Agents cannot enroll with this name.
    pub host_name: String,
    /// Whether this node is a witness: it opens no port for agents, and keeps itself draining. Default: no.
    pub is_witness: bool,
    /// The enrollment server.
    pub enrollment: EnrollmentConfig,
    /// The secure channel.
    pub channel: ChannelConfig,
    /// Sessions, pushes and moves of agents.
    pub agents: AgentsConfig,
    /// Addresses that keepalived moves between the hosts.
    pub floating: FloatingConfig,
    /// The floating addresses that the API's certificate should have, but lacks. Default: none.
    pub uncertified_addresses: Reloadable<Vec<IpAddr>>,
    /// Forwarding of agent events.
    pub events: EventsConfig,
    /// Sources of upgrade packages.
    pub upgrades: UpgradeConfig,
    /// Certificate authority, in PEM, that agents get before an upgrade to Wazuh 5.x. They then check the certificate of
    /// the port for such agents. With `None`, they do not. Default: none.
    pub upgrade_authority: Reloadable<Option<String>>,
    /// Keeps the socket `ar` of [`EventsConfig::manager_sockets`] for the next process. Default: none.
    pub socket_store: Option<Arc<dyn SocketStore>>,
    /// Directory for the files that pass waiting alerts, records and losses to the next process. Default: none.
    pub state_dir: Option<PathBuf>,
    /// Gets the agents of this node whose sessions wait for a quorum, within 5 s.
    pub uncommitted: watch::Sender<UncommittedSessions>,
}

/// Keeps the socket for active responses open between two processes of a node. The analysis daemon loses its next
/// response if the socket that it is connected to was closed.
pub trait SocketStore: std::fmt::Debug + Send + Sync {
    /// Returns the socket of the previous process, and the inode of its file.
    fn take(&self) -> Option<(UnixDatagram, u64)>;

    /// Keeps a socket for the next process, in place of an earlier one.
    fn keep(&self, socket: BorrowedFd<'_>, inode: u64);

    /// Returns the active responses that the store has read from the socket while no node ran, each with its age. It
    /// returns them only once.
    fn take_responses(&self) -> Vec<(Duration, Vec<u8>)>;
}

section! {
    /// The section `[enrollment]`: the enrollment server.
    pub struct EnrollmentConfig {
        /// Address to listen on.
        #[sharing = Port]
        listen: SocketAddr = SocketAddr::from(([0, 0, 0, 0], 1515));
        /// Load balancers whose PROXY protocol headers are trusted.
        balancers: Vec<Balancer> as Texts = Vec::new();
        /// Certificate chain of the server. With `None`, the node creates one.
        #[sharing = Local]
        certificate: Option<PathBuf> = None;
        /// Private key of this certificate.
        #[sharing = Local]
        key: Option<PathBuf> = None;
        /// Authorities for the certificates of agents. With `None`, agents need no certificate.
        #[key = "ssl_agent_ca"]
        agent_ca: Option<PathBuf> = None;
        /// Whether the certificate of an agent must match the agent's address.
        #[key = "ssl_verify_host"]
        verify_host: bool = false;
        /// Password that agents need to enroll.
        password: Option<Password> as InlinePassword = None;
        /// File from which the node reads `password`, in the format of Wazuh's `authd.pass`.
        password_file: Option<PathBuf> = None;
        /// Whether a node without a password and without `ssl_agent_ca` lets every machine enroll.
        allow_no_password: bool = false;
        /// Wrong passwords that one client network may send within `password_block`. After that, its requests are
        /// refused until this time has passed. Zero means no limit.
        failed_passwords: u32 = 100;
        /// Time window in which wrong passwords are counted.
        password_block: Duration = Duration::from_secs(60) => positive;
        /// New agents that one address (IPv6: one /64 network) may enroll within `enrollments_window`. Further agents
        /// are refused. Zero means no limit.
        enrollments_per_address: u32 = 1000;
        /// Time window in which these agents are counted.
        enrollments_window: Duration = Duration::from_secs(300) => positive;
        /// Whether an agent that sends no address is registered with the address of its connection.
        use_source_ip: bool = false;
        /// Largest number of open requests. At the limit, a new connection replaces one without a request, if the
        /// address of that one has more of them.
        max_in_flight: usize = 999 => at_least(1);
        /// Largest number of open requests from one address (IPv6: one /64 network).
        max_per_peer: usize = 500 => at_least(1);
        /// Timeout for the TLS handshake, and then for the request line.
        request_within: Duration = Duration::from_secs(10) => positive;
        /// Timeout for the commit. After it, the agent gets an error. Agents wait 60 s by default.
        commit_within: Duration = Duration::from_secs(55) => positive;
        /// Whether an agent that enrolls again and proves its previous key keeps its id, its groups and its history. In Wazuh, it does not.
        reenroll_with_key: bool = false;
        /// Conditions under which an enrollment replaces a registered agent with the same name or address.
        force: Force as ForceSection = FORCE;
    }
    without keys {
        /// Whether requests are refused while the cluster has neither an import nor an agent.
        awaits_import: bool = false;
        /// Whether the record of the cluster takes the place of `password`.
        uses_cluster_password: bool = false;
    }
}

/// The form of `enrollment.password`, which no output shows.
enum InlinePassword {}

setting!([] Option<Password> as InlinePassword: Option<Secret>,
    |secret, key| secret.as_ref().map(|secret| password(secret.reveal(), key)).transpose(),
    |password| password.as_ref().map(|password| password.reveal().into()),
    muster_net::settings::Shape::Secret);

fn password(text: &str, key: &Key<'_>) -> Result<Password, InvalidSetting> {
    let rule = "expected one line of at least 3 characters";
    text.parse().ok().filter(|_| !text.contains('\r')).ok_or_else(|| key.invalid("[secret]", rule))
}

section! {
    /// The section `[enrollment.force]`, with the names that Wazuh has for these settings.
    struct ForceSection {
        enabled: bool = FORCE.enabled;
        disconnected_time_enabled: bool = FORCE.disconnected_for.is_some();
        disconnected_time: Duration = FORCE.disconnected_for.unwrap_or_default().into();
        after_registration_time: Duration = FORCE.registered_for.into();
        key_mismatch: bool = FORCE.key_mismatch;
    }
}

setting!(from ForceSection => Force);

impl ForceSection {
    fn convert(self) -> Result<Force, InvalidSetting> {
        Ok(Force {
            enabled: self.enabled,
            disconnected_for: self.disconnected_time_enabled.then_some(self.disconnected_time.into()),
            registered_for: self.after_registration_time.into(),
            key_mismatch: self.key_mismatch,
        })
    }
}

section! {
    /// The section `[channel]`: the secure channel.
    pub struct ChannelConfig {
        /// Address to listen on.
        #[sharing = Port]
        listen: SocketAddr = SocketAddr::from(([0, 0, 0, 0], 1514));
        /// Protocols over which agents can connect.
        protocol: Vec<Protocol> = vec![Protocol::Tcp, Protocol::Udp] => not_empty(r#""tcp", "udp" or both"#);
        /// Load balancers whose PROXY protocol headers are trusted, on TCP.
        balancers: Vec<Balancer> as Texts = Vec::new();
        /// Largest number of connections. Each one needs a file descriptor. Further connections are closed.
        max_connections: usize = 200_000 => at_least(1);
        /// Largest number of unauthenticated connections.
        #[key = "max_strangers"]
        max_unauthenticated: usize = 16_384 => at_least(1);
        /// Memory that all unauthenticated connections share, in bytes. In addition, each one has 4 KiB, and 4 KiB for
        /// messages that follow an unverified startup. A connection that needs more than the free part is closed.
        #[key = "strangers_backlog"]
        unauthenticated_backlog: usize as Size = 16 << 20 => at_least(Size(64 << 10));
        /// Timeout for the first valid startup on a connection.
        startup_within: Duration = Duration::from_secs(10) => positive;
        /// Time that a started write may make no progress. An agent that gets half a frame does not continue.
        write_within: Duration = Duration::from_secs(10) => positive;
        /// Largest number of bytes that wait for a connection. If the agent does not read them, the connection is
        /// closed.
        write_backlog: usize as Size = 128 * 1024 => at_least(Size(4 << 10));
        /// Timeout for the linearizable read after an agent id that this node does not know.
        identify_within: Duration = Duration::from_secs(3) => positive;
        /// Time after which a silent key owner loses its key to a second machine with the same key. Zero means never.
        connection_overtake_time: Duration = Duration::from_secs(60) => at_most(MAX_OVERTAKE_TIME);
        /// Whether the gateway rejects startups and datagrams whose counters show a possible replay. Wazuh accepts them
        /// by default, so an attacker can send recorded messages again.
        verify_msg_id: bool = true;
        /// Largest number of datagram bytes that wait to be handled. One agent may use a quarter of them. Further
        /// datagrams are dropped.
        udp_backlog: usize as Size = 16 << 20 => at_least(Size(64 << 10));
        /// Receive buffer that the gateway requests from the kernel, in bytes.
        udp_receive_buffer: usize as Size = 4 << 20 => at_least(Size(64 << 10));
    }
}

impl ChannelConfig {
    /// Returns whether agents can connect over TCP.
    pub fn has_tcp(&self) -> bool {
        self.protocol.contains(&Protocol::Tcp)
    }

    /// Returns whether agents can connect over UDP.
    pub fn has_udp(&self) -> bool {
        self.protocol.contains(&Protocol::Udp)
    }
}

/// Transport protocol of agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

setting!(plain Protocol);

section! {
    /// The section `[agents]`: sessions, pushes of group files, and moves to other nodes.
    #[derive(Copy)]
    pub struct AgentsConfig {
        /// Wazuh version that this node reports to agents. Agents with a newer major or minor version are refused.
        #[sharing = Initial]
        manager_version: AgentVersion as Text = AgentVersion::new(4, 14, 7);
        /// Whether agents with a newer version are accepted.
        allow_higher_versions: bool = false;
        /// Interval at which collected keepalives go to the other nodes or the log.
        seen_interval: Duration = Duration::from_secs(5) => positive;
        /// Time without a message after which an agent is disconnected.
        disconnection_time: Duration = Duration::from_secs(900);
        /// Time after which an agent is disconnected if its TCP connection has closed and it did not connect again.
        /// Zero means that only `disconnection_time` counts.
        lost_after: Duration = Duration::from_secs(120);
        /// Time for which an agent must stay disconnected until this raises an alert.
        disconnection_alert_time: Duration = Duration::ZERO;
        /// Largest number of agent updates in one change.
        batch_limit: usize = 4096 => at_least(1);
        /// Timeout for one attempt to commit a batch. After it, the batch is proposed again.
        commit_within: Duration = Duration::from_secs(5) => positive;
        /// Largest number of pushes at the same time. Other agents wait for their next keepalive. 0 turns pushes off.
        pushes_at_once: usize = 64;
        /// Largest number of pushes that start in one second. Most agents restart or reload after a push, so a change
        /// for all agents must not reach them at the same time. Other agents wait for their next keepalive.
        pushes_per_second: usize = 100 => at_least(1);
        /// Delay before the next push to an agent that did not accept the files. It doubles after each push, because a
        /// push makes most agents restart or reload.
        push_again_after: Duration = Duration::from_secs(60) => positive;
        /// Largest number of agents that one reconnect command of a drain selects.
        drain_at_once: usize = 500 => at_least(1);
        /// Delay before the next reconnect command.
        drain_pause: Duration = Duration::from_secs(1);
        /// Time after the last reconnect command, after which the remaining agents lose their sessions. Agents with
        /// default settings try another server after 50 s.
        drain_within: Duration = Duration::from_secs(90) => positive;
        /// Whether a node with more than its share moves agents to other nodes by itself. Agents with slow retries
        /// stay.
        rebalance: bool = false;
        /// Number of agents that the node moves per second on average.
        rebalance_per_second: u32 = 10 => at_least(1);
        /// Time for which no node must have started, until agents return to the node that they left for its restart.
        /// With zero, they stay. Only a node that forwards events moves them.
        return_after: Duration = Duration::from_secs(180);
        /// Time for which the analysis daemon must be down, until agents move to nodes with a working one. With zero,
        /// they stay.
        failover_after: Duration = Duration::from_secs(300);
    }
    without keys {
        /// Upper limit of the delay before the next push.
        push_again_after_max: Duration = Duration::from_secs(3600);
        /// Time after a push in which the agent may reload. It gets no push in this time, and commands for its execd
        /// could be lost.
        push_settle: Duration = Duration::from_secs(15);
    }
}

impl GatewayConfig {
    pub(crate) fn state_file(&self, name: &str) -> Option<PathBuf> {
        self.state_dir.as_ref().map(|directory| directory.join(name))
    }

    /// Returns the default settings for a node with this name and these addresses.
    pub fn new(node_name: NodeName, enrollment: SocketAddr, channel: SocketAddr) -> Self {
        Self {
            host_name: node_name.as_str().to_owned(),
            node_name,
            is_witness: false,
            enrollment: EnrollmentConfig { listen: enrollment, ..EnrollmentConfig::default() },
            channel: ChannelConfig { listen: channel, ..ChannelConfig::default() },
            agents: AgentsConfig::default(),
            upgrade_authority: Reloadable::default(),
            floating: FloatingConfig::default(),
            uncertified_addresses: Reloadable::default(),
            events: EventsConfig::default(),
            socket_store: None,
            state_dir: None,
            uncommitted: watch::Sender::default(),
            upgrades: UpgradeConfig::default(),
        }
    }
}
