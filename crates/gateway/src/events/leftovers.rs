//! Sends the events that a stopped node has left in its spool.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use muster_spool::DiskConfig;

use super::metrics::Metrics;
use super::{EventObserver, EventsConfig, Queue};

/// The spool of a node that does not run. Its events go to the analysis daemon in the same order, and at the same pace, as
/// with the node.
pub struct Leftovers(Queue);

impl Leftovers {
    /// Reads the spool, and starts to send its events to the socket. `observer` gets those that the daemon accepts.
    ///
    /// # Errors
    /// If a thread cannot start.
    pub fn send(spool: DiskConfig, socket: PathBuf, observer: Option<Arc<dyn EventObserver>>) -> io::Result<Self> {
        Self::open(&EventsConfig { socket: Some(socket), spool: Some(spool), observer, ..EventsConfig::default() })
    }

    /// Reads the spool, and starts to send its events if the configuration has a socket.
    ///
    /// # Errors
    /// If a thread cannot start.
    pub fn open(config: &EventsConfig) -> io::Result<Self> {
        let queue = Queue::start(config, Metrics::default())?;
        queue.spool.wait_for_recovery();
        Ok(Self(queue))
    }

    /// Returns the number of events that still wait.
    pub fn waiting(&self) -> u64 {
        self.0.spool.waiting()
    }

    /// Stops sending, and returns the number of events that stay in the spool.
    pub fn stop(self) -> u64 {
        self.0.state.end_by.get_or_init(Instant::now);
        let thread = self.0.thread.lock().expect("nothing panics while it holds this lock").take();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("event writer thread failed");
        }
        self.waiting()
    }
}
