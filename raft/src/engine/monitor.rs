//! Watches openraft: the leader, the members, and the contact with the leader.

use std::time::Duration;

use muster_control::NodeId;
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::leader_contact::LeaderContact;
use super::{Raft, end_of};
use crate::error::Fatal;
use crate::fatal::FatalSignal;
use crate::types::{MemberNode, TypeConfig};

/// Time by which the limits for the contact with a learner are longer than those for a voter. It gets fewer heartbeats,
/// and checks its reads less often, so that many learners cost the leader little.
pub(crate) const LEARNER_DELAY: Duration = Duration::from_secs(2);

/// The leader of a term, as this node knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeaderInfo {
    pub(crate) term: u64,
    pub(crate) leader: Option<NodeId>,
}

impl LeaderInfo {
    /// Returns the term, if this node is its leader.
    pub(crate) fn term_led_by(self, node: NodeId) -> Option<u64> {
        (self.leader == Some(node)).then_some(self.term)
    }
}

/// The leader closed a connection to this node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderDisconnect {
    pub(crate) leading: LeaderInfo,
    pub(crate) at: Instant,
}

/// Result of a membership lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MemberLookup {
    /// The log of this node contains no members yet.
    NoMembers,
    /// The node is a member.
    Member(MemberNode),
    /// The cluster has members, and the node is not one of them.
    NotAMember,
}

/// Shared state of the Raft group. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RaftMonitor {
    me: NodeId,
    metrics: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    leading: watch::Receiver<LeaderInfo>,
    term_led: watch::Receiver<Option<u64>>,
    leader_contact: LeaderContact,
    last_disconnect: watch::Sender<Option<LeaderDisconnect>>,
}

impl RaftMonitor {
    /// Watches a replica until it stops. Spawns a task.
    ///
    /// openraft reports its end only if it stops normally. After a panic, its metrics end without a report. In both
    /// cases the node has failed, unless it is stopping.
    pub(crate) fn watch(raft: &Raft, me: NodeId, fatal: FatalSignal, stopping: CancellationToken) -> Self {
        let metrics = raft.server_metrics();
        let (sender, leading) = watch::channel(leading_in(&metrics.borrow_watched()));
        let (term_sender, term_led) = watch::channel(leading.borrow().term_led_by(me));
        let mut changes = metrics.clone();
        let (contact, raft) = (LeaderContact::default(), raft.clone());
        let last_disconnect = watch::Sender::new(None);
        let this = Self { me, metrics, leading, term_led, leader_contact: contact.clone(), last_disconnect };
        tokio::spawn(async move {
            while changes.changed().await.is_ok() {
                let now = leading_in(&changes.borrow_watched());
                if now != *sender.borrow()
                    && let Some(leader) = now.leader
                {
                    contact.heard_from(leader); // before tasks that wait for a leader check the contact
                }
                let term = now.term_led_by(me);
                term_sender.send_if_modified(|before| std::mem::replace(before, term) != term);
                sender.send_if_modified(|before| std::mem::replace(before, now) != now);
            }
            if !stopping.is_cancelled() {
                fatal.raise(end_of(&raft).unwrap_or_else(|| Fatal::Software("Raft has ended".to_owned())));
            }
            stopping.cancelled().await; // keep the sender alive until then, because receivers without a sender would loop
        });
        this
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// Returns a receiver for the current leader.
    pub(crate) fn leading(&self) -> watch::Receiver<LeaderInfo> {
        self.leading.clone()
    }

    /// Checks whether this node leads.
    pub(crate) fn leads(&self) -> bool {
        self.leading.borrow().leader == Some(self.me)
    }

    /// Returns a receiver for the term that this node leads. It has `None` while the node does not lead.
    pub(crate) fn term_led(&self) -> watch::Receiver<Option<u64>> {
        self.term_led.clone()
    }

    /// Checks whether this node leads, or has heard from the leader within `duration`.
    pub(crate) fn has_leader_contact(&self, duration: Duration) -> bool {
        let leader = self.leading.borrow().leader;
        leader.is_some_and(|leader| leader == self.me || self.has_heard_from(leader, duration))
    }

    /// Looks up a node in the newest membership of this node's log, committed or not.
    ///
    /// Use a single call for one decision, because the cluster may be created between two calls.
    pub(crate) fn lookup(&self, node: NodeId) -> MemberLookup {
        let metrics = self.metrics.borrow_watched();
        match metrics.membership_config.get_node(&node.get()) {
            Some(peer) => MemberLookup::Member(peer.clone()),
            None if metrics.membership_config.nodes().next().is_some() => MemberLookup::NotAMember,
            None => MemberLookup::NoMembers,
        }
    }

    /// Returns a member by its id.
    pub(crate) fn member(&self, node: NodeId) -> Option<MemberNode> {
        match self.lookup(node) {
            MemberLookup::Member(peer) => Some(peer),
            MemberLookup::NotAMember | MemberLookup::NoMembers => None,
        }
    }

    /// Checks whether a node is a voter in the newest membership of this node's log.
    pub(crate) fn is_voter(&self, node: NodeId) -> bool {
        self.metrics.borrow_watched().membership_config.voter_ids().any(|voter| voter == node.get())
    }

    /// Returns the voters and learners in the newest membership of this node's log.
    pub(crate) fn members(&self) -> Vec<(NodeId, MemberNode)> {
        let membership = &self.metrics.borrow_watched().membership_config;
        membership.nodes().map(|(id, member)| (NodeId::new(*id), member.clone())).collect()
    }

    /// Returns the voters in the newest membership of this node's log.
    pub(crate) fn voters(&self) -> Vec<(NodeId, MemberNode)> {
        let membership = &self.metrics.borrow_watched().membership_config;
        membership.voter_ids().filter_map(|id| Some((NodeId::new(id), membership.get_node(&id)?.clone()))).collect()
    }

    /// Stores that a node closed a connection, if it is the leader.
    pub(crate) fn note_disconnect(&self, node: NodeId) {
        let leading = *self.leading.borrow();
        if leading.leader == Some(node) {
            self.last_disconnect.send_replace(Some(LeaderDisconnect { leading, at: Instant::now() }));
        }
    }

    /// Returns a receiver for the last connection that the leader closed.
    pub(crate) fn last_disconnect(&self) -> watch::Receiver<Option<LeaderDisconnect>> {
        self.last_disconnect.subscribe()
    }

    /// Returns the record of the leader's last message.
    pub(crate) fn leader_contact(&self) -> &LeaderContact {
        &self.leader_contact
    }

    /// Checks whether a node sent a message as the leader within `duration`. A learner adds [`LEARNER_DELAY`].
    pub(crate) fn has_heard_from(&self, leader: NodeId, duration: Duration) -> bool {
        let Some(silence) = self.leader_contact.heard_at(leader).map(|at| at.elapsed()) else { return false };
        silence <= duration || (silence - duration <= LEARNER_DELAY && !self.is_voter(self.me))
    }
}

pub(crate) fn leading_in(metrics: &RaftServerMetrics<TypeConfig>) -> LeaderInfo {
    LeaderInfo { term: metrics.vote.leader_id.term, leader: metrics.current_leader.map(NodeId::new) }
}
