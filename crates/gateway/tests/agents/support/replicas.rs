//! Replicas on loopback addresses.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;

use muster_control::{Change, FeatureLevel, NodeId, Outcome};
use muster_raft::{ClusterId, MemberConfig, PeerTls, Proposed, Replica, ReplicaConfig, Tuning};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType};
use tempfile::TempDir;
use tokio::time::Instant;

use super::{TIMEOUT, until};

/// A cluster of nodes 1 to N. A stopped node is `None`.
pub(crate) struct Replicas {
    configs: Vec<ReplicaConfig>,
    running: Vec<Option<Replica>>,
    _disk: TempDir,
}

impl Replicas {
    /// Starts a cluster, and waits until all nodes are ready and have the newest feature level. Otherwise the results
    /// of changes would depend on the time at which the leader raises the level.
    pub(crate) async fn start(size: u64) -> Self {
        let disk = tempfile::tempdir().unwrap();
        let cluster_id: ClusterId = "test".parse().unwrap();
        let members: Vec<_> = (1..=size)
            .map(|id| MemberConfig { node_id: NodeId::new(id), address: free_address().to_string() })
            .collect();
        let tls = certificates(&cluster_id, size);
        let configs: Vec<_> = members
            .iter()
            .zip(tls)
            .map(|(member, tls)| ReplicaConfig {
                cluster_id: cluster_id.clone(),
                node_id: member.node_id,
                node_name: format!("node-{}", member.node_id).parse().unwrap(),
                data_dir: disk.path().join(member.node_id.to_string()),
                listen: member.address.parse().unwrap(),
                members: members.clone(),
                joins: false,
                founding_delay: std::time::Duration::ZERO,
                may_vote: true,
                tls,
                // An election can take seconds on a busy machine.
                tuning: Tuning {
                    propose_deadline: TIMEOUT,
                    read_deadline: TIMEOUT,
                    disk_reserve_bytes: 0,
                    ..Tuning::default()
                },
            })
            .collect();
        let mut running = Vec::new();
        for config in &configs {
            running.push(Some(Replica::start(config.clone()).await.unwrap()));
        }
        let replicas = Self { configs, running, _disk: disk };
        until("there is a leader", || async { replicas.running().all(|node| node.status().is_ready()).then_some(()) })
            .await;
        let is_raised = |node: &Replica| node.view().control.feature_level() == FeatureLevel::NEWEST;
        until("the feature level is raised", || async { replicas.running().all(is_raised).then_some(()) }).await;
        replicas
    }

    /// Returns the node with this number, from 1.
    pub(crate) fn node(&self, number: usize) -> &Replica {
        self.running[number - 1].as_ref().unwrap()
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Replica> {
        self.running.iter().flatten()
    }

    /// Proposes a change on the first running node, and waits until this node has applied it. Another node may lead.
    pub(crate) async fn propose(&self, change: Change) -> Outcome {
        let node = self.running().next().unwrap();
        let Proposed { index, outcome } = node.propose(change).await.unwrap();
        node.view_at(index, Instant::now() + TIMEOUT).await.unwrap();
        outcome
    }

    pub(crate) async fn stop(&mut self, number: usize) {
        self.running[number - 1].take().unwrap().stop().await;
    }

    pub(crate) async fn restart(&mut self, number: usize) {
        let config = self.configs[number - 1].clone();
        self.running[number - 1] = Some(Replica::start(config).await.unwrap());
    }
}

/// Returns a free address that no other process or connection uses later. It is on a loopback address of this process,
/// while the ports of connections are assigned on 127.0.0.1.
pub(crate) fn free_address() -> SocketAddr {
    static PORTS: AtomicU16 = AtomicU16::new(20_000);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    (Ipv4Addr::new(127, high + 1, middle, low), PORTS.fetch_add(1, Relaxed)).into()
}

fn certificates(cluster: &ClusterId, size: u64) -> Vec<PeerTls> {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "peers");
    let ca_pem = params.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(params, key);
    let one = |node: u64| {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::URI(format!("raft://{cluster}/{node}").try_into().unwrap())];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let certificate = params.signed_by(&key, &issuer).unwrap();
        PeerTls { ca_pem: ca_pem.clone(), certificate_pem: certificate.pem(), key_pem: key.serialize_pem() }
    };
    (1..=size).map(one).collect()
}
