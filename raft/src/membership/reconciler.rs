//! Periodic membership tasks of a node.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use muster_control::{Generation, NodeId};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{MissedTickBehavior, timeout};

use super::Membership;
use crate::config::MemberConfig;
use crate::error::{Fatal, StartError};
use crate::fatal::FatalSignal;
use crate::peer::PeerClient;
use crate::proto;
use crate::store::{Database, mark_removed, mark_restored};

/// Interval of the checks.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for a Hello request to a peer.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the report that this node was restored. It is sent only once.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a Hello request to a peer. Returns `None` if it does not respond in time.
pub(super) async fn hello(peer: &PeerClient) -> Option<proto::HelloResponse> {
    let mut client = peer.control.clone();
    Some(timeout(PEER_TIMEOUT, client.hello(proto::HelloRequest {})).await.ok()?.ok()?.into_inner())
}

/// Finishes membership changes that an earlier leader started, raises the feature level, and stops this node after its
/// removal, or if its disk is an older copy.
///
/// A leader stops replicating to a node as soon as it removes it. The removed node may therefore never receive the
/// entry about its removal. If it hears from no leader, it asks its peers.
pub(crate) struct MembershipReconciler {
    pub(crate) membership: Membership,
    /// Configured members. All members that this node knows from its log may be gone.
    pub(crate) configured: Vec<MemberConfig>,
    pub(crate) database: Database,
    pub(crate) generation: Generation,
    pub(crate) fatal: FatalSignal,
}

impl MembershipReconciler {
    pub(crate) async fn run(self) {
        tokio::select! {
            () = self.reconcile() => {}
            () = self.membership.peers.guard().restored() => self.end_restored().await,
        }
    }

    async fn reconcile(&self) {
        let mut beats = tokio::time::interval(RECONCILE_INTERVAL);
        beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut term_led = self.membership.monitor.term_led();
        loop {
            // A new leader begins at once: a cluster below the floor serves only after its feature level has risen.
            tokio::select! {
                _ = beats.tick() => {}
                Ok(()) = term_led.changed() => {}
            }
            self.membership.peers.guard().check_state(&self.membership.applied_state.view().control, self.generation);
            if self.is_removed().await {
                self.end().await;
                return;
            }
            self.membership.settle().await;
            self.membership.raise_level().await;
        }
    }

    async fn is_removed(&self) -> bool {
        let Membership { raft, monitor, peers, applied_state, contact, .. } = &self.membership;
        let me = monitor.me();
        if applied_state.view().control.is_removed_node(me) {
            return true;
        }
        // An isolated leader still considers itself the leader, because it hears of no other. Therefore check its
        // quorum.
        let has_quorum = || {
            let acked = raft.metrics().borrow_watched().last_quorum_acked;
            acked.is_some_and(|at| at.elapsed() <= *contact)
        };
        let leads = |leader| if leader == me { has_quorum() } else { monitor.has_heard_from(leader, *contact) };
        if monitor.leading().borrow().leader.is_some_and(leads) {
            peers.close_non_members();
            return false;
        }
        // Voters come first. Otherwise each pair of nodes would connect whenever the leader is missing.
        let (voters, others): (Vec<_>, Vec<_>) =
            self.peers().into_iter().partition(|(node, _)| monitor.is_voter(*node));
        for group in [voters, others] {
            let responses = join_all(group.iter().map(|(_, peer)| hello(peer))).await;
            if responses.iter().any(Option::is_some) {
                return responses.iter().flatten().any(|response| response.you_were_removed);
            }
        }
        false
    }

    /// Returns the other members that this node's log contains, and the configured ones that it does not contain.
    fn peers(&self) -> Vec<(NodeId, Arc<PeerClient>)> {
        let Membership { raft, monitor, peers, .. } = &self.membership;
        let me = monitor.me();
        let metrics = raft.server_metrics().borrow_watched().clone();
        let known = metrics.membership_config.nodes().filter(|(node, _)| **node != me.get());
        let known = known.map(|(node, peer)| (NodeId::new(*node), peers.member(NodeId::new(*node), peer)));
        let is_unknown = |member: &&MemberConfig| member.node_id != me && monitor.member(member.node_id).is_none();
        let configured = self.configured.iter().filter(is_unknown);
        known
            .chain(configured.map(|member| (member.node_id, peers.non_member(member.node_id, &member.address))))
            .collect()
    }

    /// Stops this node because its disk is an older copy, and reports this to its peers. Its next start fails at once.
    async fn end_restored(&self) {
        let Membership { raft, monitor, peers, .. } = &self.membership;
        raft.runtime_config().elect(false);
        let database = self.database.clone();
        let marking = tokio::task::spawn_blocking(move || mark_restored(&database));
        let reports = self.peers().into_iter().map(|(_, peer)| async move {
            let report = proto::DiskPositions { positions: peers.guard().positions() };
            // One peer is enough, because it passes the report on.
            timeout(REPORT_TIMEOUT, peer.control.clone().report_restore(report)).await.ok();
        });
        join_all(reports).await;
        if let Ok(Err(error)) = marking.await {
            tracing::warn!(%error, "marking the data directory failed, the next start has to detect the older copy again");
        }
        self.fatal.raise(Fatal::Data(StartError::RestoredDisk { node_id: monitor.me() }.to_string()));
    }

    /// Stops this node permanently. Its next start fails at once.
    async fn end(&self) {
        let database = self.database.clone();
        let marked = tokio::task::spawn_blocking(move || mark_removed(&database)).await;
        if let Ok(Err(error)) = marked {
            tracing::warn!(%error, "storing the removal of this node failed, the next start has to query its peers again");
        }
        let node_id = self.membership.monitor.me();
        self.fatal.raise(Fatal::Removed(StartError::Removed { node_id }.to_string()));
    }
}
