//! The status of a running replica, from its own data.

use muster_control::{LogIndex, NodeId};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;

use super::parts::ReplicaParts;
use crate::status::{NotReady, Role, Status};
use crate::types::index_of;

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
        let fatal = parts.fatal.get();
        let (leader, not_ready) = parts.self_check.readiness.check(&metrics);
        let applied = parts.applied_state.view().index;
        let committed = index_of(metrics.cluster_committed.max(metrics.local_committed).as_ref());
        let restored =
            metrics.membership_config.nodes().filter(|(_, member)| parts.guard.is_peer_restored(member.store));
        Self {
            node_id,
            generation: parts.generation,
            role,
            leader: leader
                .filter(|_| !not_ready.iter().any(|it| matches!(it, NotReady::OldFeatureLevel | NotReady::Replaced))),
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
