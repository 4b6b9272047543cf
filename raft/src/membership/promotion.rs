//! The checks of a learner before it gets a vote.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use muster_control::{Change, FaultCause, FeatureLevel, LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep};

use super::planner::LearnerInfo;
use super::{Membership, RETRY_DELAY};
use crate::proposer::{ProposalReply, WritePriority, random_change_id};
use crate::status::members;

/// Time in which a candidate has to store a new entry.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

impl Membership {
    /// Sends a Hello request to a learner that is to get a vote. Returns `None` if it does not respond.
    pub(super) async fn ask_learner(&self, node: NodeId) -> Option<LearnerInfo> {
        let response = self.health.ask(node).await?;
        Some(LearnerInfo { may_vote: !response.never_votes, level: FeatureLevel::shared_with(response.feature_level) })
    }

    /// Returns the candidates that the leader may promote on its own. A vote cannot be taken back, so they must report no
    /// fault, and store a new entry. A small lag proves nothing: in a quiet cluster, a log that hangs has none.
    pub(super) async fn proven(&self, candidates: &[NodeId], deadline: Instant) -> Vec<NodeId> {
        let ask = |node: NodeId| async move {
            let learner = self.ask_learner(node).await?;
            // The caller has waited for such a fault. It may last, as after a restore, and does not affect the vote.
            let is_healthy = self.health.of(node).faults.iter().all(|it| it.cause == FaultCause::ManagerInterface);
            (learner.may_vote && is_healthy).then_some((node, learner.level))
        };
        let healthy: Vec<_> = join_all(candidates.iter().copied().map(ask)).await.into_iter().flatten().collect();
        if healthy.is_empty() {
            return Vec::new();
        }
        let tick = Bytes::from(Change::Tick.to_bytes());
        let written = self.proposer.lead(random_change_id(), tick, WritePriority::Essential, deadline).await;
        let ProposalReply::Applied(index, _) = written else { return Vec::new() };
        let limit = deadline.min(Instant::now() + STORE_TIMEOUT);
        while Instant::now() < limit && !healthy.iter().all(|(node, _)| self.has_stored(*node, index)) {
            sleep(RETRY_DELAY).await;
        }
        // All entries before the tick are applied, and the caller's lock keeps the level from rising.
        let needed = self.applied_state.view().control.feature_level();
        let proven = healthy.into_iter().filter(|(node, level)| *level >= needed && self.has_stored(*node, index));
        proven.map(|(node, _)| node).collect()
    }

    fn has_stored(&self, node: NodeId, index: LogIndex) -> bool {
        let members = members(&self.raft.metrics().borrow_watched());
        members.iter().any(|member| member.node_id == node && member.matched >= Some(index))
    }
}
