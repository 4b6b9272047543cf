//! Inventory events that wait for the router, and the counters of what became of them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use muster_control::AgentId;
use muster_spool::{AgentShare, AgentShares};
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio::time::Instant;

use super::layout::Topic;
use crate::metrics::InventoryMetrics;

/// Memory that an event needs besides its bytes.
const OVERHEAD: usize = 48;

/// Memory for the events of one agent, in bytes: about 25,000 packages.
const AGENT_CAPACITY: usize = 16 << 20;

/// What became of an event.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outcome {
    Published(Topic),
    /// Events of its type have no message.
    Skipped,
    Dropped(&'static str),
}

/// Datagrams in the order of their arrival. The oldest one stays until its message is written.
#[derive(Debug)]
pub(super) struct Backlog {
    /// Largest memory for the events, in bytes.
    capacity: usize,
    /// Memory of each agent. `capacity` limits their sum.
    shares: AgentShares,
    state: watch::Sender<State>,
    metrics: InventoryMetrics,
}

#[derive(Debug, Default)]
struct State {
    datagrams: VecDeque<(Arc<[u8]>, AgentShare)>,
    bytes: usize,
    /// Drop reason for all further events.
    closed: Option<&'static str>,
    /// When the last event was dropped for lack of memory.
    full_at: Option<Instant>,
}

impl Backlog {
    /// Creates an empty backlog, and registers its metrics.
    pub(super) fn new(capacity: usize, registry: &mut Registry) -> Self {
        let metrics = InventoryMetrics::register(registry);
        let shares = AgentShares::new(AGENT_CAPACITY, usize::MAX);
        Self { capacity, shares, state: watch::Sender::default(), metrics }
    }

    /// Adds an event, or drops it if the backlog is full or closed, or if the agent uses its whole share.
    pub(super) fn push(&self, agent: AgentId, datagram: &[u8]) {
        self.state.send_if_modified(|state| {
            let bytes = state.bytes + datagram.len() + OVERHEAD;
            if let Some(reason) = state.closed {
                self.count(Outcome::Dropped(reason));
                return false;
            }
            if bytes > self.capacity {
                state.full_at = Some(Instant::now());
                self.count(Outcome::Dropped("backlog_full"));
                return false;
            }
            let Ok(share) = self.shares.take(agent, datagram.len() + OVERHEAD) else {
                self.count(Outcome::Dropped("share_full"));
                return false;
            };
            state.datagrams.push_back((datagram.into(), share));
            self.set_bytes(state, bytes);
            state.datagrams.len() == 1
        });
    }

    /// Waits for an event, and returns the oldest one.
    pub(super) async fn oldest(&self) -> Arc<[u8]> {
        let mut changes = self.state.subscribe();
        let state = changes.wait_for(|state| !state.datagrams.is_empty()).await.expect("the sender exists");
        Arc::clone(&state.datagrams[0].0)
    }

    /// Removes the oldest event. Returns `false` if there is none.
    pub(super) fn finish(&self, outcome: Outcome) -> bool {
        let mut was_there = false;
        self.state.send_if_modified(|state| {
            let Some((datagram, _)) = state.datagrams.pop_front() else { return false };
            was_there = true;
            self.set_bytes(state, state.bytes - datagram.len() - OVERHEAD);
            self.count(outcome);
            state.datagrams.is_empty()
        });
        was_there
    }

    /// Drops all further events for this reason, unless the backlog is closed already.
    pub(super) fn close(&self, reason: &'static str) {
        self.state.send_modify(|state| _ = state.closed.get_or_insert(reason));
    }

    /// Waits until no event is left.
    pub(super) async fn emptied(&self) {
        _ = self.state.subscribe().wait_for(|state| state.datagrams.is_empty()).await;
    }

    /// Returns whether an event was dropped for lack of memory within this time.
    pub(super) fn was_full_within(&self, time: Duration) -> bool {
        self.state.borrow().full_at.is_some_and(|at| at.elapsed() < time)
    }

    fn set_bytes(&self, state: &mut State, bytes: usize) {
        state.bytes = bytes;
        self.metrics.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    fn count(&self, outcome: Outcome) {
        match outcome {
            Outcome::Published(topic) => self.metrics.published(topic.as_str()),
            Outcome::Dropped(reason) => self.metrics.dropped(reason),
            Outcome::Skipped => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inventory_of_one_agent_leaves_space_for_others() {
        let backlog = Backlog::new(2 * AGENT_CAPACITY, &mut Registry::default());
        let datagram = vec![0; AGENT_CAPACITY / 8 - OVERHEAD];
        (0..20).for_each(|_| backlog.push(AgentId::new(1), &datagram));
        backlog.push(AgentId::new(2), &datagram);
        let agents: Vec<_> = backlog.state.borrow().datagrams.iter().map(|(_, share)| share.agent().get()).collect();
        assert_eq!(agents, [1, 1, 1, 1, 1, 1, 1, 1, 2]);
    }
}
