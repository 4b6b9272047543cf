//! openraft's types with muster's parameters. They are private to this crate.

use std::fmt;

use bytes::Bytes;
use muster_control::{LogIndex, Outcome};
use openraft::alias;
use openraft::vote::leader_id_std;

openraft::declare_raft_types!(
    /// Standard Raft: each term has one leader, so a log id consists of a term and an index.
    pub(crate) TypeConfig:
        D = ChangeBody,
        R = ApplyResponse,
        NodeId = u64,
        Node = MemberNode,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = openraft_rt_tokio::TokioRuntime,
);

pub(crate) type LogId = openraft::LogId<leader_id_std::CommittedLeaderId<u64>>;
pub(crate) type Vote = openraft::Vote<leader_id_std::LeaderId<u64, u64>>;
pub(crate) type Entry = alias::EntryOf<TypeConfig>;
pub(crate) type Payload = openraft::EntryPayload<ChangeBody, Membership>;
pub(crate) type Membership = openraft::Membership<u64, MemberNode>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

/// Returns the log id of `index` in `term`.
pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(leader_id_std::CommittedLeaderId::new(term), index)
}

/// Returns the term in which the entry was proposed.
pub(crate) fn term_of(log_id: &LogId) -> u64 {
    log_id.leader_id.term
}

/// Returns the log index as the other crates use it. Zero means no entry.
pub(crate) fn index_of(log_id: Option<&LogId>) -> LogIndex {
    LogIndex::new(log_id.map_or(0, |log_id| log_id.index))
}

/// A change in the log: an envelope that the proposing leader sealed once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChangeBody(pub(crate) Bytes);

impl fmt::Display for ChangeBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "change of {} bytes", self.0.len())
    }
}

/// Result of applying an entry, for its proposer: the log index that produced the outcome, and the outcome. `None` for
/// entries without a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApplyResponse(pub(crate) Option<(LogIndex, Outcome)>);

/// A member in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberNode {
    /// `host:port`.
    pub(crate) address: String,
    /// Disk of the member.
    pub(crate) store: StoreId,
}

/// Id of one disk of one node: 16 random bytes, created with the data directory.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct StoreId([u8; 16]);

impl StoreId {
    /// Creates a new id.
    pub(crate) fn random() -> Self {
        Self(uuid::Uuid::new_v4().into_bytes())
    }

    /// Returns the bytes.
    pub(crate) fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Converts 16 bytes. Returns `None` for any other length.
    pub(crate) fn from_slice(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// Parses the text that [`StoreId`] displays.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        uuid::Uuid::try_parse(text).ok().map(|uuid| Self(uuid.into_bytes()))
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        uuid::Uuid::from_bytes(self.0).fmt(f)
    }
}

impl fmt::Debug for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
