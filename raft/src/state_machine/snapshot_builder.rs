//! Builds a snapshot in the background.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_control::Control;
use openraft::RaftSnapshotBuilder;

use super::applied_state::AppliedState;
use super::snapshot_dir::SnapshotDir;
use super::snapshot_file::{Snapshot, SnapshotFile};
use super::snapshot_schedule::ReplayCost;
use super::snapshot_write::write_snapshot;
use crate::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// Delay before the next attempt to write a snapshot when disk space is missing.
pub(crate) const SPACE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Checks whether an error means that disk space or quota is exhausted. A later attempt may succeed.
pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// A state and its log id. They are written while the state machine continues.
pub(crate) struct SnapshotBuilder {
    /// It is `None` if the state machine has no state that may be saved.
    control: Option<Control>,
    last: Option<LogId>,
    membership: StoredMembership,
    snapshots: SnapshotDir,
    applied_state: Arc<AppliedState>,
    covered: ReplayCost,
}

impl SnapshotBuilder {
    pub(super) fn new(
        control: Option<Control>,
        last: Option<LogId>,
        membership: StoredMembership,
        snapshots: SnapshotDir,
        applied_state: Arc<AppliedState>,
    ) -> Self {
        let covered = applied_state.schedule.begin(Instant::now());
        Self { control, last, membership, snapshots, applied_state, covered }
    }

    /// Makes one attempt. An unfinished file is deleted.
    async fn write(&self) -> io::Result<SnapshotFile> {
        let control = self.control.clone().ok_or_else(|| io::Error::other("an entry was not applied completely"))?;
        let (last, membership, snapshots) = (self.last, self.membership.clone(), self.snapshots.clone());
        let writing = tokio::task::spawn_blocking(move || {
            fail::fail_point!("snapshot::write", |kind: Option<String>| {
                let is_quota = kind.is_some_and(|kind| kind == "quota");
                let kind = if is_quota { io::ErrorKind::QuotaExceeded } else { io::ErrorKind::StorageFull };
                Err(io::Error::new(kind, "injected"))
            });
            let draft = write_snapshot(snapshots.draft_of_next()?, &control, last.as_ref(), &membership)?.finish()?;
            fail::fail_point!("snapshot::rename", |_| Err(io::Error::other("injected")));
            snapshots.keep_blocking(draft, last)
        });
        writing.await.map_err(io::Error::other).flatten()
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let last = self.last;
        let written = loop {
            match self.write().await {
                // Returning this error would stop the node, and stop it again after each restart.
                Err(error) if is_disk_full(&error) => {
                    tracing::warn!(%error, "writing the snapshot failed, trying again later");
                    tokio::time::sleep(SPACE_RETRY_DELAY).await;
                }
                written => break written,
            }
        };
        // This version alone has all parts of the state that were replaced meanwhile. Freeing them can take long.
        let control = self.control.take();
        tokio::task::spawn_blocking(move || drop(control)).await.map_err(io::Error::other)?;
        let covered = if written.is_ok() { self.covered } else { ReplayCost::default() };
        self.applied_state.schedule.end(covered, Instant::now());
        let snapshot = written?;
        self.applied_state.counters().snapshots_built.increment();
        tracing::info!(log_index = last.map(|id| id.index), bytes = snapshot.bytes().ok(), "snapshot built");
        let meta = SnapshotMeta { last_log_id: last, last_membership: self.membership.clone() };
        Ok(Snapshot { meta, snapshot })
    }
}
