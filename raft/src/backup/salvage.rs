//! Recovers the state from the disk of one node, for clusters that have lost their majority.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::TryStreamExt;
use openraft::RaftLogReader;
use openraft::storage::RaftStateMachine;

use super::SavedState;
use crate::error::StartError;
use crate::fatal::FatalSignal;
use crate::state_machine::{AppliedState, FeedLimits, SnapshotDir, StateMachine};
use crate::store::disk_space::DiskSpace;
use crate::store::{Database, LogStore, cluster_on};

/// Smallest limits, because the recovered state has no subscribers.
const BACKLOG: FeedLimits = FeedLimits { notices: 1, changed_objects: 1 };

impl SavedState {
    /// Reads the data directory of a stopped node: its newest snapshot and the whole log after it.
    ///
    /// The result lacks acknowledged changes that never reached this node. It may contain changes at the end of the log
    /// that were never acknowledged. Their outcome was unknown until now.
    ///
    /// # Errors
    /// If the directory has no data, is in use by another process, or is damaged.
    pub async fn salvage(data_dir: &Path) -> Result<Self, StartError> {
        let disk = |source| StartError::Disk { context: format!("read {}", data_dir.display()), source };
        // Opening the database would create a missing one.
        std::fs::read_dir(data_dir.join("log")).map_err(disk)?;
        let database = Database::open(&data_dir.join("log"))?;
        let cluster = cluster_on(&database)?;
        let space = DiskSpace::new(data_dir.to_owned(), 0).map_err(disk)?;
        let (snapshots, newest) = SnapshotDir::open(data_dir.join("snapshots"), space)?;
        let last = newest.as_ref().and_then(|newest| newest.last);
        let applied_state = Arc::new(AppliedState::new(BACKLOG, u64::MAX, Arc::default()));
        let fatal = FatalSignal::new();
        let mut log = LogStore::open(database, last, 0, Arc::default(), fatal.clone())
            .map_err(|error| StartError::of_reading("read the log", error))?;
        if log.is_pristine() && newest.is_none() {
            return Err(disk(io::Error::new(io::ErrorKind::NotFound, "the log of this node is empty")));
        }
        let mut machine = StateMachine::open(snapshots, newest, Arc::clone(&applied_state), fatal);
        let next = last.map_or(0, |last| last.index + 1);
        let end = log.last_index().get() + 1;
        let entries = log.entries_stream(next..end.max(next)).await.map_ok(|entry| (entry, None));
        let applied = machine.apply(Box::pin(entries)).await;
        tokio::task::spawn_blocking(move || log.close()).await.ok(); // a panic in this task was already logged
        applied.map_err(|error| StartError::of_reading("apply the log", error))?;
        Ok(Self::outside(cluster, applied_state.view()))
    }
}
