//! Directories, addresses and configuration of a node.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use muster_control::NodeId;
use muster_node::{Authority, Pair};
use toml::{Table, Value, toml};

use crate::cluster::ports::Ports;
use crate::cluster::settings::Settings;
use crate::faults::test_network::Host;

/// Password of all API users.
pub const PASSWORD: &str = "Tests.of.muster.1";

/// Number of ports of one node.
const PORTS: u16 = 5;

/// Directories and addresses of a node.
#[derive(Clone, Debug)]
pub struct NodeLayout {
    /// Number in the cluster, from 0. The node id is one higher.
    pub number: usize,
    /// Directory for configuration and certificates.
    pub dir: PathBuf,
    /// Data directory.
    pub data_dir: PathBuf,
    /// Address of the API.
    pub api: SocketAddr,
    /// Address of the agent channel.
    pub channel: SocketAddr,
    /// Address for enrollment.
    pub enrollment: SocketAddr,
    /// Address for the other nodes.
    pub peers: SocketAddr,
    /// Address for agents of Wazuh 5.x, if [`Settings::with_https_agents`] turns them on.
    pub https_agents: Option<SocketAddr>,
    /// Network of this node, if it has its own. `peers` is an address in that network. The other addresses are on
    /// loopback, both there and on this machine.
    pub host: Option<Host>,
}

impl NodeLayout {
    pub(crate) fn new(number: usize, root: &Path, settings: &Settings, ports: &Ports) -> Self {
        let first = u16::try_from(number).expect("the number of nodes is small") * PORTS;
        let dir = root.join(format!("node-{}", number + 1));
        let data_root = settings.data_of.get(&number).or(settings.data_root.as_ref());
        let data_root = data_root.map(|root| root.join(format!("node-{}", number + 1)));
        let host = (!settings.hosts.is_empty()).then(|| settings.hosts[number]);
        let mut peers = ports.address(first + 3);
        if let Some(host) = host {
            peers.set_ip(host.address.into());
        }
        Self {
            number,
            data_dir: data_root.unwrap_or_else(|| dir.join("data")),
            dir,
            api: ports.address(first),
            channel: ports.address(first + 1),
            enrollment: ports.address(first + 2),
            peers,
            https_agents: settings.has_https_agents.then(|| ports.address(first + 4)),
            host,
        }
    }

    /// Returns the node id.
    pub fn id(&self) -> NodeId {
        NodeId::new(self.number as u64 + 1)
    }

    /// Returns the node name.
    pub fn name(&self) -> String {
        format!("node-{}", self.id())
    }

    /// Returns the path of the configuration file.
    pub fn config(&self) -> PathBuf {
        self.dir.join("muster.toml")
    }

    /// Issues new node certificates from `authority`, and replaces the earlier ones.
    ///
    /// # Panics
    /// If they cannot be created or written.
    pub fn certify(&self, authority: &Authority) {
        let hosts = ["127.0.0.1".to_owned()];
        let pair = authority.issue(self.id(), &hosts).expect("the certificate can be created");
        pair.save(&self.dir, "peer").expect("the directory is writable");
        fs::write(self.dir.join("ca.pem"), authority.certificate()).expect("the directory is writable");
    }

    /// Writes the configuration file.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn configure(&self, cluster_id: &str, members: &[NodeLayout], settings: &Settings) {
        let member = |layout: &NodeLayout| {
            let (id, address) = (layout.number as i64 + 1, layout.peers.to_string());
            Value::Table(Table::from_iter([("id".to_owned(), id.into()), ("address".to_owned(), address.into())]))
        };
        let mut config = toml! {
            [node]
            address = "127.0.0.1"
            [cluster]
            [peers]
            ca = "ca.pem"
            certificate = "peer.pem"
            key = "peer.key"
            [raft]
            disk_reserve = "16MiB"
            [api]
            certificate = "../server.pem"
            key = "../server.key"
            requests_per_minute = 0
            [enrollment]
            allow_no_password = true
            [users]
        };
        for (key, value) in [
            ("node.id", Value::from(self.number as i64 + 1)),
            ("node.name", self.name().into()),
            ("node.data_dir", self.data_dir.display().to_string().into()),
            ("cluster.id", cluster_id.into()),
            ("cluster.members", Value::Array(members.iter().map(member).collect())),
            ("peers.listen", self.peers.to_string().into()),
            ("api.listen", Value::Array(vec![self.api.to_string().into()])),
            ("channel.listen", self.channel.to_string().into()),
            ("enrollment.listen", self.enrollment.to_string().into()),
            ("users.wazuh_password", PASSWORD.into()),
            ("users.wazuh_wui_password", PASSWORD.into()),
        ] {
            Settings::default().with(key, value).apply(&mut config);
        }
        if let Some(address) = self.https_agents {
            Settings::default().with("https_agents.listen", address.to_string()).apply(&mut config);
        }
        if settings.voters.is_some_and(|voters| self.number >= voters) {
            Settings::default().with("node.voter", false).apply(&mut config);
        }
        settings.apply(&mut config);
        // The last release refuses this key, even with its default.
        let enrollment = config["enrollment"].as_table_mut().expect("the section is a table");
        enrollment.retain(|key, value| key != "allow_no_password" || value.as_bool() == Some(true));
        fs::write(self.config(), config.to_string()).expect("the directory is writable");
    }
}

/// Creates the API certificate, which all nodes share, and returns it in PEM.
pub(crate) fn server_certificate(root: &Path) -> String {
    let pair = Pair::self_signed(&["127.0.0.1".to_owned()]).expect("the certificate can be created");
    pair.save(root, "server").expect("the directory is writable");
    pair.certificate
}
