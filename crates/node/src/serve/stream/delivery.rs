//! Delivers the records of one stream to its target, and tries again after a failure.

use std::fmt::Display;
use std::future::pending;
use std::io;
use std::time::{Duration, Instant};

use muster_http::{RecordBatch, RecordFeed, RecordKind, RecordPosition};
use muster_net::Backoff;
use muster_raft::Replica;
use tokio::runtime::Handle;
use tokio::signal::unix::Signal;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Target;
use super::checkpoint::Checkpoint;
use crate::metrics::StreamMetrics;

/// Delay after a failure.
const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(60) };

/// Time after which an open target counts as working. Some receivers accept a connection only to close it at once.
const WORKS_AFTER: Duration = Duration::from_secs(1);

/// One stream.
pub(super) struct Delivery {
    /// Name for metrics and the log.
    pub(super) name: &'static str,
    pub(super) kind: RecordKind,
    pub(super) replica: Replica,
    pub(super) target: Box<dyn Target>,
    pub(super) checkpoint: Checkpoint,
    /// Signal after which the target may have been replaced.
    pub(super) hangup: Option<Signal>,
    pub(super) metrics: StreamMetrics,
    pub(super) stopping: CancellationToken,
}

/// Adds the path or the address of a target to its error. The log of the node contains it.
pub(super) fn at_target(target: impl Display, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{target}: {error}"))
}

/// Reason why the target is closed without a failure.
enum End {
    /// Another target has replaced it.
    Replaced,
    /// The node stops.
    Stopped,
}

enum Input {
    Batch(RecordBatch),
    Hangup,
    Stop,
}

/// Progress of a stream, across failures of its target.
struct Progress {
    position: Option<RecordPosition>,
    /// Failures since the last success.
    failures: u32,
}

impl Delivery {
    /// Runs until the node stops. Blocks its thread.
    pub(super) fn run(mut self, runtime: &Handle) {
        let mut progress = Progress { position: self.checkpoint.position(), failures: 0 };
        self.metrics.set_up(self.name, false);
        loop {
            let error = match self.deliver(&mut progress, runtime) {
                Ok(End::Replaced) => continue,
                Ok(End::Stopped) => return,
                Err(error) => error,
            };
            // Saved too, because the node may stop before the target works again.
            progress.position = self.target.close(progress.position);
            self.save(&progress).ok(); // the next attempt reports a fault of the disk
            self.metrics.failed(self.name);
            self.metrics.set_up(self.name, false);
            if progress.failures == 0 {
                tracing::warn!(stream = self.name, %error, "stream interrupted, trying again");
            }
            let delay = BACKOFF.delay(progress.failures);
            progress.failures = progress.failures.saturating_add(1);
            if runtime.block_on(async { timeout(delay, self.stopping.cancelled()).await.is_ok() }) {
                return;
            }
        }
    }

    /// Opens the target and sends records until it ends or fails.
    fn deliver(&mut self, progress: &mut Progress, runtime: &Handle) -> io::Result<End> {
        progress.position = self.target.open(progress.position)?;
        let opened_at = Instant::now();
        let mut feed = RecordFeed::new(self.replica.clone(), self.kind, progress.position);
        loop {
            let input = runtime.block_on(self.next(&mut feed));
            let has_records = matches!(&input, Input::Batch(batch) if !batch.records.is_empty());
            let is_due = self.checkpoint.is_due();
            if matches!(input, Input::Stop) {
                self.target.is_current()?; // otherwise, the last records follow after the next start
                self.save(progress)?;
                return Ok(End::Stopped);
            }
            // The batch is dropped if the target ends. The next feed returns its records again.
            if (has_records || is_due || matches!(input, Input::Hangup)) && !self.target.is_current()? {
                self.save(progress)?;
                return Ok(End::Replaced);
            }
            let Input::Batch(batch) = input else { continue };
            if has_records {
                self.target.send(&batch.records)?;
                let gaps = batch.records.iter().filter(|record| record.event == "gap").count();
                self.metrics.written(self.name, batch.records.len(), gaps);
            }
            progress.position = Some(batch.position);
            if is_due || (has_records && !self.target.knows_its_last_record()) {
                self.save(progress)?;
            }
            if opened_at.elapsed() >= WORKS_AFTER {
                self.metrics.set_up(self.name, true);
                if std::mem::take(&mut progress.failures) > 0 {
                    tracing::info!(stream = self.name, "stream continues");
                }
            }
        }
    }

    async fn next(&mut self, feed: &mut RecordFeed) -> Input {
        let Self { stopping, hangup, .. } = self;
        let hangup = async {
            match hangup {
                Some(signal) => signal.recv().await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            () = stopping.cancelled() => Input::Stop,
            _ = hangup => Input::Hangup,
            batch = feed.next() => batch.map_or(Input::Stop, Input::Batch),
        }
    }

    /// Saves the position after the records have reached the disk. Otherwise a power failure could cause a gap.
    fn save(&mut self, progress: &Progress) -> io::Result<()> {
        self.target.sync()?;
        self.checkpoint.save(progress.position)
    }
}
