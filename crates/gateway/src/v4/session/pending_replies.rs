//! The set of pending replies, which all connections share.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use muster_control::AgentId;

use super::agent_request::QueryNumber;

/// Numbers of the requests to this node's agents that have no reply yet. Clones share the set.
///
/// Connections check it before they copy a reply for the session manager. Unexpected replies therefore cost no more
/// than other messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingReplies(Arc<Mutex<HashSet<(AgentId, QueryNumber)>>>);

impl PendingReplies {
    /// Adds a pending reply.
    pub(super) fn add(&self, agent: AgentId, number: QueryNumber) {
        self.numbers().insert((agent, number));
    }

    /// Removes a pending reply. Returns `true` for the first reply only.
    pub(crate) fn take(&self, agent: AgentId, number: QueryNumber) -> bool {
        self.numbers().remove(&(agent, number))
    }

    /// Returns whether this reply is pending.
    pub(crate) fn has(&self, agent: AgentId, number: QueryNumber) -> bool {
        self.numbers().contains(&(agent, number))
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.numbers().len()
    }

    fn numbers(&self) -> MutexGuard<'_, HashSet<(AgentId, QueryNumber)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
