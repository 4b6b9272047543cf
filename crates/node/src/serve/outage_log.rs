//! Logs what an operator needs to reconstruct an outage: changes of leader, lost nodes, and the loss and return of the quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_control::{Duty, FaultCause, NodeId};
use muster_net::LogThrottle;
use muster_raft::{NotReady, Replica};
use tokio::time::{Instant, sleep};

/// Interval at which the status is read.
const INTERVAL: Duration = Duration::from_millis(100);

/// Time without a leader after which the quorum counts as lost. After a start, the peers have the same time to respond.
const GRACE: Duration = Duration::from_secs(5);

/// Number of messages about one subject in a minute.
const MESSAGES_PER_MINUTE: u32 = 10;

/// The last logged value of one subject. A change that exceeds the limit is logged later if it still holds.
struct Logged<T> {
    value: T,
    throttle: LogThrottle,
}

impl<T: Default> Default for Logged<T> {
    fn default() -> Self {
        Self { value: T::default(), throttle: LogThrottle::with_burst(MESSAGES_PER_MINUTE, Duration::from_secs(60)) }
    }
}

impl<T: PartialEq> Logged<T> {
    /// Returns whether the caller has to log this value.
    fn changes_to(&mut self, value: T, now: Instant) -> bool {
        let is_due = value != self.value && self.throttle.pass(now).is_some();
        if is_due {
            self.value = value;
        }
        is_due
    }
}

/// Logs until the node stops.
pub(super) async fn run(replica: Replica) {
    let (mut leadership, mut lacks_quorum) = (Logged::default(), Logged::default());
    let mut causes: BTreeMap<NodeId, Logged<Option<FaultCause>>> = BTreeMap::new();
    let (mut began, mut led_at) = (Instant::now(), Instant::now());
    loop {
        sleep(INTERVAL).await;
        let (status, now) = (replica.status(), Instant::now());
        if status.not_ready.contains(&NotReady::Stopped) {
            return;
        }
        if status.members.is_empty() {
            (began, led_at) = (now, now); // the node has not joined its cluster yet
        }
        let name = |id| replica.view().control.node_label(id);

        causes.retain(|id, _| status.members.iter().any(|member| member.node_id == *id));
        for member in status.members.iter().filter(|_| now - began >= GRACE) {
            let (id, fault) = (member.node_id, member.health.failure(Duty::Voting));
            let is_known = fault.is_some() || member.health.is_known();
            if is_known && causes.entry(id).or_default().changes_to(fault.map(|fault| fault.cause.clone()), now) {
                if let Some(fault) = fault {
                    tracing::warn!(node = name(id), reason = fault.detail, "node is unavailable");
                } else {
                    tracing::info!(node = name(id), "node is available again");
                }
            }
        }

        if let Some(leader) = status.leader {
            // The first leader of a new cluster has no name until it has its lease.
            let has_name = replica.view().control.node(leader).is_some() || now - began >= GRACE;
            if has_name && leadership.changes_to(Some((leader, status.term)), now) {
                tracing::info!(leader = name(leader), term = status.term, "new leader");
            }
            if lacks_quorum.changes_to(false, now) {
                tracing::info!("quorum restored");
            }
            led_at = now;
        } else if now - led_at >= GRACE && lacks_quorum.changes_to(true, now) {
            if status.not_ready.contains(&NotReady::Replaced) {
                tracing::warn!(
                    "a restore on another host has replaced this cluster: changes fail until this host rejoins"
                );
            } else if status.not_ready.contains(&NotReady::OldFeatureLevel) {
                tracing::warn!("feature level too old: changes fail until all nodes are upgraded");
            } else {
                tracing::warn!("quorum lost: this node reaches no leader, so logins and changes fail");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flapping_is_limited_but_its_last_state_is_logged() {
        let (mut logged, now) = (Logged::default(), Instant::now());
        assert!(!logged.changes_to(0, now));
        assert_eq!((1..=50).filter(|term| logged.changes_to(*term, now)).count(), 10);
        let later = now + Duration::from_secs(60);
        assert!(logged.changes_to(50, later));
        assert!(!logged.changes_to(50, later));
    }
}
