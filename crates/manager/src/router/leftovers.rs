//! Publishes the inventory that a stopped node has left in its spool.

use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

use muster_control::AgentVersion;
use muster_spool::DiskConfig;
use prometheus_client::registry::Registry;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::backlog::Backlog;
use super::provider::{Lookup, Timings};
use super::{Publisher, Router, TIMINGS};
use crate::health::Health;
use crate::home::Home;

/// The inventory spool of a node that does not run. Without the state of the cluster, its messages describe an agent only
/// with what the event contains.
pub struct InventoryLeftovers {
    publisher: Publisher,
    stop: DropGuard,
    thread: JoinHandle<()>,
}

impl InventoryLeftovers {
    /// Reads the spool, and starts to publish. It has threads of its own, so it accesses all files as the user of the
    /// calling thread.
    ///
    /// # Errors
    /// If a thread cannot start.
    pub fn publish(home: &Home, version: AgentVersion, backlog: usize, spool: DiskConfig) -> io::Result<Self> {
        Self::start(home, version, Backlog::open(backlog, Some(spool), &mut Registry::default())?, TIMINGS)
    }

    pub(super) fn start(home: &Home, version: AgentVersion, backlog: Backlog, timings: Timings) -> io::Result<Self> {
        backlog.spool.wait_for_recovery();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let router = {
            let _context = runtime.enter();
            Router::spawn(home, version, |_| Lookup::Unknown, Health::default(), backlog, timings)
        };
        let (publisher, stop) = (router.publisher(), CancellationToken::new());
        let stopped = stop.clone();
        let run = async move {
            stopped.cancelled().await;
            router.stop(Duration::ZERO).await;
        };
        let thread = std::thread::Builder::new().spawn(move || runtime.block_on(run))?;
        Ok(Self { publisher, stop: stop.drop_guard(), thread })
    }

    /// Returns a handle that takes further events.
    pub fn publisher(&self) -> Publisher {
        self.publisher.clone()
    }

    /// Returns the number of events that wait for a router that can take them.
    pub fn waiting(&self) -> u64 {
        waiting(&self.publisher)
    }

    /// Stops publishing, and returns the number of events that have not reached the router.
    pub fn stop(self) -> u64 {
        let Self { publisher, stop, thread } = self;
        // The end of the spool removes the events that it cannot write from this number.
        let left = waiting(&publisher);
        drop(stop);
        if thread.join().is_err() {
            tracing::error!("the thread that publishes inventory failed");
        }
        left
    }
}

fn waiting(publisher: &Publisher) -> u64 {
    if publisher.is_known { publisher.backlog.spool.waiting() } else { 0 }
}
