//! States outside of a cluster: backup files, and the state that seeds a new cluster.
//!
//! ```text
//! a cluster  -> SavedState::of      \                       restore      start
//! one disk   -> SavedState::salvage  -> SavedState in a file -> SeedState -> first snapshot of a new cluster
//! ```

mod salvage;
mod saved_state;
mod seed_state;

pub use salvage::Salvaged;
pub use saved_state::SavedState;
pub(crate) use seed_state::SeedState;
pub use seed_state::{RestoreError, check_restore, cluster_of, restore};
