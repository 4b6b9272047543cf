//! How far this disk and the disks of the peers have come.
//!
//! The position of a disk never goes back, unless an older copy replaces its data: see `restore_guard.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::db::Database;
use super::keys;
use crate::encoding::envelope;
use crate::encoding::envelope::EnvelopeKind;
use crate::proto;
use crate::types::{LogId, StoreId, Vote, term_of};

/// The newest term of the synced votes and entries, and the last synced entry of this term.
///
/// It only grows. A node removes entries only for the leader of a later term, and it syncs its vote for that term first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) term: u64,
    /// Log index, or 0 if the disk has no entry of the term.
    pub(crate) index: u64,
}

impl From<&Vote> for Position {
    fn from(vote: &Vote) -> Self {
        Self { term: vote.leader_id.term, index: 0 }
    }
}

impl From<&LogId> for Position {
    fn from(log_id: &LogId) -> Self {
        Self { term: term_of(log_id), index: log_id.index }
    }
}

/// What a node knows of the disk of a peer. The greater of two values is the newer one.
///
/// So a higher position ends `is_restored`: a restored disk never reaches it, but the newest data does if it returns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PeerDisk {
    /// Highest position that the disk has had.
    pub(crate) position: Position,
    /// Whether the disk was found to be an older copy.
    pub(crate) is_restored: bool,
}

impl PeerDisk {
    /// Converts a received or stored message. Returns `None` if it has no valid disk id.
    pub(crate) fn from_message(message: &proto::DiskPosition) -> Option<(StoreId, Self)> {
        let position = Position { term: message.term, index: message.index };
        Some((StoreId::from_slice(&message.store)?, Self { position, is_restored: message.is_restored }))
    }

    /// Converts the value for sending or storing.
    pub(crate) fn to_message(self, store: StoreId) -> proto::DiskPosition {
        let Self { position: Position { term, index }, is_restored } = self;
        proto::DiskPosition { store: Bytes::copy_from_slice(store.as_bytes()), term, index, is_restored }
    }
}

/// Positions of all disks. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Positions(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    own: Position,
    peers: BTreeMap<StoreId, PeerDisk>,
    /// Disks of removed nodes. Peers that have not applied the removal still send their positions.
    retired: BTreeSet<StoreId>,
    /// Whether `peers` has changed since it was written.
    is_changed: bool,
}

impl State {
    fn messages(&self) -> impl Iterator<Item = proto::DiskPosition> {
        self.peers.iter().map(|(store, disk)| disk.to_message(*store))
    }
}

impl Positions {
    /// Reads the stored positions of the peers. Data of earlier versions has none.
    pub(super) fn read(database: &Database, own: Position) -> io::Result<Self> {
        let stored: proto::DiskPositions = match database.meta(keys::POSITIONS)? {
            Some(bytes) => envelope::open_message(EnvelopeKind::Positions, &bytes)?,
            None => proto::DiskPositions::default(),
        };
        let peers = stored.positions.iter().filter_map(PeerDisk::from_message).collect();
        Ok(Self(Arc::new(Mutex::new(State { own, peers, ..State::default() }))))
    }

    /// Returns the position of this disk.
    pub(crate) fn own(&self) -> Position {
        self.state().own
    }

    /// Advances the position of this disk. The data must be synced.
    pub(crate) fn advance(&self, synced: Position) {
        let mut state = self.state();
        state.own = state.own.max(synced);
    }

    /// Returns what is known of the disk of a peer.
    pub(crate) fn peer(&self, store: StoreId) -> PeerDisk {
        self.state().peers.get(&store).copied().unwrap_or_default()
    }

    /// Stores what is known of the disk of a peer, if it is newer.
    pub(crate) fn merge(&self, store: StoreId, disk: PeerDisk) {
        let mut state = self.state();
        if disk > state.peers.get(&store).copied().unwrap_or_default() && !state.retired.contains(&store) {
            state.peers.insert(store, disk);
            state.is_changed = true;
        }
    }

    /// Removes the disk of a removed node for good.
    pub(crate) fn retire(&self, store: StoreId) {
        let mut state = self.state();
        state.retired.insert(store);
        state.is_changed |= state.peers.remove(&store).is_some();
    }

    /// Returns the positions of the peers, for sending.
    pub(crate) fn peer_messages(&self) -> Vec<proto::DiskPosition> {
        self.state().messages().collect()
    }

    /// Returns the sealed positions of the peers, if they have changed since the last call.
    pub(super) fn take_changed(&self) -> Option<Bytes> {
        let mut state = self.state();
        let changed = std::mem::take(&mut state.is_changed).then(|| state.messages().collect())?;
        Some(envelope::seal_message(EnvelopeKind::Positions, &proto::DiskPositions { positions: changed }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no code panics while it holds this lock")
    }
}
