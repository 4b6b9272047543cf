//! Knows whether the cluster is about to replace its signing key, which ends all tokens.
//!
//! The leader replaces an exposed key at once. The key is exposed by the removal of a node, and by the raise from the
//! feature level of the first release, whose backups contain it.

use std::sync::atomic::{AtomicBool, Ordering};

use muster_control::Control;

use crate::state_machine::level_floor::is_live;

/// State of the replacement, as this node knows it.
#[derive(Default)]
pub(crate) struct KeyReplacement {
    /// Set when this node has had a current state without a pending replacement.
    has_settled: AtomicBool,
}

impl KeyReplacement {
    /// Checks whether the key of this state may be replaced in a moment. Below the floor, the raise may expose it.
    pub(crate) fn is_pending(control: &Control) -> bool {
        control.signing_key().is_some() && (!is_live(control) || control.signing_key_exposed_at().is_some())
    }

    /// Checks whether this node is not ready because of the replacement. This holds only after its start. Otherwise
    /// balancers would lose all nodes at once, whenever one is removed.
    ///
    /// `is_current` says whether a linearizable read had succeeded before the caller took the state.
    pub(crate) fn delays_readiness(&self, control: &Control, is_current: bool) -> bool {
        if is_current && is_live(control) && !Self::is_pending(control) {
            self.has_settled.store(true, Ordering::Relaxed);
        }
        !self.has_settled.load(Ordering::Relaxed) && control.signing_key_exposed_at().is_some()
    }
}
