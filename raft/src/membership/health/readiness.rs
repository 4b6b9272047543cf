//! Decides whether clients should use this node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_control::NodeId;
use openraft::{Instant, RaftMetrics};
use tokio_util::sync::CancellationToken;

use crate::engine::monitor::RaftMonitor;
use crate::fatal::FatalSignal;
use crate::membership::key_replacement::KeyReplacement;
use crate::peer::replacement::ReplacedPeers;
use crate::peer::restore_guard::RestoreGuard;
use crate::reads::ReadIndexBatcher;
use crate::state_machine::AppliedState;
use crate::state_machine::level_floor::is_live;
use crate::state_machine::view::View;
use crate::status::NotReady;
use crate::store::SyncTimer;
use crate::store::disk_space::DiskSpace;
use crate::types::{TypeConfig, index_of};

/// Time after which a node is not ready if reads fail. It covers an election.
const READS_SUCCEED_WITHIN: Duration = Duration::from_secs(3);

/// Committed entries that a node may not have applied yet and still be ready.
const CATCH_UP_ENTRIES: u64 = 10_000;

/// Duration of a sync from which the log counts as stalled.
const STALLED_SYNC: Duration = Duration::from_secs(5);

/// The components on which the readiness depends.
pub(crate) struct Readiness {
    pub(crate) monitor: RaftMonitor,
    /// A leader that was silent for longer is not in contact.
    pub(crate) contact: Duration,
    pub(crate) reads: ReadIndexBatcher,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) guard: RestoreGuard,
    pub(crate) replaced: ReplacedPeers,
    pub(crate) disk: DiskSpace,
    pub(crate) syncs: SyncTimer,
    pub(crate) key_replacement: KeyReplacement,
    pub(crate) fatal: FatalSignal,
    pub(crate) stopping: CancellationToken,
    /// Set when this node has applied all entries that its log contained at the start.
    pub(crate) has_recovered: AtomicBool,
    /// Set when the node will stop soon, so that clients use another one.
    pub(crate) will_stop: AtomicBool,
}

impl Readiness {
    /// Returns the leader if this node is in contact with it, and the reasons why this node is not ready.
    pub(crate) fn check(&self, metrics: &RaftMetrics<TypeConfig>) -> (Option<NodeId>, Vec<NotReady>) {
        let leader = metrics.current_leader.map(NodeId::new).filter(|leader| self.has_contact(*leader, metrics));
        let is_current = self.reads.have_succeeded_within(Duration::MAX);
        let View { index: applied, control } = self.applied_state.view();
        let committed = index_of(metrics.cluster_committed.max(metrics.local_committed).as_ref());
        let is_behind = committed.get().saturating_sub(applied.get()) > CATCH_UP_ENTRIES;
        let will_stop = self.will_stop.load(Ordering::Relaxed) || self.guard.is_restored();
        let reasons = [
            (NotReady::Stopped, will_stop || self.stopping.is_cancelled() || self.fatal.get().is_some()),
            (NotReady::Replaced, self.replaced.include_a_member(&self.monitor)),
            (NotReady::NoLeader, leader.is_none()),
            (NotReady::ReadsFail, leader.is_some() && !self.reads.have_succeeded_within(READS_SUCCEED_WITHIN)),
            (NotReady::CatchingUp, is_behind || !self.has_recovered.load(Ordering::Relaxed)),
            (NotReady::DiskFull, self.disk.is_full()),
            (NotReady::LogStalled, self.syncs.elapsed().max(self.syncs.typical()) >= STALLED_SYNC),
            (NotReady::OldFeatureLevel, leader.is_some() && !is_live(&control)),
            (NotReady::SigningKey, self.key_replacement.delays_readiness(&control, is_current)),
        ];
        (leader, reasons.into_iter().filter_map(|(reason, holds)| holds.then_some(reason)).collect())
    }

    fn has_contact(&self, leader: NodeId, metrics: &RaftMetrics<TypeConfig>) -> bool {
        if leader != self.monitor.me() {
            return self.monitor.has_heard_from(leader, self.contact);
        }
        // A single voter needs no responses, and receives none.
        metrics.membership_config.membership().voter_ids().eq([leader.get()])
            || metrics.last_quorum_acked.as_ref().is_some_and(|at| at.elapsed() <= self.contact)
    }
}
