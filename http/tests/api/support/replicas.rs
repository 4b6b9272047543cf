//! The replicas behind a test: two voters. A random number decides which of them is the leader.

use std::path::Path;

use muster_control::NodeId;
use muster_raft::{MemberConfig, MembersChange, Replica, ReplicaConfig};
use muster_test_support::{Authority, members, replica_config};
use tokio::time::Instant;

use crate::support::server::WAIT_TIMEOUT;

/// Set this variable to the value that a failed test printed, so that the same node becomes the leader.
const SEED: &str = "MUSTER_TEST_SEED";

/// A cluster of two nodes, `node01` and `node02`.
pub(crate) struct Replicas {
    /// The node that receives the requests, `node01`. The nodes differ only in their Raft role, so one name is
    /// sufficient.
    pub(crate) local: Replica,
    /// The other node. It votes and can be the leader. In most tests it receives no requests.
    pub(crate) other: Option<Replica>,
}

impl Replicas {
    /// Starts both nodes with data directories in `directory`, and selects the leader.
    pub(crate) async fn start(directory: &Path) -> Self {
        let seed = std::env::var(SEED).map_or_else(|_| rand::random(), |seed| seed.parse::<u64>().unwrap());
        let leader = NodeId::new(1 + seed % 2);
        // Visible only if the test fails.
        println!("node {leader} is the leader, node 1 receives the requests; repeat with {SEED}={seed}");
        let [first, second] = <[_; 2]>::try_from(configs(directory, 2)).unwrap();
        // The first node initializes the cluster as soon as it reaches the second one.
        let other = Replica::start(second).await.unwrap();
        let local = Replica::start(first).await.unwrap();
        let lead = MembersChange::TransferLeadership { from: None, to: Some(leader) };
        local.change_members(lead, None, Instant::now() + WAIT_TIMEOUT).await.unwrap();
        Self { local, other: Some(other) }
    }

    /// Starts the first of `members` nodes. The others never run.
    pub(crate) async fn one_of(members: u64, directory: &Path) -> Self {
        let first = configs(directory, members).swap_remove(0);
        Self { local: Replica::start(first).await.unwrap(), other: None }
    }

    /// Checks whether `node01` is the leader.
    pub(crate) fn local_leads(&self) -> bool {
        self.local.status().leader == Some(self.local.node_id())
    }
}

fn configs(directory: &Path, size: u64) -> Vec<ReplicaConfig> {
    let (members, authority) = (members(size), Authority::generate());
    let config = |node: &MemberConfig| {
        let mut config = replica_config(node, &members, &authority, directory);
        config.node_name = format!("node0{}", node.node_id).parse().unwrap();
        config.tuning.disk_reserve_bytes = 1 << 20;
        config.tuning.watch_backlog = 2_000;
        config
    };
    members.iter().map(config).collect()
}
