//! Keeps a node that has lost its disk from founding a second cluster, which would issue the same agent ids.
//!
//! A node with other configured members asks them: see `bootstrap.rs`. The first node of a cluster that has grown lists
//! only itself, and has nobody to ask. But the other members still send it requests, and these name its previous disk.
//! After its removal, [`watch_founder`] continues with such requests.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use muster_control::NodeId;

use super::Membership;
use super::reconciler::hello;
use crate::config::{MemberConfig, ReplicaConfig};
use crate::error::{Fatal, StartError};
use crate::fatal::FatalSignal;
use crate::types::{MemberNode, StoreId};

/// File in the data directory with the id of a disk that must not start again.
const MARK: &str = "second-cluster";

/// Interval of the requests to a removed founder. It is shorter than the time that a node waits before it founds a cluster.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Sends requests for its previous disk to the first node of the cluster, once it is removed. Its host may return with an
/// empty disk and the same configuration. Runs until it is cancelled.
pub(crate) async fn watch_founder(membership: Membership, MemberConfig { node_id, address }: MemberConfig) {
    let Membership { monitor, peers, applied_state, .. } = &membership;
    loop {
        tokio::time::sleep(WATCH_INTERVAL).await;
        let disk =
            applied_state.view().control.removed_nodes().find(|node| node.id == node_id).and_then(|node| node.disk);
        if let Some(store) = disk.and_then(|disk| StoreId::from_slice(&disk))
            && monitor.members().iter().all(|(_, member)| member.address != address)
        {
            hello(&peers.member(node_id, &MemberNode { address: address.clone(), store })).await;
        }
    }
}

/// Stops a node that lists only itself, if a cluster knows it with another disk.
pub(crate) struct FoundingGuard {
    node_id: NodeId,
    store: StoreId,
    mark: PathBuf,
    fatal: FatalSignal,
}

impl FoundingGuard {
    pub(crate) fn new(config: &ReplicaConfig, store: StoreId, fatal: FatalSignal) -> Self {
        Self { node_id: config.node_id, store, mark: config.data_dir.join(MARK), fatal }
    }

    /// # Errors
    /// If [`FoundingGuard::stop`] has stopped this disk before.
    pub(crate) fn check_start(&self) -> Result<(), StartError> {
        let is_marked = fs::read_to_string(&self.mark).is_ok_and(|store| store == self.store.to_string());
        if is_marked { Err(self.error()) } else { Ok(()) }
    }

    /// Stops the node for good. Otherwise it would serve agents after each restart, until the next request arrives.
    pub(crate) fn stop(&self) {
        if self.fatal.get().is_some() {
            return;
        }
        if let Err(error) = muster_net::write_atomically(&self.mark, self.store.to_string().as_bytes(), 0o600) {
            tracing::warn!(%error, "marking the data directory failed, the next start has to detect the cluster again");
        }
        self.fatal.raise(Fatal::Data(self.error().to_string()));
    }

    fn error(&self) -> StartError {
        StartError::SecondCluster { node_id: self.node_id, mark: self.mark.clone() }
    }
}
