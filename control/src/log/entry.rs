//! Input and output of [`Control::apply`](crate::Control::apply).

use crate::base::{ChangeId, LogIndex, Timestamp};
use crate::log::{Change, Event, Outcome};

/// One committed entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Position in the log.
    pub index: LogIndex,
    /// Cluster clock of the leader that proposed the entry.
    pub timestamp: Timestamp,
    /// Id of the proposal.
    pub change_id: ChangeId,
    /// Checksum of the change's bytes without the author. It distinguishes a retry, which may have a newer token, from
    /// another change with the same id.
    pub fingerprint: u32,
    /// The proposed change.
    pub change: Change,
}

/// Result of one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Index of the entry that produced the outcome. It is an earlier one if the change is a retry.
    pub index: LogIndex,
    /// Outcome for the proposer.
    pub outcome: Outcome,
    /// Events of this entry. A retry does not repeat the events of the first entry.
    pub events: Vec<Event>,
    /// Work that counted towards the limits of the entry, in about nanoseconds. All replicas count the same.
    pub work: usize,
}
