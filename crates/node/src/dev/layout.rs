//! Files and ports of a development cluster.

use std::fs::{File, OpenOptions, TryLockError};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_cli::private_files::create_dir;

use crate::config::Config;
use crate::failure::{Exit, Failure};

/// Number of nodes of a development cluster.
pub(super) const NODES: usize = 3;

/// Data directory of a node, next to its configuration file.
pub(super) const DATA_DIR: &str = "data";

/// Largest base port. The highest port in use is 27 above it.
pub(super) const LAST_BASE_PORT: u16 = u16::MAX - 27;

/// Directory and ports of a cluster.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    dir: PathBuf,
    base_port: Option<u16>,
}

/// Files and addresses of one node.
#[derive(Clone, Debug)]
pub(super) struct NodeLayout {
    /// Number of the node, from 1.
    pub(super) number: usize,
    /// Configuration file.
    pub(super) config: PathBuf,
    /// File for the output of the process.
    pub(super) log: PathBuf,
    /// Address of the API.
    pub(super) api: SocketAddr,
    /// Address for agents.
    pub(super) channel: SocketAddr,
    /// Address for enrollment.
    pub(super) enrollment: SocketAddr,
    /// Address for connections from other nodes.
    pub(super) peers: SocketAddr,
    /// Address for agents of Wazuh 5.x.
    pub(super) https_agents: SocketAddr,
}

impl Layout {
    /// Returns the layout of the cluster in this directory. If there is no cluster yet, the requested ports are used.
    ///
    /// Fails if the cluster exists and has other ports, or if its ports are unknown.
    pub(super) fn open(dir: PathBuf, requested: Option<u16>) -> Result<Self, Failure> {
        let layout = Self::new(dir, requested);
        if !layout.is_founded() {
            return Ok(layout);
        }
        let current = layout.kept_base_port().map_err(|error| Failure::new(Exit::Usage, error))?;
        if requested.is_some() && requested != current {
            let ports = current.map_or("the default ports".to_owned(), |base| format!("ports from {base}"));
            let message = format!(
                "--base-port: the cluster in {} already uses {ports}; omit the option, or use another --dir",
                layout.dir.display()
            );
            return Err(Failure::message(Exit::Usage, message));
        }
        Ok(Self { base_port: current, ..layout })
    }

    pub(super) fn new(dir: PathBuf, base_port: Option<u16>) -> Self {
        Self { dir, base_port }
    }

    /// Reserves the directory for this process, until the file is closed.
    ///
    /// Fails if another process runs the cluster.
    pub(super) fn lock(&self) -> Result<File, Failure> {
        let path = self.dir.join("lock");
        let opened = create_dir(&self.dir).and_then(|()| OpenOptions::new().create(true).append(true).open(&path));
        let file = opened.with_context(|| format!("cannot write {}", path.display()));
        let file = file.map_err(|error| Failure::new(Exit::Other, error))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {
                let message = format!(
                    "the cluster in {} is already running; stop it with Ctrl-C in its terminal, or start another one with \
                     --dir and --base-port",
                    self.dir.display()
                );
                Err(Failure::message(Exit::Port, message))
            }
            // Some file systems have no locks. Then the ports show that the cluster runs.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
        }
    }

    /// Returns whether a node was ever started in this directory.
    pub(super) fn is_founded(&self) -> bool {
        self.nodes().any(|node| node.config.with_file_name(DATA_DIR).exists())
    }

    /// Returns the configured base port, from the first node whose configuration is readable.
    ///
    /// # Errors
    /// Returns the error of the first node if no configuration is readable.
    fn kept_base_port(&self) -> anyhow::Result<Option<u16>> {
        let mut ports = self.nodes().map(|node| self.base_port_of(&node));
        ports.next().context("no nodes")?.or_else(|error| ports.find_map(Result::ok).ok_or(error))
    }

    /// Returns the configured base port of this node, or `None` for the default ports.
    fn base_port_of(&self, node: &NodeLayout) -> anyhow::Result<Option<u16>> {
        let path = &node.config;
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        let config = Config::parse(&text, path)?;
        let port = config.api.listen.first().context("no port for clients")?.port();
        let base = port.checked_sub(shift(node.number)).filter(|base| *base <= LAST_BASE_PORT);
        let is_kept =
            |base: &u16| Self::new(self.dir.clone(), Some(*base)).node(node.number).peers == config.peers.listen;
        Ok(base.filter(is_kept))
    }

    /// Returns the directory of the cluster.
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the path of the file with the id of a restored cluster.
    pub(super) fn restored_id(&self) -> PathBuf {
        self.dir.join("cluster-id")
    }

    /// Returns the path of the file with the password of the user `wazuh`.
    pub(super) fn password(&self) -> PathBuf {
        self.dir.join("password")
    }

    /// Returns the path of the certificate that all three nodes use for the API and enrollment.
    pub(super) fn server_certificate(&self) -> PathBuf {
        self.dir.join("server.pem")
    }

    /// Returns the path of the file with the keys of the simulated agents.
    pub(super) fn agent_keys(&self) -> PathBuf {
        self.dir.join("agents.keys")
    }

    /// Returns the layouts of all nodes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeLayout> {
        (1..=NODES).map(|number| self.node(number))
    }

    /// Returns the layout of one node, counted from 1.
    pub(super) fn node(&self, number: usize) -> NodeLayout {
        let dir = self.dir.join(format!("node-{number}"));
        let [api, channel, enrollment, peers, https_agents] = self.ports(number);
        NodeLayout {
            number,
            config: dir.join("muster.toml"),
            log: dir.join("muster.log"),
            api,
            channel,
            enrollment,
            peers,
            https_agents,
        }
    }

    /// Returns whether the cluster uses the default ports. Node 1 then has the ports of Wazuh.
    pub(super) fn has_default_ports(&self) -> bool {
        self.base_port.is_none()
    }

    /// Returns the ports of a node: the default ports or those that the user selected, plus 10 for each further node.
    fn ports(&self, number: usize) -> [SocketAddr; 5] {
        let ports = match self.base_port {
            None => [55000, 1514, 1515, 1516, 1517],
            Some(base) => [base, base + 4, base + 5, base + 6, base + 7],
        };
        ports.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port + shift(number))))
    }
}

/// Returns the distance between the ports of a node and those of the first node.
fn shift(number: usize) -> u16 {
    10 * u16::try_from(number - 1).expect("three nodes")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_two_servers_share_a_port() {
        for base in [None, Some(1), Some(20000), Some(LAST_BASE_PORT)] {
            let layout = Layout::new(".muster".into(), base);
            let ports: BTreeSet<u16> = layout
                .nodes()
                .flat_map(|node| [node.api, node.channel, node.enrollment, node.peers, node.https_agents])
                .map(|address| address.port())
                .collect();
            assert_eq!(ports.len(), 15, "{base:?}: {ports:?}");
        }
    }

    #[test]
    fn existing_cluster_keeps_its_ports() {
        for base in [None, Some(1510), Some(55_000), Some(LAST_BASE_PORT)] {
            let directory = tempfile::tempdir().unwrap();
            let open = |requested| Layout::open(directory.path().to_owned(), requested);
            crate::dev::secrets::prepare(&open(Some(20_000)).unwrap()).unwrap();
            let layout = open(base).unwrap();
            assert_eq!(layout.base_port, base, "there is no cluster yet");
            crate::dev::secrets::prepare(&layout).unwrap();
            std::fs::create_dir(layout.node(3).config.with_file_name(DATA_DIR)).unwrap();
            for requested in [None, base] {
                assert_eq!(open(requested).unwrap().base_port, base);
            }
            std::fs::remove_dir_all(layout.node(1).config.parent().unwrap()).unwrap();
            assert_eq!(open(None).unwrap().base_port, base, "read from another node");
            let refused = open(Some(20_000)).unwrap_err().to_string();
            let ports = base.map_or("the default ports;".to_owned(), |base| format!("ports from {base};"));
            assert!(refused.starts_with("--base-port: ") && refused.contains(&ports), "{refused}");
        }
    }
}
