//! Position and time of the entry that is being applied.

use crate::base::{LogIndex, Timestamp};

/// Log index and cluster time of the entry that is being applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppliedAt {
    pub(crate) index: LogIndex,
    pub(crate) now: Timestamp,
}
