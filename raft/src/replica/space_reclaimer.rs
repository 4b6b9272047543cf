//! Frees the node's own files while its disk is nearly full.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};

use crate::engine::Raft;
use crate::state_machine::{AppliedState, SPACE_RETRY_DELAY, SnapshotDir};
use crate::store::LogStore;
use crate::store::disk_space::DiskSpace;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Growth of the log that is worth another attempt.
const STEP_BYTES: u64 = 1 << 20;

/// An early snapshot must replace a log of at least this fraction of its own size. Otherwise a follower with a large
/// state would write snapshots all the time.
const SNAPSHOT_DIVISOR: u64 = 8;

/// First frees files that contain nothing of value. If that is not enough, it requests a snapshot. `LogRetention` then
/// purges the log, and the next attempt frees these entries.
pub(super) struct SpaceReclaimer {
    pub(super) raft: Raft,
    pub(super) applied_state: Arc<AppliedState>,
    pub(super) log: LogStore,
    pub(super) snapshots: SnapshotDir,
    pub(super) disk: DiskSpace,
}

impl SpaceReclaimer {
    pub(super) async fn run(self) {
        let (mut attempted, mut retry_at) = (None, Instant::now());
        loop {
            sleep(CHECK_INTERVAL).await;
            if !self.disk.is_full() {
                continue;
            }
            let counters = self.applied_state.counters();
            let (purged, grown) = (counters.entries_purged.get(), counters.bytes_appended.get() / STEP_BYTES);
            // Writes to the log wait during an attempt, so only a purge starts another one at once.
            let is_due = attempted.is_none_or(|(then_purged, then_grown)| {
                then_purged != purged || (then_grown != Some(grown) && Instant::now() >= retry_at)
            });
            if !is_due {
                self.request_snapshot().await;
                continue;
            }
            let released = self.release().await;
            (attempted, retry_at) =
                (Some((purged, released.is_ok().then_some(grown))), Instant::now() + SPACE_RETRY_DELAY);
            if let Err(error) = released {
                tracing::warn!(%error, "freeing old files of the log failed, trying again later");
            }
            if self.disk.refresh().is_ok() && self.disk.is_full() {
                self.request_snapshot().await;
            }
        }
    }

    async fn release(&self) -> io::Result<()> {
        let released = self.log.release_space(self.disk.clone()).await;
        let purged = self.raft.metrics().borrow_watched().purged.map_or(0, |purged| purged.index);
        let snapshots = self.snapshots.clone();
        let removing = tokio::task::spawn_blocking(move || snapshots.remove_before(purged));
        released.and(removing.await.map_err(io::Error::other)?)
    }

    async fn request_snapshot(&self) {
        let least = STEP_BYTES.max(self.snapshots.newest_bytes().unwrap_or(0) / SNAPSHOT_DIVISOR);
        if self.applied_state.replaceable_log_bytes() >= least && self.snapshots.has_space_for_next() {
            self.raft.trigger().snapshot().await.ok(); // it fails only if the replica stops
        }
    }
}
