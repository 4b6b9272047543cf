//! An immutable version of the state.

use std::sync::Arc;

use muster_control::{Control, LogIndex};

use super::state_hash::state_hash;

/// The state at one log index. Immutable and cheap to clone.
#[derive(Clone, Debug)]
pub struct View {
    /// Log index of the newest entry in the state. Zero before the first entry.
    pub index: LogIndex,
    /// The state.
    pub control: Arc<Control>,
}

impl View {
    /// Returns the SHA-256 of the state. Replicas have the same hash at the same index. The function reads the whole
    /// state.
    pub fn state_hash(&self) -> [u8; 32] {
        state_hash(&self.control)
    }
}
