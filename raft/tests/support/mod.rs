//! A cluster for tests.
#![allow(dead_code, reason = "each test program uses a part of it")]

pub(crate) mod link;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use muster_control::{
    AgentId, Change, EnrollAgent, Epoch, FeatureLevel, LivenessUpdate, LogIndex, NodeId, RecordLiveness, Timestamp,
};
use muster_raft::{
    ClusterId, Group, MemberConfig, NotReady, PeerTls, Replica, ReplicaConfig, StartError, Tuning, View,
};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType};
use tempfile::TempDir;
use tokio::time::Instant;

use link::Link;

/// Timeout for expected events, also on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Timeout of proposals and reads. It covers several elections.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits for a condition.
pub(crate) async fn within(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "waited too long until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Returns an unused address. Each process uses its own loopback address. Outgoing connections use 127.0.0.1, so they
/// cannot take the port.
pub(crate) fn free_address() -> SocketAddr {
    static PORTS: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    (Ipv4Addr::new(127, high + 1, middle, low), PORTS.fetch_add(1, Relaxed)).into()
}

/// Signs node certificates.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Authority {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "peers");
        let pem = params.self_signed(&key).expect("signed").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    pub(crate) fn certificate(&self, cluster: &ClusterId, node: u64) -> PeerTls {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        let uri = format!("raft://{cluster}/{node}");
        params.subject_alt_names = vec![SanType::URI(uri.try_into().expect("ascii"))];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &self.issuer).expect("signed");
        PeerTls { ca_pem: self.pem.clone(), certificate_pem: certificate.pem(), key_pem: key.serialize_pem() }
    }
}

/// Returns the tuning of a node. On a busy machine, heartbeats can be a second late. They must not cause an election.
fn tuned(node: u64, tune: &impl Fn(u64, &mut Tuning)) -> Tuning {
    let mut tuning = Tuning {
        election_min: Duration::from_secs(1),
        election_max: Duration::from_secs(2),
        propose_deadline: REQUEST_TIMEOUT,
        read_deadline: REQUEST_TIMEOUT,
        disk_reserve_bytes: 0,
        ..Tuning::default()
    };
    tune(node, &mut tuning);
    tuning
}

/// Sets a leader lease that is longer than any request waits. A silent leader is then not replaced during a test.
pub(crate) fn long_lease(tuning: &mut Tuning) {
    (tuning.election_min, tuning.election_max) = (Duration::from_secs(20), Duration::from_secs(40));
}

/// Nodes of one cluster, running or not.
pub(crate) struct Cluster {
    authority: Authority,
    cluster_id: ClusterId,
    members: Vec<MemberConfig>,
    listen: BTreeMap<u64, SocketAddr>,
    tls: BTreeMap<u64, PeerTls>,
    tuning: BTreeMap<u64, Tuning>,
    directory: TempDir,
    links: BTreeMap<u64, Link>,
    /// Nodes that joined later.
    joined: BTreeSet<u64>,
    running: BTreeMap<u64, Replica>,
}

impl Cluster {
    /// Starts nodes 1 to `size` and waits for a leader.
    pub(crate) async fn start(size: u64) -> Self {
        Self::start_with(size, |_| {}).await
    }

    /// Starts nodes that connect through links.
    pub(crate) async fn start_behind_links(size: u64) -> Self {
        Self::start_behind_links_with(size, |_| {}).await
    }

    pub(crate) async fn start_behind_links_with(size: u64, tune: impl Fn(&mut Tuning)) -> Self {
        let mut this = Self::prepare(size, |_, tuning| tune(tuning));
        for node in 1..=size {
            let link = Link::towards(this.listen[&node]).await;
            let member = &mut this.members[usize::try_from(node).expect("small") - 1];
            member.address = link.address().to_string();
            this.links.insert(node, link);
        }
        this.start_all().await
    }

    pub(crate) async fn start_with(size: u64, tune: impl Fn(&mut Tuning)) -> Self {
        Self::prepare(size, |_, tuning| tune(tuning)).start_all().await
    }

    /// Starts nodes with different tuning.
    pub(crate) async fn start_each_with(size: u64, tune: impl Fn(u64, &mut Tuning)) -> Self {
        Self::prepare(size, tune).start_all().await
    }

    fn prepare(size: u64, tune: impl Fn(u64, &mut Tuning)) -> Self {
        let authority = Authority::new();
        let cluster_id: ClusterId = "test".parse().expect("a name");
        let listen: BTreeMap<_, _> = (1..=size).map(|node| (node, free_address())).collect();
        let member = |(node, address): (&u64, &SocketAddr)| MemberConfig {
            node_id: NodeId::new(*node),
            address: address.to_string(),
        };
        Self {
            members: listen.iter().map(member).collect(),
            tls: listen.keys().map(|node| (*node, authority.certificate(&cluster_id, *node))).collect(),
            authority,
            cluster_id,
            tuning: listen.keys().map(|node| (*node, tuned(*node, &tune))).collect(),
            listen,
            directory: tempfile::tempdir().expect("a directory"),
            links: BTreeMap::new(),
            joined: BTreeSet::new(),
            running: BTreeMap::new(),
        }
    }

    /// Starts one more node with the tuning of node 1. It waits to be added.
    pub(crate) async fn start_joining(&mut self, node: u64) {
        self.listen.insert(node, free_address());
        self.tls.insert(node, self.authority.certificate(&self.cluster_id, node));
        self.tuning.insert(node, self.tuning[&1].clone());
        self.joined.insert(node);
        self.restart(node).await;
    }

    /// Returns the address of a node for its peers.
    pub(crate) fn address(&self, node: u64) -> String {
        self.listen[&node].to_string()
    }

    async fn start_all(mut self) -> Self {
        for node in self.listen.keys().copied().collect::<Vec<_>>() {
            self.restart(node).await;
        }
        within("all nodes know the members", || self.running().all(|node| !node.status().members.is_empty())).await;
        self.leader().await;
        self
    }

    pub(crate) fn link(&self, node: u64) -> &Link {
        &self.links[&node]
    }

    pub(crate) fn config(&self, node: u64) -> ReplicaConfig {
        ReplicaConfig {
            cluster_id: self.cluster_id.clone(),
            node_id: NodeId::new(node),
            node_name: format!("node-{node}").parse().expect("a name"),
            data_dir: self.directory.path().join(node.to_string()),
            listen: self.listen[&node],
            members: self.members.clone(),
            joins: self.joined.contains(&node),
            founding_delay: Duration::ZERO,
            may_vote: true,
            tls: self.tls[&node].clone(),
            tuning: self.tuning[&node].clone(),
        }
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Starts a node as soon as its crashed process has released its resources.
    pub(crate) async fn restart(&mut self, node: u64) {
        let deadline = Instant::now() + TIMEOUT;
        let replica = loop {
            match Replica::start(self.config(node)).await {
                Ok(replica) => break replica,
                Err(StartError::InUse(_) | StartError::Listen { .. }) if Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Err(error) => panic!("node {node} does not start: {error}"),
            }
        };
        self.running.insert(node, replica);
    }

    /// Ends a node without a leadership transfer, and without waiting for tasks or writes.
    ///
    /// The test must not have other handles to the node.
    pub(crate) async fn crash(&mut self, node: u64) {
        drop(self.running.remove(&node).expect("the node runs"));
        let address = self.config(node).listen;
        within("the node has ended", || TcpListener::bind(address).is_ok()).await;
    }

    /// Stops a node normally.
    pub(crate) async fn stop(&mut self, node: u64) {
        self.running.remove(&node).expect("the node runs").stop().await;
    }

    pub(crate) fn wipe(&self, node: u64) {
        std::fs::remove_dir_all(self.config(node).data_dir).expect("the data directory can be removed");
    }

    pub(crate) fn node(&self, node: u64) -> &Replica {
        &self.running[&node]
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Replica> {
        self.running.values()
    }

    /// Returns the leader, as soon as all running nodes agree on it and it has recovered.
    pub(crate) async fn leader(&self) -> u64 {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let known = self.running().map(Replica::status).filter(|status| !status.members.is_empty());
            let mut leaders: Vec<_> = known.map(|status| status.leader).collect();
            leaders.dedup();
            // A node that has just ended may still count as the leader.
            if let [Some(leader)] = leaders[..]
                && let Some(node) = self.running.get(&leader.get())
                && !node.status().not_ready.contains(&NotReady::CatchingUp)
            {
                return leader.get();
            }
            assert!(Instant::now() < deadline, "not all nodes know the same recovered leader: {leaders:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Starts a node that the cluster has to refuse, and returns the error.
    ///
    /// On a busy machine, the other nodes may respond too late. The node then starts, and this function tries again.
    pub(crate) async fn refused_start(&self, node: u64) -> StartError {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match Replica::start(self.config(node)).await {
                Err(error) => return error,
                Ok(started) => started.stop().await,
            }
            assert!(Instant::now() < deadline, "node {node} is not refused");
        }
    }

    /// Waits until all running nodes have the newest feature level. After that, an idle cluster writes nothing.
    pub(crate) async fn await_newest_level(&self) {
        let has_newest_level = |node: &Replica| node.view().control.feature_level() == FeatureLevel::NEWEST;
        within("the feature level has risen", || self.running().all(has_newest_level)).await;
    }

    /// Waits until all running nodes have applied the same entries, and checks that their states are equal.
    pub(crate) async fn agree(&self) {
        let target = self.running().next().expect("a node runs").read().await.expect("a quorum").index;
        for node in self.running() {
            node.view_at(target, Instant::now() + TIMEOUT).await.expect("the node catches up");
        }
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let mut hashes: BTreeMap<LogIndex, Vec<[u8; 32]>> = BTreeMap::new();
            for node in self.running() {
                let (index, hash) = {
                    let view = node.view();
                    (view.index, view.state_hash())
                };
                hashes.entry(index).or_default().push(hash);
            }
            for (index, hashes) in &hashes {
                assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]), "replicas differ at {index}");
            }
            if hashes.len() == 1 {
                return;
            }
            assert!(Instant::now() < deadline, "replicas do not reach the same log index");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Returns the group as soon as no membership change is in progress.
pub(crate) async fn settled_group(replica: &Replica) -> Group {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let group = replica.group(Instant::now() + TIMEOUT).await.expect("a leader");
        if !group.is_changing {
            return group;
        }
        assert!(Instant::now() < deadline, "a membership change does not end: {group:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(crate) fn create_group(number: usize) -> Change {
    Change::CreateGroup(format!("group{number}").parse().expect("a name"))
}

pub(crate) fn has_group(view: &View, number: usize) -> bool {
    view.control.group(&format!("group{number}").parse().expect("a name")).is_some()
}

pub(crate) fn enroll(number: usize) -> Change {
    Change::EnrollAgent(EnrollAgent {
        registered_from: Some("x".repeat(1000).parse().expect("a label")),
        ..EnrollAgent::new(
            format!("agent{number}").parse().expect("a name"),
            format!("{number:064x}").parse().expect("a key"),
        )
    })
}

/// Returns the liveness updates of many agents.
pub(crate) fn liveness_of(agents: u32) -> Change {
    let liveness = |number| LivenessUpdate {
        agent: AgentId::new(number),
        epoch: Epoch::new(1),
        keepalive_at: Some(Timestamp::from_millis(1_800_000_000_000)),
        info: None,
        withholds: None,
    };
    Change::RecordLiveness(RecordLiveness { updates: (1..=agents).map(liveness).collect(), refused: None })
}
