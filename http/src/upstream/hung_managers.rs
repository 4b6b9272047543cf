//! The hosts whose managers have kept a rule test waiting, and then failed it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use muster_control::NodeId;

/// A manager that fails sooner than this does not hang. Asking it again costs little.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// Time for which a failed test counts. An older one would start a session on another host just before this one is found to work.
const COUNTS_FOR: Duration = Duration::from_secs(60);

/// The hosts whose managers hang, each with the time of its last failure and whether a retry is under way.
#[derive(Default)]
pub(crate) struct HungManagers(Mutex<BTreeMap<NodeId, (Instant, bool)>>);

impl HungManagers {
    /// Returns whether a recent test on this host failed after a long wait.
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.hosts().get(&node).is_some_and(|(failed_at, is_retried)| *is_retried || failed_at.elapsed() < COUNTS_FOR)
    }

    /// Returns whether the caller should retry this host. It must [record](Self::record) the result.
    pub(crate) fn start_retry(&self, node: NodeId) -> bool {
        self.hosts().get_mut(&node).is_some_and(|(_, is_retried)| !std::mem::replace(is_retried, true))
    }

    /// Records the result of a test, and the time that it took.
    pub(crate) fn record(&self, node: NodeId, has_responded: bool, waited: Duration) {
        if has_responded || waited < LONG_WAIT {
            self.hosts().remove(&node);
        } else {
            self.hosts().insert(node, (Instant::now(), false));
        }
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Instant, bool)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
