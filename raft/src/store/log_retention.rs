//! Limits the log below the newest snapshot in bytes.
//!
//! openraft retains a fixed number of entries of any size. With 100,000 group files, the log would fill any disk.

use std::collections::VecDeque;

/// Number of snapshots that the log reaches back. A snapshot is taken after a certain number of bytes at the
/// latest. The log therefore has at most four times as many, and the bytes since the newest snapshot.
const SNAPSHOTS: usize = 4;

/// Decides how far the log is purged. The node calls it periodically.
#[derive(Debug, Default)]
pub(crate) struct LogRetention {
    /// Last log index of the newest snapshots, the oldest first.
    snapshots: VecDeque<u64>,
    /// Log index up to which a purge was requested.
    purged: Option<u64>,
}

impl LogRetention {
    /// Returns the last log index to purge now, or `None`. `newest` is the last log index in the newest snapshot.
    ///
    /// If the disk is nearly full, no entries are retained for followers. A follower that needs them receives a
    /// snapshot.
    pub(crate) fn purge_to(&mut self, newest: u64, is_disk_full: bool) -> Option<u64> {
        if self.snapshots.back() != Some(&newest) {
            self.snapshots.push_back(newest);
        }
        let surplus = self.snapshots.len().saturating_sub(SNAPSHOTS);
        let passed = self.snapshots.drain(..surplus).next_back();
        let last = if is_disk_full { Some(newest) } else { passed }?;
        let is_new = self.purged.is_none_or(|purged| purged < last);
        is_new.then(|| *self.purged.insert(last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_retained_for_four_earlier_snapshots() {
        let mut kept = LogRetention::default();
        let checks = [10, 10, 20, 30, 40, 40, 50, 50, 60];
        let purged = checks.map(|newest| kept.purge_to(newest, false));
        assert_eq!(purged, [None, None, None, None, None, None, Some(10), None, Some(20)]);
    }

    #[test]
    fn nearly_full_disk_purges_the_log_up_to_the_snapshot() {
        let mut kept = LogRetention::default();
        assert_eq!([false, true, true, false].map(|is_full| kept.purge_to(10, is_full)), [None, Some(10), None, None]);
        let later = [20, 30, 40, 50, 60].map(|newest| kept.purge_to(newest, false));
        assert_eq!(later, [None, None, None, None, Some(20)], "purged entries are not purged again");
    }
}
