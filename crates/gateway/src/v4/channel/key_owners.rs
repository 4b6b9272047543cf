//! Tracks which connection on this node uses each agent key.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_control::AgentId;
use tokio::time::Instant;

use super::key_contest::{Claimant, KeyOwner, TAKEOVER_LIMIT};
use crate::v4::session::{ConnectionId, LastSeen};

/// Time after a refusal for which this node knows the conflict without the log. A refused machine returns within about
/// a minute.
const REFUSAL_LASTS: Duration = Duration::from_secs(300);

/// Owners of all keys that are in use on this node.
pub(crate) struct KeyOwners {
    /// Time after which a silent owner loses the key to another machine. Zero means never.
    overtake_time: Duration,
    by_agent: Mutex<HashMap<AgentId, LocalOwner>>,
}

/// Open connection that owns a key.
struct LocalOwner {
    connection: ConnectionId,
    peer: SocketAddr,
    last_seen: Arc<LastSeen>,
    /// Times of the latest takeovers, the newest first. The log misses those that are faster than a commit.
    takeovers: [Option<Instant>; TAKEOVER_LIMIT],
    /// Time at which this node last refused a second machine.
    refused_at: Option<Instant>,
}

impl KeyOwners {
    /// Creates a table without owners.
    pub(super) fn new(overtake_time: Duration) -> Self {
        Self { overtake_time, by_agent: Mutex::default() }
    }

    /// Returns the owner of an agent's key, if it is on this node.
    pub(super) fn get(&self, claimant: &Claimant, now: Instant) -> Option<KeyOwner> {
        let by_agent = self.lock();
        let owner = by_agent.get(&claimant.agent)?;
        let age = |at: &Instant| now.saturating_duration_since(*at);
        Some(KeyOwner {
            node: None,
            peer: Some(owner.peer),
            newest: owner.last_seen.newest(),
            is_silent: !self.overtake_time.is_zero() && owner.last_seen.elapsed(now) >= self.overtake_time,
            takeovers: owner.takeovers.iter().flatten().filter(|at| age(at) <= claimant.takeover_window()).count(),
            has_conflict: owner.refused_at.is_some_and(|at| age(&at) <= REFUSAL_LASTS),
        })
    }

    /// Makes a connection the owner of an agent's key.
    pub(super) fn grant(&self, claimant: &Claimant, connection: ConnectionId, last_seen: Arc<LastSeen>, now: Instant) {
        let mut by_agent = self.lock();
        let (takeovers, refused_at) = (Default::default(), None);
        let mut owner = LocalOwner { connection, peer: claimant.peer, last_seen, takeovers, refused_at };
        if let Some(previous) = by_agent.get(&claimant.agent) {
            (owner.takeovers, owner.refused_at) = (previous.takeovers, previous.refused_at);
            if previous.connection != connection {
                owner.count_takeover(now);
            }
        }
        by_agent.insert(claimant.agent, owner);
    }

    /// Records that a message without a startup has changed the owner's address. This is a takeover if its number was
    /// used before.
    pub(super) fn moved(&self, claimant: &Claimant, now: Instant) {
        let mut by_agent = self.lock();
        let Some(owner) = by_agent.get_mut(&claimant.agent).filter(|owner| owner.peer != claimant.peer) else { return };
        owner.peer = claimant.peer;
        if claimant.sequence.get() <= owner.last_seen.newest() {
            owner.count_takeover(now);
        }
    }

    /// Records that a second machine was refused.
    pub(super) fn refused(&self, agent: AgentId, now: Instant) {
        if let Some(owner) = self.lock().get_mut(&agent) {
            owner.refused_at = Some(now);
        }
    }

    /// Returns the highest sequence number from the agent's connection on this node.
    pub(super) fn newest(&self, agent: AgentId) -> Option<u64> {
        self.lock().get(&agent).map(|owner| owner.last_seen.newest())
    }

    /// Returns what is known about the messages of the agent's connection on this node.
    pub(crate) fn last_seen(&self, agent: AgentId) -> Option<Arc<LastSeen>> {
        self.lock().get(&agent).map(|owner| owner.last_seen.clone())
    }

    /// Releases the key after the end of a connection.
    pub(super) fn release(&self, agent: AgentId, connection: ConnectionId) {
        let mut by_agent = self.lock();
        if by_agent.get(&agent).is_some_and(|owner| owner.connection == connection) {
            by_agent.remove(&agent);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<AgentId, LocalOwner>> {
        self.by_agent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LocalOwner {
    fn count_takeover(&mut self, now: Instant) {
        self.takeovers.rotate_right(1);
        self.takeovers[0] = Some(now);
    }
}
