//! The wait for one node, with its progress and a timeout.

use std::time::{Duration, Instant};

use anyhow::ensure;
use muster_api::cluster::ClusterMember;

use crate::client::POLL_INTERVAL;
use crate::client::names::label;

/// Wait of a command for one node.
pub(super) struct NodeWait {
    start: Instant,
    timeout: Duration,
    /// State that was printed last.
    shown: String,
}

impl NodeWait {
    /// Starts the timeout.
    pub(super) fn new(timeout: Duration) -> Self {
        Self { start: Instant::now(), timeout, shown: String::new() }
    }

    /// Prints the state of the node if it has changed, and waits until the next poll.
    ///
    /// # Errors
    /// Fails after the timeout. The error contains the address and the state of the node.
    pub(super) async fn next_poll(&mut self, member: &ClusterMember, state: String) -> anyhow::Result<()> {
        let node = label(member);
        ensure!(self.start.elapsed() < self.timeout, "timeout: {node} at {}: {state}", member.peer_address);
        if state != self.shown {
            eprintln!("{node}: {state}");
            self.shown = state;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    }
}
