//! The replicas behind a test: two voters. A random number decides which of them is the leader.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use muster_control::NodeId;
use muster_raft::{MemberConfig, MembersChange, PeerTls, Replica, ReplicaConfig, Tuning};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};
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

/// Returns an address that no other process uses. It is on a loopback address of this process. Outgoing connections get
/// no port there, because they use 127.0.0.1.
pub(crate) fn free_address() -> SocketAddr {
    static PORTS: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    (Ipv4Addr::new(127, high + 1, middle, low), PORTS.fetch_add(1, Relaxed)).into()
}

fn configs(directory: &Path, members: u64) -> Vec<ReplicaConfig> {
    let certify = authority();
    let members: Vec<MemberConfig> = (1..=members)
        .map(|id| MemberConfig { node_id: NodeId::new(id), address: free_address().to_string() })
        .collect();
    let config = |MemberConfig { node_id, address }: &MemberConfig| ReplicaConfig {
        cluster_id: "test".parse().unwrap(),
        node_id: *node_id,
        node_name: format!("node0{node_id}").parse().unwrap(),
        data_dir: directory.join(format!("node0{node_id}")),
        listen: address.parse().unwrap(),
        members: members.clone(),
        joins: false,
        founding_delay: Duration::ZERO,
        may_vote: true,
        tls: certify(*node_id),
        tuning: Tuning {
            // Other tests can delay this machine for longer than the default timeout of an election.
            election_min: Duration::from_secs(3),
            election_max: Duration::from_secs(5),
            // The defaults are shorter than such an election.
            propose_deadline: WAIT_TIMEOUT,
            read_deadline: WAIT_TIMEOUT,
            disk_reserve_bytes: 1 << 20,
            watch_backlog: 2_000,
            ..Tuning::default()
        },
    };
    members.iter().map(config).collect()
}

/// Returns a function that issues certificates for the nodes of one cluster.
fn authority() -> impl Fn(NodeId) -> PeerTls {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec![]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca_pem = params.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(params, key);
    move |node| {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec![]).unwrap();
        params.subject_alt_names.push(SanType::URI(format!("raft://test/{node}").try_into().unwrap()));
        let certificate_pem = params.signed_by(&key, &issuer).unwrap().pem();
        PeerTls { ca_pem: ca_pem.clone(), certificate_pem, key_pem: key.serialize_pem() }
    }
}
