//! Status of a replica, for readiness checks, operators and metrics.

use std::time::Duration;

use muster_control::{Duty, FaultCause, Generation, LogIndex, NodeHealth, NodeId};
use openraft::{Instant, RaftMetrics, ServerState};

use crate::error::Fatal;
use crate::types::{LogId, MemberNode, TypeConfig};

/// Status of a replica, from its own data. Reading it never blocks and sends no request.
#[derive(Clone, Debug)]
pub struct Status {
    /// Id of this node.
    pub node_id: NodeId,
    /// Process start number of this node.
    pub generation: Generation,
    /// Role in the Raft group.
    pub role: Role,
    /// The leader, if this node is in contact with it. With [`NotReady::OldFeatureLevel`] or
    /// [`NotReady::Replaced`], it is `None`: the node can
    /// propose nothing, so all its parts must act as they do without a leader.
    pub leader: Option<NodeId>,
    /// Current term.
    pub term: u64,
    /// Log index of the last entry in this node's log.
    pub last_log: LogIndex,
    /// Newest committed log index that this node knows.
    pub committed: LogIndex,
    /// Newest log index that this node has applied.
    pub applied: LogIndex,
    /// Newest log index in the last snapshot. Zero if there is none.
    pub snapshot: LogIndex,
    /// Newest purged log index. Zero if there is none.
    pub purged: LogIndex,
    /// Free space of the file system with the data directory, in bytes.
    pub free_disk_bytes: u64,
    /// Disk space that should stay free, in bytes.
    pub disk_reserve_bytes: u64,
    /// Seconds by which the wall clock of this node is ahead of the cluster clock. A lead that most voters share does not
    /// count. Unknown until the node has heard from the cluster.
    pub clock_ahead: Option<f64>,
    /// Members in the order of their ids. Empty before the cluster exists.
    pub members: Vec<Member>,
    /// Members whose data directory was restored from an older copy. They count in no majority.
    pub restored: Vec<NodeId>,
    /// Reasons why clients should not use this node. Empty if the node is ready.
    pub not_ready: Vec<NotReady>,
    /// Reason why this node failed permanently, if it did.
    pub fatal: Option<Fatal>,
}

impl Status {
    /// Checks whether clients should use this node.
    pub fn is_ready(&self) -> bool {
        self.not_ready.is_empty()
    }
}

/// Role of a node in the Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node leads and proposes entries.
    Leader,
    /// The node follows a leader.
    Follower,
    /// The node has started an election.
    Candidate,
    /// The node has no vote.
    Learner,
    /// The node has stopped.
    Stopped,
}

/// A member of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Id of the node.
    pub node_id: NodeId,
    /// Address for its peers.
    pub address: String,
    /// Whether the node has a vote.
    pub is_voter: bool,
    /// Newest log index that is known to be on the node's disk. Only the leader knows it. After an election, it is zero
    /// until the node confirms an entry.
    pub matched: Option<LogIndex>,
    /// Number of the leader's entries after `matched`. Only the leader knows it. After an election, it is the whole log
    /// until the node confirms an entry, so check `last_contact` too.
    pub lag: Option<u64>,
    /// Time since the node's last response to this leader. Only the leader knows it.
    pub last_contact: Option<Duration>,
    /// Whether the node may run an earlier version, which holds the feature level back. Only the leader knows it.
    pub is_outdated: bool,
    /// Its health verdict. Every node knows it, also without a quorum.
    pub health: NodeHealth,
}

impl Member {
    /// Returns why this voter does not count towards the fault tolerance, such as "cannot sync its log".
    pub fn impairment(&self) -> Option<&str> {
        let detail = self.health.failure(Duty::Voting).map_or("has not reported its health", |fault| &fault.detail);
        (self.is_voter && !self.health.can(Duty::Voting)).then_some(detail)
    }
}

/// Returns the members from openraft's metrics.
pub(crate) fn members(metrics: &RaftMetrics<TypeConfig>) -> Vec<Member> {
    let membership = metrics.membership_config.membership();
    let last = metrics.last_log_index.unwrap_or_default();
    let member = |(id, peer): (&u64, &MemberNode)| {
        let is_leader = metrics.state == ServerState::Leader && *id == metrics.id;
        let known: Option<&Option<LogId>> = metrics.replication.as_ref().and_then(|replication| replication.get(id));
        let matched = if is_leader { Some(last) } else { known.map(|known| known.map_or(0, |known| known.index)) };
        let heard = metrics.heartbeat.as_ref().and_then(|heartbeat| heartbeat.get(id)).and_then(Option::as_ref);
        let last_contact = if is_leader { Some(Duration::ZERO) } else { heard.map(|at| at.elapsed()) };
        Member {
            node_id: NodeId::new(*id),
            address: peer.address.clone(),
            is_voter: membership.voter_ids().any(|voter| voter == *id),
            matched: matched.map(LogIndex::new),
            lag: matched.map(|matched| last.saturating_sub(matched)),
            last_contact,
            is_outdated: false,
            health: NodeHealth::default(),
        }
    };
    membership.nodes().map(member).collect()
}

/// Reason why clients should not use a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// The node knows no leader.
    #[error("no leader")]
    NoLeader,
    /// The node knows a leader, but reads fail: the leader does not respond, or a majority does not confirm it.
    #[error("reads fail")]
    ReadsFail,
    /// The node has not applied all entries that were committed, or its own log since its start.
    #[error("catching up")]
    CatchingUp,
    /// The disk is nearly full.
    #[error("disk nearly full")]
    DiskFull,
    /// A sync of the log does not end.
    #[error("log sync stalled")]
    LogStalled,
    /// The state of this node is below [`FeatureLevel::OLDEST_LIVE`](muster_control::FeatureLevel::OLDEST_LIVE).
    #[error("feature level too old")]
    OldFeatureLevel,
    /// The host of a member has restored a backup, so changes of this cluster would be lost.
    #[error("a restore has replaced this cluster")]
    Replaced,
    /// The node has just started, and the cluster is about to replace the signing key. This ends all tokens.
    #[error("replacing the signing key")]
    SigningKey,
    /// The node has failed, has stopped or is stopping.
    #[error("stopped")]
    Stopped,
}

impl NotReady {
    /// All reasons.
    pub const ALL: [Self; 9] = [
        Self::NoLeader,
        Self::ReadsFail,
        Self::CatchingUp,
        Self::DiskFull,
        Self::LogStalled,
        Self::OldFeatureLevel,
        Self::Replaced,
        Self::SigningKey,
        Self::Stopped,
    ];

    /// Returns the reason as a word for metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoLeader => "no_leader",
            Self::ReadsFail => "reads_fail",
            Self::CatchingUp => "catching_up",
            Self::DiskFull => "disk_full",
            Self::LogStalled => "log_stalled",
            Self::OldFeatureLevel => "old_feature_level",
            Self::Replaced => "replaced",
            Self::SigningKey => "signing_key",
            Self::Stopped => "stopped",
        }
    }

    /// Returns the cause in the health verdict, which has the same keyword.
    pub(crate) fn cause(self) -> FaultCause {
        self.as_str().into()
    }
}
