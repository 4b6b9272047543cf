//! The task that writes a backup when the newest one in the directory is older than the interval.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{BackupFailure, ShortText, Timestamp};
use muster_raft::{Replica, SavedState};
use tokio::sync::watch;
use tokio::time::sleep;

use super::directory::{BackupDirectory, BackupFile};
use super::metrics::BackupMetrics;

/// Interval for reading the directory, and delay after a failure of the disk. `backup.interval` can shorten it.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Delay before the next attempt while the cluster has no state to offer.
const CLUSTER_DELAY: Duration = Duration::from_secs(5);

/// Result of the last check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) newest: Option<Timestamp>,
    pub(super) failure: Option<BackupFailure>,
    /// See [`BackupDirectory::exposes_key`].
    pub(super) exposes_key: bool,
}

pub(super) struct Schedule {
    replica: Replica,
    directory: Arc<BackupDirectory>,
    interval: Duration,
    metrics: BackupMetrics,
    progress: Progress,
    /// Whether the old backups still have to be deleted, after a new one was verified.
    must_prune: bool,
}

impl Schedule {
    pub(super) fn new(
        replica: Replica,
        directory: BackupDirectory,
        interval: Duration,
        metrics: BackupMetrics,
    ) -> Self {
        let (directory, progress) = (Arc::new(directory), Progress::default());
        Self { replica, directory, interval, metrics, progress, must_prune: false }
    }

    /// Writes backups, and publishes the result of each check.
    pub(super) async fn run(mut self, published: watch::Sender<Option<Progress>>) {
        loop {
            let delay = match self.check().await {
                Ok(delay) => {
                    self.progress.failure = None;
                    delay
                }
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::error!(error, "backup failed, trying again");
                    self.metrics.count_failure();
                    let since = self.progress.failure.as_ref().map_or_else(|| self.replica.now(), |known| known.since);
                    self.progress.failure = Some(BackupFailure { since, error: ShortText::truncated(&error) });
                    self.interval
                }
            };
            self.progress.exposes_key = self.on_disk(|directory| Ok(directory.exposes_key())).await.unwrap_or(false);
            published.send_replace(Some(self.progress.clone()));
            sleep(delay.min(CHECK_INTERVAL)).await;
        }
    }

    /// Writes a backup if one is due. Returns the time until the next one.
    async fn check(&mut self) -> anyhow::Result<Duration> {
        let now = self.replica.now();
        let newest = self.on_disk(move |directory| directory.newest(now)).await?;
        self.set_newest(newest.as_ref());
        let newest = match newest.filter(|file| !self.until_next(file).is_zero()) {
            Some(file) => file,
            None => {
                let Some((saved, at)) = self.current_state().await else { return Ok(CLUSTER_DELAY.min(self.interval)) };
                let log_index = saved.view.index.get();
                let file = self.on_disk(move |directory| directory.write(&saved, at)).await?;
                tracing::info!(file = %file.path.display(), bytes = file.bytes, log_index, "backup written and verified");
                self.set_newest(Some(&file));
                self.must_prune = true;
                file
            }
        };
        if self.must_prune {
            let verified = newest.clone();
            self.on_disk(move |directory| directory.prune(&verified)).await?;
            self.must_prune = false;
        }
        Ok(self.until_next(&newest))
    }

    /// Returns the state with all changes that were acknowledged before the returned time. A majority must confirm this,
    /// so a node that is cut off writes no backup. The other nodes then see that its backup is late.
    async fn current_state(&self) -> Option<(SavedState, Timestamp)> {
        let before = self.replica.now();
        match self.replica.read().await {
            // A cluster without users is not initialized.
            Ok(view) if view.control.users().next().is_none() => None,
            // Until it has heard from the cluster, a node uses its own clock, which may be ahead.
            Ok(view) => Some((SavedState::of(self.replica.cluster_id(), view), before.min(self.replica.now()))),
            Err(error) => {
                tracing::warn!(%error, "backup postponed, the state of this node may be stale");
                self.metrics.count_failure();
                None
            }
        }
    }

    fn until_next(&self, newest: &BackupFile) -> Duration {
        newest.at.plus(self.interval.into()).since(self.replica.now()).into()
    }

    fn set_newest(&mut self, newest: Option<&BackupFile>) {
        self.progress.newest = newest.map(|file| file.at);
        self.metrics.set_newest(newest);
    }

    /// Runs `work` on the blocking thread pool.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BackupDirectory) -> anyhow::Result<T> + Send + 'static,
    ) -> anyhow::Result<T> {
        let directory = Arc::clone(&self.directory);
        tokio::task::spawn_blocking(move || work(&directory)).await?
    }
}
