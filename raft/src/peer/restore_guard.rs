//! Detects a data directory that was restored from an older copy, and keeps its node out of every majority.
//!
//! Such a node has lost votes and entries that the others count on. Its disk id is still the same, but its [`Position`]
//! has gone back. Therefore votes, heartbeats and entries carry the highest position that the sender knows of each disk,
//! in requests and in responses. A node compares its own position with it before openraft gets the message. All nodes
//! store these positions, so the evidence outlasts a leader and a restart.
//!
//! A node reports a position only after the sync, and it checks only itself. So a crash, or a late or repeated message,
//! cannot cause a false alarm.

use muster_control::{Control, Generation, NodeId};
use openraft::raft::AppendError;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::encoding::convert::AppendResult;
use crate::proto;
use crate::store::{PeerDisk, Position, Positions};
use crate::types::{StoreId, Vote, term_of};

/// Reason with which a restored node refuses its peers.
pub(crate) const RESTORED: &str = "this node was restored from an older copy";

/// Checks the messages between this node and its peers. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RestoreGuard {
    me: (NodeId, StoreId),
    positions: Positions,
    /// Cancelled when this disk is found to be an older copy.
    restored: CancellationToken,
}

impl RestoreGuard {
    pub(crate) fn new(me: (NodeId, StoreId), positions: Positions) -> Self {
        Self { me, positions, restored: CancellationToken::new() }
    }

    /// Checks whether this disk was found to be an older copy.
    pub(crate) fn is_restored(&self) -> bool {
        self.restored.is_cancelled()
    }

    /// Resolves when this disk is found to be an older copy.
    pub(crate) async fn restored(&self) {
        self.restored.cancelled().await;
    }

    /// Checks whether the disk of a peer was found to be an older copy.
    pub(crate) fn is_peer_restored(&self, store: StoreId) -> bool {
        self.positions.peer(store).is_restored
    }

    /// Returns the positions for a message to a peer.
    pub(crate) fn positions(&self) -> Vec<proto::DiskPosition> {
        let mut positions = self.positions.peer_messages();
        positions
            .push(PeerDisk { position: self.positions.own(), is_restored: self.is_restored() }.to_message(self.me.1));
        positions
    }

    /// Checks and stores the positions in a message. `sender` is `None` if this node does not know the sender's disk.
    ///
    /// # Errors
    /// If this node or the sender was restored. openraft must not get the message.
    pub(crate) fn receive(&self, sender: Option<StoreId>, positions: &[proto::DiskPosition]) -> Result<(), Status> {
        let mut of_sender = None;
        for (store, disk) in positions.iter().filter_map(PeerDisk::from_message) {
            if store == self.me.1 {
                self.check_position(disk.position);
                continue;
            }
            self.positions.merge(store, disk);
            of_sender = of_sender.or((Some(store) == sender && !disk.is_restored).then_some(disk.position));
        }
        self.check()?;
        // A restored node may return with its newest data. It then has the known position again.
        let known = sender.map(|sender| self.positions.peer(sender));
        if known.is_some_and(|known| known.is_restored && of_sender < Some(known.position)) {
            return Err(Status::unavailable("the peer was restored from an older copy"));
        }
        Ok(())
    }

    /// Checks whether this node may take part in the cluster.
    ///
    /// # Errors
    /// If it was restored.
    pub(crate) fn check(&self) -> Result<(), Status> {
        if self.is_restored() { Err(Status::unavailable(RESTORED)) } else { Ok(()) }
    }

    /// Checks the result of a heartbeat with `vote`. The leader names the last entry that this node has acknowledged, so
    /// the log must have it. An entry of an earlier term proves nothing: a snapshot may just be replacing it.
    ///
    /// # Errors
    /// If this node was restored. The leader must not get the result.
    pub(crate) fn check_heartbeat(&self, vote: &Vote, result: &AppendResult) -> Result<(), Status> {
        if let Err(AppendError::Conflict { log_id, .. }) = result
            && term_of(log_id) == vote.leader_id.term
        {
            self.detect(format_args!("the log lacks entry {}, which this node has acknowledged", log_id.index));
        }
        self.check()
    }

    /// Checks the generation of this process against the applied state. Also removes the disks of removed nodes.
    pub(crate) fn check_state(&self, control: &Control, generation: Generation) {
        if let Some(known) = control.node(self.me.0).map(|node| node.generation).filter(|known| *known > generation) {
            self.detect(format_args!("the disk counts {generation} starts, the cluster has seen {known}"));
        }
        let former = control.removed_nodes().filter_map(|former| StoreId::from_slice(&former.disk?));
        former.for_each(|store| self.positions.retire(store));
    }

    /// Stores that the disk of a peer is an older copy.
    pub(crate) fn mark_peer(&self, (peer, store): (NodeId, StoreId)) {
        self.positions.merge(store, PeerDisk { is_restored: true, ..self.positions.peer(store) });
        tracing::error!(peer_id = %peer, "peer was restored from an older copy, replace it with muster cluster replace");
    }

    fn check_position(&self, known: Position) {
        let own = self.positions.own();
        if own < known {
            let (Position { term, index }, Position { term: had_term, index: had_index }) = (own, known);
            self.detect(format_args!(
                "the disk is at term {term}, entry {index}; it was at term {had_term}, entry {had_index}"
            ));
        }
    }

    fn detect(&self, evidence: std::fmt::Arguments<'_>) {
        if !self.is_restored() {
            self.restored.cancel();
            tracing::error!(%evidence, "data directory was restored from an older copy, refusing all peers");
        }
    }
}

#[cfg(test)]
mod tests;
