//! Replicas on loopback addresses.

use muster_control::{Change, FeatureLevel, Outcome};
use muster_raft::{Proposed, Replica, ReplicaConfig};
use muster_test_support::{Authority, members, replica_config};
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
        let (members, authority) = (members(size), Authority::generate());
        let configs: Vec<_> =
            members.iter().map(|node| replica_config(node, &members, &authority, disk.path())).collect();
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
