//! Counters of a replica, for metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A number that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub(crate) fn increment(&self) {
        self.add(1);
    }

    /// Adds `amount`.
    pub(crate) fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Upper limits of the counters in [`Durations`], in seconds.
const LIMITS: [f64; 14] =
    [0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192];

/// Numbers of events by their duration.
#[derive(Debug, Default)]
pub struct Durations([Counter; LIMITS.len() + 1]);

impl Durations {
    /// Counts one event.
    pub(crate) fn add(&self, duration: Duration) {
        let bucket = LIMITS.partition_point(|limit| duration.as_secs_f64() > *limit);
        self.0[bucket].increment();
    }

    /// Returns the upper limit of each range in seconds, and the number of events in it.
    pub fn ranges(&self) -> Vec<(f64, u64)> {
        let limits = LIMITS.into_iter().chain([f64::INFINITY]);
        limits.zip(&self.0).map(|(limit, counter)| (limit, counter.get())).collect()
    }
}

macro_rules! counters {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// Counters of a replica since its start.
        #[derive(Debug, Default)]
        pub struct Counters {
            $($(#[doc = $doc])+ pub $name: Counter,)+
            /// Durations of synced writes of the log.
            pub log_sync_durations: Durations,
        }

        impl Counters {
            /// Returns name, description and value of each counter.
            pub fn all(&self) -> Vec<(&'static str, &'static str, u64)> {
                vec![$((stringify!($name), concat!($($doc),+).trim_ascii(), self.$name.get()),)+]
            }
        }
    };
}

counters! {
    /// Entries appended to the log.
    entries_appended,
    /// Bytes of entries appended to the log.
    bytes_appended,
    /// Synced writes of the log. Entries per sync are the size of a group commit.
    log_syncs,
    /// Microseconds spent in synced writes.
    log_sync_micros,
    /// Votes saved.
    votes_saved,
    /// Entries purged from the log below a snapshot.
    entries_purged,
    /// Entries applied to the state machine.
    entries_applied,
    /// Snapshots written from this node's own state.
    snapshots_built,
    /// Snapshots received from a leader.
    snapshots_installed,
    /// Snapshots sent to followers.
    snapshots_sent,
    /// Proposals that this node wrote to the log as the leader.
    proposals_led,
    /// Proposals that this node forwarded to the leader.
    proposals_forwarded,
    /// Proposals refused before they entered the log.
    proposals_refused,
    /// Read index requests of this node.
    read_rounds,
    /// Completed linearizable reads.
    reads_answered,
    /// Peer requests refused because of their certificate, cluster, disk or recipient.
    strangers_refused,
    /// Connections to peers that this node opened.
    peer_connections,
    /// Notices that slow readers missed.
    notices_missed,
    /// Node RPC requests sent by this node.
    questions_asked,
    /// Node RPC requests handled by this node.
    questions_answered,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_listed_with_name_description_and_value() {
        let counters = Counters::default();
        counters.log_syncs.add(2);
        let all = counters.all();
        assert!(all.contains(&("entries_appended", "Entries appended to the log.", 0)), "{all:?}");
        assert!(all.iter().any(|(name, _, value)| (*name, *value) == ("log_syncs", 2)));
    }

    #[test]
    fn duration_counts_in_the_first_matching_bucket() {
        let durations = Durations::default();
        for millis in [0, 1, 2, 3, 200, 60_000] {
            durations.add(Duration::from_millis(millis));
        }
        let counted: Vec<_> = durations.ranges().into_iter().filter(|(_, count)| *count > 0).collect();
        assert_eq!(counted, [(0.001, 2), (0.002, 1), (0.004, 1), (0.256, 1), (f64::INFINITY, 1)]);
    }
}
