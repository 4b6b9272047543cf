//! Authorization of peer requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_control::NodeId;
use tonic::{Request, Status};

use crate::config::ClusterId;
use crate::counters::Counters;
use crate::engine::monitor::{MemberLookup, RaftMonitor};
use crate::membership::founding::FoundingGuard;
use crate::peer::listener::Caller;
use crate::peer::request_metadata::RequestMetadata;
use crate::peer::restore_guard::{RESTORED, RestoreGuard};
use crate::state_machine::AppliedState;
use crate::types::StoreId;

/// Authorizes members by node id and disk id. Before the cluster exists, it authorizes the configured members. A
/// removed node may only send Hello requests, which report its removal. A restored node accepts only these.
pub(crate) struct PeerAuthorizer {
    pub(crate) cluster: ClusterId,
    pub(crate) me: (NodeId, StoreId),
    pub(crate) configured: BTreeSet<NodeId>,
    /// Whether this node was started to join a cluster. It then knows no members for certain.
    pub(crate) joins: bool,
    pub(crate) monitor: RaftMonitor,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) guard: RestoreGuard,
    pub(crate) founding: FoundingGuard,
    pub(crate) counters: Arc<Counters>,
}

impl PeerAuthorizer {
    /// Returns the sender of a request that only members may send.
    ///
    /// # Errors
    /// `PERMISSION_DENIED` if the sender is not authorized, or if the request is for another node. The refusal is
    /// counted.
    pub(crate) fn member<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        self.check(request, |address| match self.recognise(address)? {
            MemberLookup::Member(_) => Ok(()),
            MemberLookup::NoMembers | MemberLookup::NotAMember => Err("the sender is not a member"),
        })
    }

    /// Returns the sender of a vote or replication request.
    ///
    /// The sender may have become a member after the end of this node's log. This node must accept its requests,
    /// because they bring the missing entries (Raft dissertation, section 4.1). Such a sender proves its membership
    /// with the id of this disk. The id is random, and from its first entry on, this node reveals it only to members.
    ///
    /// # Errors
    /// As for [`PeerAuthorizer::member`].
    pub(crate) fn authorize_raft<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        self.check(request, |address| match self.recognise(address)? {
            MemberLookup::Member(_) | MemberLookup::NotAMember => Ok(()),
            MemberLookup::NoMembers if self.joins || self.configured.contains(&address.from) => Ok(()),
            MemberLookup::NoMembers => Err("the sender is not a member"),
        })
    }

    /// Returns the sender of a request that any node with a certificate of the cluster may send. It does not have to be
    /// a member.
    ///
    /// # Errors
    /// As for [`PeerAuthorizer::member`].
    pub(crate) fn any_sender<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        self.check(request, |_| Ok(()))
    }

    /// Returns the member that reports its own disk as an older copy. The copy may not know the disk of this node.
    ///
    /// # Errors
    /// As for [`PeerAuthorizer::member`].
    pub(crate) fn reporter<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        self.check(request, |address| match self.monitor.member(address.from) {
            Some(member) if member.store == address.from_store => Ok(()),
            Some(_) | None => Err("the sender is not a member"),
        })
    }

    /// Checks whether the sender of a request knows the id of this disk.
    pub(crate) fn names_this_disk<T>(&self, request: &Request<T>) -> bool {
        RequestMetadata::read(request.metadata()).is_some_and(|address| address.to_store == Some(self.me.1))
    }

    /// Looks up the sender, and checks the disk ids of sender and recipient.
    fn recognise(&self, address: &RequestMetadata) -> Result<MemberLookup, &'static str> {
        if address.to_store != Some(self.me.1) {
            return Err("the request is for another disk");
        }
        if self.guard.is_restored() {
            return Err(RESTORED);
        }
        if self.is_former(address.from) {
            return Err("the sender was removed from the cluster");
        }
        match self.monitor.lookup(address.from) {
            // The node lost its disk, and with it votes and acknowledged entries. It must not continue.
            MemberLookup::Member(member) if member.store != address.from_store => {
                Err("the sender is a member with another disk")
            }
            lookup => Ok(lookup),
        }
    }

    /// Checks whether a node was removed, in the applied state of this node.
    pub(crate) fn is_former(&self, node: NodeId) -> bool {
        self.applied_state.view().control.is_removed_node(node)
    }

    /// Checks whether this node founds or runs a cluster on its own, although the sender knows it with another disk.
    fn reveals_earlier_cluster(&self, address: &RequestMetadata) -> bool {
        let (me, store) = self.me;
        address.to_store.is_some_and(|known| known != store)
            && self.configured.iter().eq([&me])
            && self.monitor.members().iter().all(|(member, _)| *member == me)
            // These senders have their certificates from this very cluster.
            && !self.is_former(address.from)
            && self.applied_state.view().control.join_tokens().all(|token| token.node != address.from)
    }

    fn check<T>(
        &self,
        request: &Request<T>,
        rule: impl FnOnce(&RequestMetadata) -> Result<(), &'static str>,
    ) -> Result<NodeId, Status> {
        let checked = || {
            let Caller(caller) = request.extensions().get::<Caller>().ok_or("the connection has no certificate")?;
            let address = RequestMetadata::read(request.metadata()).ok_or("the request has no valid metadata")?;
            if address.cluster != self.cluster.as_str() {
                return Err("the request is for another cluster");
            }
            if address.from != *caller {
                return Err("the sender in the request differs from the node in the certificate");
            }
            if address.to != self.me.0 {
                return Err("the request is for another node");
            }
            if self.reveals_earlier_cluster(&address) {
                self.founding.stop();
            }
            rule(&address)?;
            Ok(*caller)
        };
        checked().map_err(|reason| {
            self.counters.strangers_refused.increment();
            let caller = request.extensions().get::<Caller>().map(|caller| caller.0.get());
            tracing::warn!(caller, reason, "peer request refused");
            Status::permission_denied(reason)
        })
    }
}
