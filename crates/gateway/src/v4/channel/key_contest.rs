//! Decides whether a startup may take an agent's key from its owner (`docs/internals/agent-protocol.md`, sections 6.3
//! and 6.4).
//!
//! A startup with the right key replaces the agent's earlier connection, because that one may be dead. Two machines
//! with the same key, for example clones, would replace each other without end. So after two takeovers in a short time,
//! the key is contested. Its owner is then the machine that had it first, and keeps it against a second machine. The
//! node reports a refusal to the log, which keeps the key contested on every node: see [`muster_control::KeyConflict`].
//!
//! Only two things show a second machine. A single one never uses a message number twice, and it gives up its
//! connection before it opens the next one. So if the number of a startup is new, the node sends a probe to the owner's
//! connection, and a reply proves the conflict. Addresses show nothing: clones share that of a proxy, and a laptop has
//! several.

use std::net::SocketAddr;
use std::time::Duration;

use muster_control::{Agent, AgentId, Control, MessageCounter, Millis, NodeId, Status, Timestamp, Transition};
use muster_wazuh::v4::SequenceNumber;

/// Number of recent takeovers that make a key contested: the second machine takes it, and the first one takes it back.
pub(super) const TAKEOVER_LIMIT: usize = 2;

/// Time for which a takeover counts over TCP. A replaced machine returns at once, or after 10 s.
const TCP_TAKEOVER_WINDOW: Duration = Duration::from_secs(30);

/// Time for which a takeover counts over UDP. A replaced machine returns after its `time-reconnect`: a minute by default.
const UDP_TAKEOVER_WINDOW: Duration = Duration::from_secs(300);

/// Largest distance at which message numbers are too close to tell two machines apart.
const CLOSE_NUMBERS: u64 = 16;

/// Sender of a message that needs an agent's key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claimant {
    pub(super) agent: AgentId,
    pub(super) peer: SocketAddr,
    /// Sequence number of the message.
    pub(super) sequence: SequenceNumber,
    /// Whether the message came on a TCP connection.
    pub(super) is_connection: bool,
}

/// Connection that owns a key, on any node.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyOwner {
    /// Its node, if that is another one.
    pub(super) node: Option<NodeId>,
    pub(super) peer: Option<SocketAddr>,
    /// Its highest known message number. Of a connection on another node, only that of the startup is known.
    pub(super) newest: u64,
    /// Whether it has been silent for the overtake time.
    pub(super) is_silent: bool,
    /// Number of recent takeovers of the key.
    pub(super) takeovers: usize,
    /// Whether a second machine was refused, and may still be there.
    pub(super) has_conflict: bool,
}

/// A claim to a contested key.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyContest {
    pub(super) owner: KeyOwner,
    /// Number of the claimant's message.
    sequence: u64,
    /// Highest message number of all startups in the log.
    highest: u64,
}

impl Claimant {
    /// Returns the time for which a takeover counts.
    pub(super) fn takeover_window(&self) -> Duration {
        if self.is_connection { TCP_TAKEOVER_WINDOW } else { UDP_TAKEOVER_WINDOW }
    }

    /// Returns the number of recent sessions in the log that replaced an open one.
    pub(super) fn logged_takeovers(&self, agent: &Agent, now: Timestamp) -> usize {
        let is_open = |old: &Transition| old.reason.is_none() && matches!(old.status, Status::Pending | Status::Active);
        let changes = agent.history.newest_first().zip(agent.history.newest_first().skip(1));
        let recent = changes.take_while(|(new, _)| now.since(new.at) <= Millis::from(self.takeover_window()));
        recent.filter(|(new, old)| new.epoch != old.epoch && is_open(old)).count()
    }
}

impl KeyOwner {
    /// Returns the owner on another node, from the log and the shared keepalives. An `overtake_time` of zero means never.
    /// The owner does not count as silent if this node may have missed its keepalives.
    pub(super) fn elsewhere(
        control: &Control,
        agent: &Agent,
        here: NodeId,
        overtake_time: Duration,
        now: Timestamp,
    ) -> Option<Self> {
        let session = agent.session.as_ref().filter(|session| session.node != here)?;
        let last_seen_at = agent.last_keepalive.unwrap_or_default().max(session.opened_at);
        let age = Millis::from(overtake_time);
        let is_silent = !overtake_time.is_zero()
            && now.since(last_seen_at) >= age
            && (session.withholds.is_none() || control.is_idle(agent, here, age, now));
        Some(Self {
            node: Some(session.node),
            peer: session.peer.as_str().parse().ok(),
            newest: session.counter.or(agent.counter).map_or(0, MessageCounter::get), // a resumed session has none
            is_silent,
            takeovers: 0,
            has_conflict: false,
        })
    }
}

impl KeyContest {
    /// Returns the contest, or `None` if the claimant gets the key without a check.
    pub(super) fn of(claimant: &Claimant, mut owner: KeyOwner, agent: &Agent, now: Timestamp) -> Option<Self> {
        if owner.is_silent || owner.peer == Some(claimant.peer) {
            return None;
        }
        owner.takeovers = owner.takeovers.max(claimant.logged_takeovers(agent, now));
        owner.has_conflict |= agent.key_conflict.as_ref().is_some_and(|conflict| conflict.is_current(now));
        let (sequence, highest) = (claimant.sequence.get(), agent.counter.map_or(0, MessageCounter::get));
        (owner.has_conflict || owner.takeovers >= TAKEOVER_LIMIT).then_some(Self { owner, sequence, highest })
    }

    /// Returns whether the owner has already used the claimant's number. An equal number counts only if numbers
    /// `must_grow`, because some simulators send the same one in each message. On another node, the owner may also be a
    /// closed connection of a machine that starts with the same number each time.
    pub(super) fn has_used_number(&self, must_grow: bool) -> bool {
        let is_repeated = must_grow && self.sequence == self.owner.newest && self.owner.node.is_none();
        self.sequence < self.owner.newest || is_repeated
    }

    /// Returns whether no startup in the log had this number or a higher one, so that the claim is no replay of these.
    pub(super) fn has_new_number(&self) -> bool {
        self.sequence > self.highest
    }

    /// Returns whether the claimant continues the numbers of a machine that is far ahead of the owner. This decides if
    /// the owner does not reply to a probe: it may be busy, or it may be the claimant and have lost its connection.
    pub(super) fn continues_other_numbers(&self) -> bool {
        self.highest.saturating_sub(self.owner.newest) > CLOSE_NUMBERS && self.highest <= self.sequence
    }
}

#[cfg(test)]
mod tests;
