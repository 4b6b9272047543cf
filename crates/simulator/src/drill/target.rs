//! The cluster under test: its nodes and addresses.

use std::fmt;
use std::time::Duration;

use muster_wazuh::v4::envelope::PING;
use tokio::time::timeout;

use crate::config::Transport;
use crate::enroll::Enroller;
use crate::release::Release;
use crate::v4::link::Link;

/// Timeout for the reply to a ping on an agent port.
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// The software that the cluster runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Product {
    #[default]
    Muster,
    Wazuh,
}

impl Product {
    /// Returns the interval between two requests of one kind. Both products allow 300 requests a minute at each API, and
    /// a Wazuh cluster has only one API.
    pub(super) fn pace(self) -> Duration {
        Duration::from_millis(if self == Self::Muster { 500 } else { 1_000 })
    }

    /// Returns the interval between two reads of event counters. muster's metrics have no rate limit.
    pub(super) fn counter_pace(self) -> Duration {
        Duration::from_millis(if self == Self::Muster { 100 } else { 500 })
    }

    /// Returns the time after which the API should show where an agent is. Wazuh's workers report every 10 s.
    pub(super) fn lag(self) -> Duration {
        Duration::from_secs(if self == Self::Muster { 2 } else { 25 })
    }

    /// Returns the timeout for agents to connect and to be listed correctly.
    pub(super) fn settle_timeout(self) -> Duration {
        Duration::from_secs(if self == Self::Muster { 30 } else { 90 })
    }
}

/// The cluster at the start of the drill.
#[derive(Debug, Default)]
pub(super) struct Target {
    pub(super) product: Product,
    /// Name and version of the product.
    pub(super) version: String,
    /// Wazuh version that the cluster reports. It refuses newer agents.
    pub(super) wazuh_version: Option<Release>,
    pub(super) nodes: Vec<Node>,
    /// Addresses that each lead to one node. If that node is unknown, the address may still turn out to be a balancer's.
    pub(super) direct: Vec<Address>,
    /// The nodes' own addresses, as far as they are known. Agents may reach them only through a balancer.
    pub(super) own: Vec<Address>,
    /// Floating addresses and load balancers.
    pub(super) shared: Vec<Address>,
    pub(super) transport: Transport,
    pub(super) not_tested: Vec<String>,
}

/// A node of the cluster.
#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) name: String,
    /// Id of a muster node.
    pub(super) id: u64,
    pub(super) host: String,
    pub(super) api: Option<String>,
    /// Whether it is the leader or the master.
    pub(super) leads: bool,
    pub(super) is_witness: bool,
    pub(super) holds_address: bool,
    /// Number of real agents that are connected to it.
    pub(super) agents: u64,
}

/// An address that agents use.
#[derive(Clone, Debug, Default)]
pub(super) struct Address {
    /// `host:port` of the secure channel.
    pub(super) channel: String,
    /// `host:port` for enrollment.
    pub(super) enrollment: Option<String>,
    /// Name of the node behind a direct address, if it is known.
    pub(super) node: Option<String>,
    pub(super) is_floating: bool,
    /// URL of the API at a floating address.
    pub(super) api: Option<String>,
}

impl Target {
    /// Returns the nodes that accept agents.
    pub(super) fn agent_nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.is_witness)
    }

    /// Returns the version of the drill's agents.
    pub(super) fn agent_version(&self) -> Release {
        self.wazuh_version.map_or(Release::LATEST, |version| version.min(Release::LATEST))
    }

    /// Returns a client that enrolls agents into a group, in a single attempt.
    ///
    /// An enrollment replaces an agent with the same name or address. The drill's names are random, and the address `any`
    /// is never a duplicate, so the drill cannot replace a real agent.
    pub(super) fn enroller(&self, server: &str, password: Option<&str>, group: &str) -> Enroller {
        Enroller::new(vec![server.to_owned()])
            .with_attempts(1, Duration::ZERO)
            .with_any_address()
            .with_releases(vec![self.agent_version()])
            .with_password(password.map(str::to_owned))
            .with_groups(Some(group.to_owned()))
    }

    /// Checks whether a server responds on an agent port. An open connection proves nothing, because proxies and the
    /// kernel of a frozen node accept it too.
    pub(super) async fn ping(&self, address: &Address) -> Result<(), String> {
        let exchange = async {
            let mut link = Link::open(self.transport, &address.channel, None).await?;
            link.send(&[PING.to_vec()]).await?;
            link.receive().await
        };
        match timeout(PING_TIMEOUT, exchange).await {
            Ok(reply) => reply.map(drop).map_err(|error| error.to_string()),
            Err(_) => Err(format!("no reply within {PING_TIMEOUT:?}")),
        }
    }
}

impl Address {
    pub(super) fn new(host: &str, port: u16, enrollment_port: u16) -> Self {
        Self { channel: join(host, port), enrollment: Some(join(host, enrollment_port)), ..Self::default() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{node} at {}", self.channel),
            None if self.is_floating => write!(f, "the floating address {}", self.channel),
            None => write!(f, "the address {}", self.channel),
        }
    }
}

/// Returns `host:port`.
pub(super) fn join(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
