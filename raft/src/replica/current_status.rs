//! The status of a running replica, from its own data.

use std::sync::atomic::Ordering;
use std::time::Duration;

use muster_control::{LogIndex, NodeId};
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant, ServerState};

use super::parts::{ReplicaParts, contact_timeout};
use crate::state_machine::view::View;
use crate::status::{NotReady, Role, Status};
use crate::types::index_of;

/// Time after which a node is not ready if reads fail. It covers an election.
const READS_SUCCEED_WITHIN: Duration = Duration::from_secs(3);

/// Committed entries that a node may not have applied yet and still be ready.
const CATCH_UP_ENTRIES: u64 = 10_000;

impl Status {
    /// Returns the status of a running replica.
    pub(crate) fn of(parts: &ReplicaParts) -> Self {
        // Clone the metrics at once, because a borrowed value blocks openraft.
        let metrics = parts.raft.metrics().borrow_watched().clone();
        let node_id = parts.config.node_id;
        let role = match metrics.state {
            ServerState::Leader => Role::Leader,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Learner => Role::Learner,
            ServerState::Shutdown => Role::Stopped,
        };
        let timeout = contact_timeout(parts.config.tuning.election_max);
        let has_contact = |leader: NodeId| {
            if leader == node_id {
                // A single voter needs no responses, and receives none.
                let is_alone = metrics.membership_config.membership().voter_ids().eq([node_id.get()]);
                is_alone || metrics.last_quorum_acked.as_ref().is_some_and(|at| at.elapsed() <= timeout)
            } else {
                parts.monitor.has_heard_from(leader, timeout)
            }
        };
        let leader = metrics.current_leader.map(NodeId::new).filter(|leader| has_contact(*leader));
        let View { index: applied, control } = parts.applied_state.view();
        let committed = index_of(metrics.cluster_committed.max(metrics.local_committed).as_ref());
        let fatal = parts.fatal.get();

        let mut not_ready = Vec::new();
        let will_stop = parts.will_stop.load(Ordering::Relaxed) || parts.guard.is_restored();
        if fatal.is_some() || parts.stopping.is_cancelled() || will_stop {
            not_ready.push(NotReady::Stopped);
        }
        if leader.is_none() {
            not_ready.push(NotReady::NoLeader);
        } else if !parts.reads.have_succeeded_within(READS_SUCCEED_WITHIN) {
            not_ready.push(NotReady::ReadsFail);
        }
        let behind = committed.get().saturating_sub(applied.get());
        if !parts.has_recovered.load(Ordering::Relaxed) || behind > CATCH_UP_ENTRIES {
            not_ready.push(NotReady::CatchingUp);
        }
        if parts.disk.is_full() {
            not_ready.push(NotReady::DiskFull);
        }
        if parts.key_replacement.delays_readiness(&control) {
            not_ready.push(NotReady::SigningKey);
        }
        let restored =
            metrics.membership_config.nodes().filter(|(_, member)| parts.guard.is_peer_restored(member.store));
        Self {
            node_id,
            generation: parts.generation,
            role,
            leader,
            term: metrics.current_term,
            last_log: LogIndex::new(metrics.last_log_index.unwrap_or_default()),
            committed,
            applied,
            snapshot: index_of(metrics.snapshot.as_ref()),
            purged: index_of(metrics.purged.as_ref()),
            free_disk_bytes: parts.disk.last_free_bytes(),
            disk_reserve_bytes: parts.disk.reserve_bytes(),
            clock_ahead: parts.clock.ahead(),
            members: parts.membership.members(&metrics),
            restored: restored.map(|(node, _)| NodeId::new(*node)).collect(),
            not_ready,
            fatal,
        }
    }
}
