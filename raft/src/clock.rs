//! The cluster clock. The leader uses it for the timestamps of log entries.
//!
//! The wall clock of any node may be wrong, and an entry with a wrong time would expire leases, commands and keys on all
//! nodes. Therefore the cluster clock runs on monotonic clocks, and only a majority of the voters' wall clocks corrects it.
//!
//! `follower.rs` estimates the time from new entries. `leader.rs` sets the time of entries, with the readings of
//! `survey.rs`.

mod follower;
mod leader;
mod survey;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_control::Timestamp;
use tokio::time::Instant;

pub(crate) use follower::ClusterClock;
pub(crate) use leader::LeaderClock;
#[cfg(test)]
pub(crate) use survey::Reading;
pub(crate) use survey::{PeerClocks, VoterClocks};

/// Difference from the cluster clock at which the clock of a node counts as wrong.
pub const MAX_CLOCK_SKEW: Duration = Duration::from_secs(5);

/// Longest time for which a leader trusts its monotonic clock alone. It can jump too, when a virtual machine moves.
const MARK_LIFETIME: Duration = Duration::from_secs(60);

/// The cluster clock as time since the Unix epoch, with the monotonic clock of this node at the same moment.
#[derive(Clone, Copy, Debug)]
struct Mark {
    cluster: Duration,
    at: Instant,
}

impl Mark {
    fn age(self, now: Instant) -> Duration {
        now.saturating_duration_since(self.at)
    }

    fn is_recent(self, now: Instant) -> bool {
        self.age(now) <= MARK_LIFETIME
    }

    /// Returns the cluster time, if it ran like the monotonic clock. That clock stops while the machine is suspended.
    fn continued(self, now: Instant) -> Duration {
        self.cluster + self.age(now)
    }
}

/// Returns the wall clock of this node, as time since the Unix epoch.
pub(crate) fn wall_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn since_epoch(timestamp: Timestamp) -> Duration {
    timestamp.since(Timestamp::default()).into()
}

fn timestamp(since_epoch: Duration) -> Timestamp {
    Timestamp::default().plus(since_epoch.into())
}
