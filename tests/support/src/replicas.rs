//! Addresses and configuration of replicas that run inside a test.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use muster_control::NodeId;
use muster_raft::{ClusterId, MemberConfig, ReplicaConfig};

use crate::{Authority, timings};

/// Returns an address that no other process uses. Each process has its own loopback address. Outgoing connections use
/// 127.0.0.1, so they cannot take the port.
pub fn free_address() -> SocketAddr {
    static PORTS: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    (Ipv4Addr::new(127, high + 1, middle, low), PORTS.fetch_add(1, Relaxed)).into()
}

/// Returns the nodes 1 to `size`, each with a free address.
pub fn members(size: u64) -> Vec<MemberConfig> {
    (1..=size).map(|id| MemberConfig { node_id: NodeId::new(id), address: free_address().to_string() }).collect()
}

/// Returns the configuration of `node` in the cluster `test`, which starts with `members`. The node's data directory is
/// inside `directory`.
pub fn replica_config(
    node: &MemberConfig,
    members: &[MemberConfig],
    authority: &Authority,
    directory: &Path,
) -> ReplicaConfig {
    let cluster_id: ClusterId = "test".parse().expect("the cluster id is valid");
    let MemberConfig { node_id, address } = node;
    ReplicaConfig {
        tls: authority.certificate(&cluster_id, node_id.get()),
        cluster_id,
        node_id: *node_id,
        node_name: format!("node-{node_id}").parse().expect("the node name is valid"),
        data_dir: directory.join(node_id.to_string()),
        listen: address.parse().expect("the address has an IP address and a port"),
        members: members.to_vec(),
        joins: false,
        founding_delay: Duration::ZERO,
        may_vote: true,
        resolves_only_running_nodes: false,
        predecessors: Vec::new(),
        tuning: timings::tuning(),
    }
}
