//! Proposes the audit records of requests that have no entry of their own: logins, reads of keys, snapshots and
//! membership changes.
//!
//! One task proposes them in batches. If the log accepts no entries, the records wait on this node. A [`StateFile`] has
//! them and the open counts, so they outlast a stop or a kill. Only a read of secrets fails without its record.

mod pending;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::{AuditChange, AuditReport, Change, ChangeId, FeatureLevel};
use muster_net::StateFile;
use muster_raft::{ProposeError, Replica};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use pending::Pending;

/// Longest time for which a request waits for the commit of its record, and then for the file.
const COMMIT_TIMEOUT: Duration = Duration::from_millis(500);

/// Interval at which the node proposes records that no request waits for, and repeats a failed proposal.
const INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for one proposal.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The audit records that this node has to propose.
pub(crate) struct AuditReporter {
    replica: Replica,
    pending: Arc<Mutex<Pending>>,
    file: StateFile,
    wake: Notify,
    progress: watch::Sender<Progress>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    /// Number of reports that are committed.
    committed: u64,
    /// Whether the last proposal has failed. Requests then do not wait.
    has_failed: bool,
}

impl AuditReporter {
    /// Creates a reporter with the records that the previous process has left in `file`.
    pub(crate) fn new(replica: Replica, file: Option<PathBuf>) -> Self {
        let left = Pending::from_bytes(&StateFile::read(file.as_deref())).unwrap_or_else(|| {
            tracing::warn!("the file of pending audit records is damaged, its records are lost");
            Pending::default()
        });
        let pending = Arc::new(Mutex::new(left));
        let stored = Arc::clone(&pending);
        let file = StateFile::start(file, move || lock(&stored).to_bytes());
        Self { replica, pending, file, wake: Notify::new(), progress: watch::Sender::default() }
    }

    /// Records a request, or counts it if it repeats an earlier one. Returns when the record is committed or in the
    /// file. Only a successful request with a record of its own waits for the log, so failed requests cause at most one
    /// entry per [`INTERVAL`].
    ///
    /// # Cancel safety
    /// After the first poll, dropping the future loses no record.
    pub(crate) async fn record(&self, report: AuditReport) {
        let report = self.for_level(report);
        let waits = !report.facts.result.is_without_effect();
        let number = self.pending().add(report, Instant::now(), self.replica.now());
        if let Some(number) = number.filter(|_| waits) {
            self.wake.notify_one();
            let mut progress = self.progress.subscribe();
            let is_over = |progress: &Progress| progress.committed >= number || progress.has_failed;
            let _ = timeout(COMMIT_TIMEOUT, progress.wait_for(is_over)).await; // the record stays in the queue
            if self.progress.borrow().committed >= number {
                return;
            }
        }
        _ = timeout(COMMIT_TIMEOUT, self.file.store()).await; // the file's own task writes it otherwise
    }

    /// Commits the record of a request in an entry of its own.
    ///
    /// # Errors
    /// If the record may be missing.
    pub(crate) async fn commit(&self, mut report: AuditReport) -> Result<(), ProposeError> {
        report.facts.since = Some(self.replica.now());
        let (id, change) =
            (ChangeId::new(rand::random()), Change::Audit(AuditChange::Report(vec![self.for_level(report)])));
        self.replica.propose_as(id, change, Instant::now() + PROPOSE_TIMEOUT).await.map(drop)
    }

    /// Proposes the records. Runs until it is cancelled.
    pub(crate) async fn run(&self) {
        loop {
            let _ = timeout(INTERVAL, self.wake.notified()).await; // both cases continue in the same way
            self.pending().end_windows(Some(Instant::now()));
            self.propose_all().await;
        }
    }

    /// Proposes all records and counts, before the node stops. It writes the others to the file.
    pub(crate) async fn finish(&self) {
        self.pending().end_windows(None);
        _ = timeout(COMMIT_TIMEOUT, self.propose_all()).await; // the queue shows the result
        self.file.store().await;
    }

    /// Proposes records until none is left, or a proposal fails.
    async fn propose_all(&self) {
        loop {
            let Some((id, change)) = self.pending().batch() else { return };
            if let Err(error) = self.replica.propose_as(id, change, Instant::now() + PROPOSE_TIMEOUT).await {
                tracing::debug!(%error, "audit records not committed, trying again");
                self.progress.send_modify(|progress| progress.has_failed = true);
                return;
            }
            let committed = self.pending().confirm(id);
            self.progress.send_replace(Progress { committed, has_failed: false });
            // Otherwise the next process would propose the batch again. The next batch does not wait for the file.
            let file = self.file.clone();
            tokio::spawn(async move { file.store().await });
        }
    }

    /// Removes the parameters while nodes of 0.7.0 may be members. The log would refuse the report otherwise.
    fn for_level(&self, mut report: AuditReport) -> AuditReport {
        report.facts.parameters.take_if(|_| self.replica.view().control.feature_level() < FeatureLevel::V0_8);
        report
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        lock(&self.pending)
    }
}

fn lock(pending: &Mutex<Pending>) -> MutexGuard<'_, Pending> {
    pending.lock().unwrap_or_else(PoisonError::into_inner)
}
