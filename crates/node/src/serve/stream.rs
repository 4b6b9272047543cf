//! Streams: copies of the audit log and of all events for other systems (`docs/operations/audit.md`).
//!
//! Each stream has its own thread, so a target that does not respond blocks nothing else. The thread stores no records:
//! after a failure it reads them again, from the state and the change feed.

mod checkpoint;
mod connection;
mod datagrams;
mod delivery;
mod file;
mod syslog;
#[cfg(test)]
mod testing;
pub(super) mod tls;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use muster_cli::private_files::create_dir;
use muster_http::{Record, RecordKind, RecordPosition};
use muster_net::Reloadable;
use muster_raft::Replica;
use prometheus_client::registry::Registry;
use rustls::ClientConfig;
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::config::{Config, StreamTarget};
use crate::failure::{Exit, Failure};
use crate::metrics::StreamMetrics;
use checkpoint::Checkpoint;
use connection::ConnectionTarget;
use datagrams::DatagramTarget;
use delivery::Delivery;
use file::FileTarget;
use syslog::Syslog;

/// Timeout for a connection, and for a write that makes no progress.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Time for which the end of the node waits for a write to a target.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Target of a stream. All functions may block.
trait Target: Send {
    /// Opens the target, also again after a failure. Returns the position from which the stream continues.
    fn open(&mut self, after: Option<RecordPosition>) -> io::Result<Option<RecordPosition>>;

    /// Returns `false` if the target must be opened again, because another one has replaced it.
    ///
    /// # Errors
    /// If the target has failed.
    fn is_current(&mut self) -> io::Result<bool> {
        Ok(true)
    }

    /// Sends records. After an error, some of them may have been sent.
    fn send(&mut self, records: &[Record]) -> io::Result<()>;

    /// Closes the target after a failure. Returns the position up to which it certainly got the records. `sent` is the
    /// position after the last one.
    fn close(&mut self, sent: Option<RecordPosition>) -> Option<RecordPosition> {
        sent
    }

    /// Ensures that all records survive a power failure.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Returns whether [`Target::open`] finds the last record of an earlier process.
    fn knows_its_last_record(&self) -> bool {
        false
    }
}

/// Running streams of a node.
#[derive(Default)]
pub(super) struct Streams {
    metrics: StreamMetrics,
    stopping: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

impl Streams {
    /// Starts the configured streams. A target that does not accept records yet is no error.
    ///
    /// # Errors
    /// Fails if the data directory is not writable.
    pub(super) fn start(
        config: &Config,
        tls: Option<Reloadable<Arc<ClientConfig>>>,
        replica: &Replica,
    ) -> Result<Self, Failure> {
        let mut streams = Self::default();
        for (name, kind, configured) in
            [("audit", RecordKind::Audit, &config.stream.audit), ("events", RecordKind::Events, &config.stream.events)]
        {
            let Some(configured) = configured else { continue };
            let directory = config.node.data_dir.join("streams");
            let checkpoint = create_dir(&directory).and_then(|()| Checkpoint::open(&directory.join(name)));
            let checkpoint = checkpoint.with_context(|| format!("cannot write to {}", directory.display()));
            // Without a handler, SIGHUP would end the node. Programs that rotate files send it.
            let is_file = matches!(configured, StreamTarget::File(_));
            let hangup = is_file.then(|| signal(SignalKind::hangup())).transpose();
            let delivery = Delivery {
                name,
                kind,
                replica: replica.clone(),
                target: target(configured, Syslog::new(kind, config.node.name.to_string()), tls.clone()),
                checkpoint: checkpoint.map_err(|error| Failure::new(Exit::Disk, error))?,
                hangup: hangup.map_err(|error| Failure::new(Exit::Other, error))?,
                metrics: streams.metrics.clone(),
                stopping: streams.stopping.clone(),
            };
            let runtime = Handle::current();
            streams.tasks.push(tokio::task::spawn_blocking(move || delivery.run(&runtime)));
        }
        Ok(streams)
    }

    /// Adds the metrics of the streams to `registry`.
    pub(super) fn register_metrics(&self, registry: &mut Registry) {
        self.metrics.register(registry);
    }

    /// Ends all streams. They continue at the same position after the next start.
    pub(super) async fn stop(self) {
        self.stopping.cancel();
        for task in self.tasks {
            if timeout(STOP_TIMEOUT, task).await.is_err() {
                tracing::warn!("stop timeout reached, a stream is still writing to its target");
            }
        }
    }
}

fn target(config: &StreamTarget, syslog: Syslog, tls: Option<Reloadable<Arc<ClientConfig>>>) -> Box<dyn Target> {
    match config {
        StreamTarget::File(path) => Box::new(FileTarget::new(path.clone())),
        StreamTarget::Datagrams(address) => Box::new(DatagramTarget::new(address.clone(), syslog)),
        StreamTarget::Connection { address, uses_tls } => {
            Box::new(ConnectionTarget::new(address.clone(), tls.filter(|_| *uses_tls), syslog))
        }
    }
}
