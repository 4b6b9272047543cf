//! Knows whether the cluster is about to replace its signing key, which ends all tokens.
//!
//! The leader replaces an exposed key at once. The key is exposed by the removal of a node, and by the end of an upgrade
//! from version 0.1.0. A cluster that starts from a snapshot of this version goes through this upgrade too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use muster_control::{Control, FeatureLevel};

/// Interval at which a starting node checks the key.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// State of the replacement, as this node knows it. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct KeyReplacement {
    /// Whether a member cannot replace the key or did not respond, in the last check.
    is_blocked: Arc<AtomicBool>,
    /// Set when this node has had a current state without a pending replacement.
    has_settled: Arc<AtomicBool>,
}

impl KeyReplacement {
    /// Checks whether the next feature level exposes the key.
    pub(crate) fn follows(level: FeatureLevel) -> bool {
        (FeatureLevel::RAISES..FeatureLevel::SECURITY_HARDENING).contains(&level)
    }

    /// Stores the level to which the members allow the cluster to rise, if there is one.
    pub(crate) fn note_next_level(&self, next: Option<FeatureLevel>) {
        self.is_blocked.store(next < Some(FeatureLevel::SECURITY_HARDENING), Ordering::Relaxed);
    }

    /// Checks whether the key of this state will be replaced in a moment.
    pub(crate) fn is_pending(&self, control: &Control) -> bool {
        let level_rises = Self::follows(control.feature_level()) && !self.is_blocked.load(Ordering::Relaxed);
        control.signing_key().is_some() && (level_rises || control.signing_key_exposed_at().is_some())
    }

    /// Checks whether this node is not ready because of the replacement. This holds only after its start. Otherwise
    /// balancers would lose all nodes at once, whenever one is removed.
    pub(crate) fn delays_readiness(&self, control: &Control) -> bool {
        !self.has_settled.load(Ordering::Relaxed) && self.is_pending(control)
    }

    /// Runs until `current` returns a state without a pending replacement. It returns `None` while the node is behind.
    pub(crate) async fn settle(self, current: impl Fn() -> Option<Arc<Control>>) {
        while current().is_none_or(|control| self.is_pending(&control)) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        self.has_settled.store(true, Ordering::Relaxed);
    }
}
