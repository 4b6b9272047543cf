//! The local progress of a replica, for a watchdog.

use std::time::Duration;

use tokio::runtime::Handle;

use crate::store::SyncTimer;

/// Shows whether a replica still works. That needs no quorum, and long work such as a snapshot does not delay it.
pub struct Progress {
    pub(super) runtime: Handle,
    pub(super) sync: SyncTimer,
}

impl Progress {
    /// Waits until the Raft thread has run a task. Returns `false` if a sync of the log has already taken `sync_limit`.
    pub async fn check(&self, sync_limit: Duration) -> bool {
        self.runtime.spawn(async {}).await.ok(); // fails at once after the replica has stopped
        self.sync.elapsed() < sync_limit
    }
}
