//! Selects the next leader and transfers the leadership to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use muster_control::NodeId;
use openraft::Instant;
use openraft::async_runtime::WatchReceiver;
use tokio::time::timeout;

use crate::engine::Raft;
use crate::engine::monitor::RaftMonitor;
use crate::peer::Peers;
use crate::status::{Member, members};

/// Timeout for a leadership transfer. A voter that was silent for this time is not selected.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Delay before the request is repeated. A follower that accepted it usually leads before.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Largest number of missing entries with which a follower is selected. A follower that lacks more would refuse the
/// transfer, and the leader accepts no changes during a transfer.
const MAX_LAG_ENTRIES: u64 = 1000;

/// Consecutive checks that must find too little disk space, because a new leader has not yet heard from all voters.
const REQUIRED_CHECKS: u32 = 10;

/// Selects the next leader, and transfers the leadership to it. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LeadershipTransfer {
    raft: Raft,
    monitor: RaftMonitor,
    peers: Arc<Peers>,
    /// Number of consecutive checks in which most voters lacked disk space.
    failed_checks: Arc<AtomicU32>,
    /// Number of consecutive checks in which a majority responded, but no voter with free disk space could take over.
    checks_without_successor: Arc<AtomicU32>,
}

impl LeadershipTransfer {
    pub(crate) fn new(raft: Raft, monitor: RaftMonitor, peers: Arc<Peers>) -> Self {
        Self { raft, monitor, peers, failed_checks: Arc::default(), checks_without_successor: Arc::default() }
    }

    /// Returns the voter that should lead when this node stops. Voters with free disk space come first.
    pub(crate) fn most_advanced(&self) -> Option<NodeId> {
        let next =
            self.voters().into_iter().max_by_key(|voter| (self.peers.has_disk_space(voter.node_id), voter.matched));
        next.map(|voter| voter.node_id)
    }

    /// Checks whether this node leads other voters, and no majority of them has responded for `duration`.
    pub(crate) fn has_lost_quorum_for(&self, duration: Duration) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.last_quorum_acked.as_ref().is_some_and(|at| at.elapsed() > duration)
            && !metrics.membership_config.voter_ids().eq([self.monitor.me().get()])
    }

    /// Returns a voter that can lead at once and has free disk space, by its last response.
    pub(crate) fn with_disk_space(&self) -> Option<NodeId> {
        let is_close = |voter: &Member| voter.lag.is_some_and(|lag| lag <= MAX_LAG_ENTRIES);
        let fit = self.voters().into_iter().filter(|voter| is_close(voter) && self.peers.has_disk_space(voter.node_id));
        fit.max_by_key(|voter| voter.matched).map(|voter| voter.node_id)
    }

    /// Checks whether a voter with free disk space can be expected to take over. A new leader has not yet heard from the
    /// voters, and they can lag for a moment, so only the periodic checks can rule out a successor.
    pub(crate) fn expects_successor(&self) -> bool {
        let has_other_voters = self.raft.metrics().borrow_watched().membership_config.voter_ids().count() > 1;
        has_other_voters && self.checks_without_successor.load(Ordering::Relaxed) < REQUIRED_CHECKS
    }

    /// Checks whether a majority of voters has free disk space. The leader could continue with voters whose disks are
    /// nearly full, but later they would fail permanently, and the cluster would lose its majority.
    pub(crate) fn check_disk_space(&self) {
        let voters = self.raft.metrics().borrow_watched().membership_config.voter_ids().count();
        let available = self.voters();
        let with_disk_space = available.iter().filter(|voter| self.peers.has_disk_space(voter.node_id)).count();
        let is_majority_with = |others: usize| (1 + others) * 2 > voters;
        let has_quorum = is_majority_with(available.len());
        count_consecutive(&self.failed_checks, has_quorum && !is_majority_with(with_disk_space));
        count_consecutive(&self.checks_without_successor, has_quorum && self.with_disk_space().is_none());
    }

    /// Checks whether too many voters lack disk space, so that ordinary changes must be refused. Returns `false` unless
    /// this node leads.
    pub(crate) fn most_lack_disk_space(&self) -> bool {
        self.failed_checks.load(Ordering::Relaxed) >= REQUIRED_CHECKS
    }

    /// Returns the other voters that respond to this node. The list is empty unless this node leads.
    fn voters(&self) -> Vec<Member> {
        let members = members(&self.raft.metrics().borrow_watched());
        let responds = |member: &Member| {
            let is_in_contact = member.last_contact.is_some_and(|ago| ago < TRANSFER_TIMEOUT);
            member.is_voter && is_in_contact && member.node_id != self.monitor.me()
        };
        members.into_iter().filter(responds).collect()
    }

    /// Transfers the leadership to another node, so that the cluster does not have to detect a missing leader.
    pub(crate) async fn transfer_leadership(&self, next: NodeId) {
        let mut leading = self.monitor.leading();
        let me = self.monitor.me();
        let transfer = async {
            // Repeat the request, because the other node can refuse it, or not get enough votes.
            while self.raft.trigger().transfer_leader(next.get()).await.is_ok() {
                let other_leads = leading.wait_for(|leading| leading.leader.is_some_and(|leader| leader != me));
                if timeout(RETRY_DELAY, other_leads).await.is_ok() {
                    return;
                }
            }
        };
        let in_time = timeout(TRANSFER_TIMEOUT, transfer).await.is_ok();
        tracing::info!(to_id = %next, in_time, "leadership transfer ended");
    }
}

/// Counts a check that has found its condition. Any other check resets the counter.
fn count_consecutive(checks: &AtomicU32, is_found: bool) {
    let count = if is_found { checks.load(Ordering::Relaxed).saturating_add(1) } else { 0 };
    checks.store(count, Ordering::Relaxed);
}
