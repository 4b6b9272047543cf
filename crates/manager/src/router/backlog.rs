//! Inventory events that wait for the router, and the counters of what became of them.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use muster_spool::{DiskConfig, LossCause, Reader, Record, Spool, SpoolConfig};
use prometheus_client::registry::Registry;
use tokio::task::spawn_blocking;

use super::layout::Topic;
use crate::metrics::InventoryMetrics;

/// Longest time for which a thread waits for the next event.
const IDLE_TIMEOUT: Duration = Duration::from_millis(500);

/// What became of an event.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outcome {
    Published(Topic),
    /// Events of its type have no message.
    Skipped,
    /// The router must not get the event, or has no message for it.
    Dropped(&'static str),
}

/// A spool of datagrams. The next one stays until its message is written.
pub(super) struct Backlog {
    pub(super) spool: Spool,
    reader: Arc<Mutex<Reader>>,
    metrics: Arc<InventoryMetrics>,
}

fn lock(reader: &Mutex<Reader>) -> MutexGuard<'_, Reader> {
    reader.lock().expect("nothing panics while it holds this lock")
}

impl Backlog {
    /// Opens the spool, and registers its metrics.
    pub(super) fn open(backlog: usize, disk: Option<DiskConfig>, registry: &mut Registry) -> io::Result<Self> {
        let metrics = Arc::new(InventoryMetrics::register(registry));
        let counted = Arc::clone(&metrics);
        let on_loss = move |cause: LossCause, events| {
            counted.dropped(if cause == LossCause::FULL { "backlog_full" } else { cause.label }, events);
        };
        let config = SpoolConfig { receiver: "wazuh-modulesd", backlog, disk };
        let (spool, reader) = Spool::open(config, metrics.spool.clone(), on_loss)?;
        Ok(Self { spool, reader: Arc::new(Mutex::new(reader)), metrics })
    }

    /// Waits for the next event, and returns it. It can be cancelled.
    pub(super) async fn next(&self) -> Record {
        loop {
            let reader = Arc::clone(&self.reader);
            if let Ok(Some(record)) = spawn_blocking(move || lock(&reader).peek(IDLE_TIMEOUT).cloned()).await {
                return record;
            }
        }
    }

    /// Removes the event that [`Backlog::next`] has returned.
    pub(super) fn finish(&self, outcome: Outcome) {
        lock(&self.reader).advance();
        self.count(outcome);
    }

    /// Counts what became of an event.
    pub(super) fn count(&self, outcome: Outcome) {
        match outcome {
            Outcome::Published(topic) => self.metrics.published(topic.as_str()),
            Outcome::Dropped(reason) => self.metrics.dropped(reason, 1),
            Outcome::Skipped => {}
        }
    }
}

impl std::fmt::Debug for Backlog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} inventory events", self.spool.waiting())
    }
}
