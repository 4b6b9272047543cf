//! What a node reports about its scheduled backups.

use minicbor::{Decode, Encode};

use crate::base::{Millis, NodeId, ShortText, Timestamp, levels};

/// See [`NotifyChange::Backups`](crate::NotifyChange::Backups).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportBackups {
    /// The node.
    #[n(0)]
    pub node: NodeId,
    /// State of its backups. `None` if it no longer writes any.
    #[n(1)]
    pub status: Option<BackupStatus>,
}
levels! { struct ReportBackups { V0_3: node, status } }

/// State of the scheduled backups of one node. All times are those of the cluster clock.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BackupStatus {
    /// Interval between two backups.
    #[n(0)]
    pub interval: Millis,
    /// Time of the node's first report.
    #[n(1)]
    pub since: Timestamp,
    /// Time of the newest verified backup. `None` if the directory has none.
    #[n(2)]
    pub newest: Option<Timestamp>,
    /// Set if the last attempt has failed.
    #[n(3)]
    pub failure: Option<BackupFailure>,
    /// Set if the backups are not encrypted, although the configuration has not chosen this.
    #[n(4)]
    pub lacks_key: Option<bool>,
    /// Set if the node has generated the key of its backups, and the private key is still in its data directory.
    #[n(5)]
    pub exposes_key: Option<bool>,
}
levels! { struct BackupStatus { V0_3: interval, since, newest, failure; V0_8: lacks_key, exposes_key } }

/// Failed attempts to write a backup.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BackupFailure {
    /// Time of the first failed attempt.
    #[n(0)]
    pub since: Timestamp,
    /// Cause of the last one.
    #[n(1)]
    pub error: ShortText,
}
levels! { struct BackupFailure { V0_3: since, error } }

impl BackupStatus {
    /// Returns the time at which the next backup is due.
    pub fn due_at(&self) -> Timestamp {
        self.newest.map_or(self.since, |newest| newest.plus(self.interval))
    }
}
