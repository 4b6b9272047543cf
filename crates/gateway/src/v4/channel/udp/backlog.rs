//! Limits for datagrams that wait for a worker.

use muster_control::AgentId;
use muster_spool::{AgentShare, AgentShares};
use muster_wazuh::v4::frame::MAX_FRAME;

/// Counts the waiting datagrams by the agent that they name. One agent may use a quarter of the bytes, and a quarter of the
/// queue of its worker.
pub(super) struct Backlog {
    bytes: AgentShares,
    datagrams: AgentShares,
}

/// Place of one datagram in the backlog, until it is dropped.
pub(super) struct Reserved {
    _shares: [AgentShare; 2],
}

impl Backlog {
    /// Creates a backlog of `bytes` in total, for workers with queues of `datagrams` each.
    pub(super) fn new(bytes: usize, datagrams: usize) -> Self {
        let per_agent = MAX_FRAME.max(bytes / 4);
        Self { bytes: AgentShares::new(per_agent, bytes), datagrams: AgentShares::new(datagrams / 4, usize::MAX) }
    }

    /// Reserves space for a datagram of this length, or `None` if it has to be dropped.
    pub(super) fn reserve(&self, agent: AgentId, length: usize) -> Option<Reserved> {
        Some(Reserved { _shares: [self.datagrams.take(agent, 1).ok()?, self.bytes.take(agent, length).ok()?] })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_of_one_agent_leave_space_for_others() {
        let backlog = Backlog::new(16 << 20, 4_096);
        for (length, fitting) in [(50, 1_024), (MAX_FRAME, 64)] {
            let flood: Vec<_> = (0..5_000).filter_map(|_| backlog.reserve(AgentId::new(1), length)).collect();
            assert_eq!(flood.len(), fitting);
            assert!(backlog.reserve(AgentId::new(2), length).is_some());
        }
    }
}
