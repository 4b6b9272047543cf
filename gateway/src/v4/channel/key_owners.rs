//! Tracks which connection uses each agent key, and detects two machines with the same key (`docs/internals/agent-protocol.md`,
//! sections 6.3 and 6.4).
//!
//! A startup with the right key replaces the agent's earlier connection, because that one may be dead. Two machines
//! with the same key, for example clones, would replace each other without end. This module therefore counts the
//! takeovers that a single machine cannot cause. After three of them within five minutes, the current owner keeps the
//! key while it is active, and a warning appears in the log. This is the machine that had the key first: the count is
//! complete when the second machine returns for the first time.
//!
//! The node reports the conflict to the log: see [`muster_control::KeyConflict`]. From then on, the owner keeps the key on
//! every node. The owner itself can reconnect at any time, also if the node has not noticed that its connection is dead.
//! Its startup has the same address, and continues its message numbers.

mod takeover_history;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use muster_control::{Agent, AgentId, Control, MessageCounter, Millis, NodeId, Timestamp};
use muster_wazuh::v4::SequenceNumber;
use tokio::time::Instant;

use self::takeover_history::{TAKEOVER_LIMIT, TAKEOVER_WINDOW, TakeoverHistory};
use crate::v4::session::{ConnectionId, LastSeen};

/// Time in which the owner counts as active after its last message. Agents send a keepalive every 10 to 20 s.
const ACTIVE_WITHIN: Duration = Duration::from_secs(30);

/// Number of moves between nodes that prove a conflict, if the message numbers show two machines.
const MOVES_WITH_OTHER_NUMBERS: usize = 2;

/// Owners of all keys that this node has seen in use.
pub(super) struct KeyOwners {
    /// Time after which a silent owner loses the key to another machine. Zero means never.
    overtake_time: Duration,
    by_agent: Mutex<HashMap<AgentId, Owner>>,
}

/// Owner of a key, or its last owner.
struct Owner {
    connection: ConnectionId,
    is_here: bool,
    peer: SocketAddr,
    /// Previous address, if the owner has moved.
    previous: Option<SocketAddr>,
    last_seen: Arc<LastSeen>,
    takeovers: TakeoverHistory,
    /// Highest message number of the previous owners and of refused startups.
    highest: u64,
    /// Time of a takeover from an active owner that looked like a reconnect.
    reconnected_at: Option<Instant>,
}

/// Claim of a connection to a key.
pub(super) struct KeyClaim {
    pub(super) agent: AgentId,
    pub(super) connection: ConnectionId,
    pub(super) peer: SocketAddr,
    pub(super) sequence: SequenceNumber,
    pub(super) last_seen: Arc<LastSeen>,
}

/// Result of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimResult {
    /// The claiming connection gets the key.
    Granted,
    /// The current owner keeps the key. The value is its address, or `None` if it is on another node.
    InUse(Option<SocketAddr>),
}

impl KeyOwners {
    /// Creates a table without owners.
    pub(super) fn new(overtake_time: Duration) -> Self {
        Self { overtake_time, by_agent: Mutex::default() }
    }

    /// Decides whether a startup gets the key. If the log contains a conflict for this key, `conflict` is the highest
    /// message number of all startups in the log.
    pub(super) fn claim(&self, key_claim: KeyClaim, conflict: Option<u64>, now: Instant) -> ClaimResult {
        let mut by_agent = self.by_agent.lock().unwrap_or_else(PoisonError::into_inner);
        let KeyClaim { agent, connection, peer, sequence, last_seen } = key_claim;
        let (mut takeovers, mut highest, mut reconnected_at) = (TakeoverHistory::default(), 0, None);
        if let Some(owner) = by_agent.get_mut(&agent) {
            owner.highest = owner.highest.max(conflict.unwrap_or_default());
            let is_other_machine = owner.is_other_machine(peer, sequence);
            if owner.is_active_against(connection, now) {
                if !is_other_machine {
                    reconnected_at = Some(now);
                } else {
                    // If the previous owner returns with its lower numbers, the takeover before was no reconnect.
                    let earlier = owner.reconnected_at.take().filter(|_| sequence.get() < owner.last_seen.newest());
                    earlier.into_iter().for_each(|at| owner.takeovers.add(at));
                    owner.takeovers.add(now);
                }
            }
            if owner.connection != connection
                && is_other_machine
                && owner.keeps_key(self.overtake_time, conflict.is_some(), now)
            {
                owner.highest = owner.highest.max(sequence.get());
                return ClaimResult::InUse(Some(owner.peer));
            }
            takeovers = std::mem::take(&mut owner.takeovers);
            highest = owner.highest.max(owner.last_seen.newest());
        }
        let owner =
            Owner { connection, is_here: true, peer, previous: None, last_seen, takeovers, highest, reconnected_at };
        // An owner that left soon after a takeover still has its entry, and may never return.
        if by_agent.len() == by_agent.capacity() {
            by_agent.retain(|_, owner| owner.is_here || !owner.takeovers.is_empty(now));
            let spare = by_agent.len() / 4; // so that the next agent does not cause another scan
            by_agent.reserve(spare);
        }
        by_agent.insert(agent, owner);
        ClaimResult::Granted
    }

    /// Returns the address of the owner if it keeps the key against a startup, because of a conflict. The conflict
    /// lasts longer with each refused startup. `conflict` is the same as for [`KeyOwners::claim`].
    pub(super) fn protected_owner(
        &self,
        agent: AgentId,
        (peer, sequence): (SocketAddr, SequenceNumber),
        conflict: Option<u64>,
        now: Instant,
    ) -> Option<SocketAddr> {
        let mut by_agent = self.by_agent.lock().unwrap_or_else(PoisonError::into_inner);
        let is_kept = |owner: &&mut Owner| owner.keeps_key(self.overtake_time, conflict.is_some(), now);
        let owner = by_agent.get_mut(&agent).filter(is_kept)?;
        owner.highest = owner.highest.max(conflict.unwrap_or_default());
        if !owner.is_other_machine(peer, sequence) {
            return None;
        }
        owner.highest = owner.highest.max(sequence.get());
        owner.takeovers.add(now);
        Some(owner.peer)
    }

    /// Returns the highest sequence number from the agent's connection on this node.
    pub(super) fn newest(&self, agent: AgentId) -> Option<u64> {
        let by_agent = self.by_agent.lock().unwrap_or_else(PoisonError::into_inner);
        by_agent.get(&agent).map(|owner| owner.last_seen.newest())
    }

    /// Records that the owner sent a message from another address, without a startup.
    pub(super) fn moved(&self, agent: AgentId, peer: SocketAddr, now: Instant) -> ClaimResult {
        let mut by_agent = self.by_agent.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(owner) = by_agent.get_mut(&agent).filter(|owner| owner.peer != peer) else {
            return ClaimResult::Granted;
        };
        // A single machine with a changing address does not return to an earlier address.
        if owner.previous == Some(peer) {
            owner.takeovers.add(now);
        }
        if owner.keeps_key(self.overtake_time, false, now) {
            return ClaimResult::InUse(Some(owner.peer));
        }
        owner.previous = Some(owner.peer);
        owner.peer = peer;
        ClaimResult::Granted
    }

    /// Releases the key after the end of a connection.
    pub(super) fn release(&self, agent: AgentId, connection: ConnectionId, now: Instant) {
        let mut by_agent = self.by_agent.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(owner) = by_agent.get_mut(&agent).filter(|owner| owner.connection == connection) else { return };
        owner.is_here = false;
        if owner.takeovers.is_empty(now) {
            by_agent.remove(&agent);
        }
    }
}

impl Owner {
    fn is_active_against(&self, connection: ConnectionId, now: Instant) -> bool {
        self.is_here && self.connection != connection && self.last_seen.elapsed(now) < ACTIVE_WITHIN
    }

    /// Returns whether the claim comes from another machine. A single machine has one address at a time, and its
    /// counters only grow.
    fn is_other_machine(&self, peer: SocketAddr, sequence: SequenceNumber) -> bool {
        self.peer.ip() != peer.ip() || has_other_numbers(self.last_seen.newest(), self.highest, sequence)
    }

    fn keeps_key(&self, overtake_time: Duration, is_known: bool, now: Instant) -> bool {
        let is_active = overtake_time.is_zero() || self.last_seen.elapsed(now) < overtake_time;
        self.is_here && is_active && (is_known || self.takeovers.prove_conflict(now))
    }
}

/// Returns whether a startup comes from another machine than the owner, because it continues other message numbers.
/// `newest` is the last number of the owner, and `highest` the highest number of all machines. If the owner has low
/// numbers, a startup from the highest one on continues the numbers of the other machine.
fn has_other_numbers(newest: u64, highest: u64, sequence: SequenceNumber) -> bool {
    sequence.get() < newest || (newest < highest && highest <= sequence.get())
}

/// Returns whether a machine on another node keeps a contested key against a startup of another machine.
///
/// The decision depends on the log and the shared keepalives. It needs a conflict that a node has reported,
/// or several moves between nodes that a single machine does not cause. The owner keeps the key until it is silent for
/// `overtake_time`. Zero means always. It does not count as silent if this node may have missed its keepalives.
pub(super) fn is_kept_elsewhere(
    control: &Control,
    agent: &Agent,
    here: NodeId,
    (peer, sequence): (IpAddr, SequenceNumber),
    overtake_time: Duration,
    now: Timestamp,
) -> bool {
    let Some(session) = agent.session.as_ref().filter(|session| session.node != here) else { return false };
    let last_seen_at = agent.last_keepalive.unwrap_or_default().max(session.opened_at);
    let age = Millis::from(overtake_time);
    let is_silent =
        now.since(last_seen_at) >= age && (session.withholds.is_none() || control.is_idle(agent, here, age, now));
    if is_silent && !overtake_time.is_zero() {
        return false;
    }
    let highest = agent.counter.map_or(0, MessageCounter::get);
    let other_numbers = session.counter.is_some_and(|own| has_other_numbers(own.get(), highest, sequence));
    let other_address = session.peer.as_str().parse().is_ok_and(|owner: SocketAddr| owner.ip() != peer);
    if !other_numbers && !other_address {
        return false;
    }
    if agent.key_conflict.as_ref().is_some_and(|conflict| conflict.is_current(now)) {
        return true;
    }
    let recent = agent.history.iter().filter(|transition| now.since(transition.at) <= Millis::from(TAKEOVER_WINDOW));
    let owners: Vec<_> = recent.filter_map(|transition| transition.owner).collect();
    let moves = owners.windows(2).filter(|pair| pair[0] != pair[1]).count();
    let limit = if other_numbers { MOVES_WITH_OTHER_NUMBERS } else { TAKEOVER_LIMIT };
    moves >= limit && owners.contains(&here)
}

#[cfg(test)]
mod tests;
