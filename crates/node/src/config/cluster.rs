//! The sections that place a node in its cluster: `[node]`, `[cluster]` and `[peers]`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use muster_control::{NodeId, NodeName};
use muster_net::host::{host, host_and_port};
use muster_net::settings::{InvalidSetting, Key, Text, positive};
use muster_net::{section, setting};
use muster_raft::ClusterId;

use super::error::relation;
use super::tls_files::TlsFiles;

/// The form of a node id.
enum Number {}

setting!([] NodeId as Number: u64, |id, _| Ok(NodeId::new(*id)), |id| id.get());

/// The form of a host name or an IP address.
enum Host {}

setting!([] String as Host: String,
    |text, key| host(text).map_err(|rule| key.invalid(format!("{text:?}"), rule)),
    |text| text.clone());

section! {
    /// Identity and times of a node.
    pub(crate) struct NodeConfig {
        /// Id in the Raft group.
        #[sharing = Local]
        id: NodeId as Number;
        /// Name that operators and clients see.
        #[sharing = Local]
        name: NodeName as Text;
        /// Address that agents and clients use.
        #[sharing = Local]
        address: String as Host;
        #[sharing = Local]
        data_dir: PathBuf;
        /// Whether this node may be a voter.
        #[sharing = Local]
        voter: bool = true;
        /// Whether this node only votes and serves clients: it has no manager, and opens no port for agents.
        #[sharing = Local]
        witness: bool = false;
        /// Time without a renewal after which the sessions of the node end.
        session_lease: Duration = Duration::from_secs(10) => positive;
        /// Time limit for a clean shutdown.
        stop_within: Duration = Duration::from_secs(10) => positive;
        /// Sections in which this host differs from the others on purpose. They are no problem, and are not copied.
        #[omit_if = "Vec::is_empty"]
        #[sharing = Local]
        own_settings: Vec<String> = Vec::new() => shared_sections;
    }
}

fn shared_sections(names: &[String], key: &Key<'_>) -> Result<(), InvalidSetting> {
    let known = super::shared_settings::section_names();
    match names.iter().find(|name| !known.contains(name)) {
        Some(name) => Err(key.invalid(format!("{name:?}"), format!("expected some of {}", known.join(", ")))),
        None => Ok(()),
    }
}

impl NodeConfig {
    /// Returns the directory of the log and the snapshots.
    pub(crate) fn replica_dir(&self) -> PathBuf {
        self.data_dir.join("raft")
    }
}

section! {
    /// The cluster of the node.
    pub(crate) struct ClusterConfig {
        #[sharing = Initial]
        id: ClusterId as Text;
        /// Name that Wazuh's clients and agents see.
        #[sharing = Initial]
        name: String = "wazuh".to_owned();
        /// Whether this node joins an existing cluster.
        #[sharing = Local]
        join: bool = false;
        /// First members of the cluster.
        #[sharing = Local]
        members: Vec<Member>;
    }
}

section! {
    /// One of `cluster.members`.
    pub(crate) struct Member {
        #[key = "id"]
        node_id: NodeId as Number;
        address: String;
    }
}

impl ClusterConfig {
    /// Checks that `node` can start or join this cluster.
    pub(super) fn check(&self, node: &NodeConfig) -> Result<(), InvalidSetting> {
        if self.name.is_empty() {
            return Err(InvalidSetting::new("cluster.name", "\"\"", "must not be empty"));
        }
        let (key, mut ids, mut addresses) = ("cluster.members", BTreeSet::new(), BTreeSet::new());
        for Member { node_id, address } in &self.members {
            if node_id.get() == 0 || !ids.insert(node_id.get()) {
                return Err(InvalidSetting::new(key, format!("id {node_id}"), "ids must be unique and at least 1"));
            }
            host_and_port(address).map_err(|rule| InvalidSetting::new(key, address, rule))?;
            if !addresses.insert(address) {
                return Err(InvalidSetting::new(key, address, "addresses must be unique"));
            }
        }
        let is_alone = ids.iter().all(|id| *id == node.id.get());
        if self.join && is_alone {
            return Err(InvalidSetting(format!(
                "{key} must list at least one other node, because cluster.join is set"
            )));
        }
        if !self.join && !ids.contains(&node.id.get()) {
            let (id, ids) = (node.id.to_string(), format!("{:?}", Vec::from_iter(ids)));
            let why = "to add this node to a running cluster, set cluster.join = true";
            return Err(relation(("node.id", id), "one of the ids in", (key, ids), why));
        }
        if is_alone && !node.voter {
            return Err(InvalidSetting::new("node.voter", false, "the only member of a cluster must be a voter"));
        }
        Ok(())
    }
}

section! {
    /// Connections between nodes.
    pub(crate) struct PeersConfig {
        listen: SocketAddr = SocketAddr::from(([0, 0, 0, 0], 1516));
        /// Certificate authority of the cluster.
        ca: PathBuf;
        /// Private key of this authority. `None`: the node signs no certificates.
        ca_key: Option<PathBuf> = None;
        certificate: PathBuf;
        key: PathBuf;
    }
}

impl PeersConfig {
    /// Returns the certificate of this node.
    pub(crate) fn tls(&self) -> TlsFiles {
        TlsFiles { certificate: self.certificate.clone(), key: self.key.clone() }
    }
}
