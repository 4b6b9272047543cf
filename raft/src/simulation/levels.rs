//! The feature levels of a simulated cluster.

use std::time::Duration;

use muster_control::FeatureLevel;

/// Simulated time at which all nodes of an earlier release have been upgraded. Faults occur before and after it.
const UPGRADE_AT: Duration = Duration::from_secs(10);

/// The level that all members support, at the start and later.
#[derive(Clone, Copy)]
pub(super) struct Levels {
    first: FeatureLevel,
}

impl Levels {
    /// Every fourth seed starts at a released level. The others have the newest level from the start.
    pub(super) fn of(seed: u64) -> Self {
        let released = FeatureLevel::RELEASED[(seed / 4) as usize % FeatureLevel::RELEASED.len()];
        Self { first: if seed.is_multiple_of(4) { released } else { FeatureLevel::NEWEST } }
    }

    /// Returns the level to which the leader may raise the cluster now.
    pub(super) fn supported(self) -> FeatureLevel {
        let is_upgraded = turmoil::sim_elapsed().is_some_and(|elapsed| elapsed >= UPGRADE_AT);
        if is_upgraded { FeatureLevel::NEWEST } else { self.first }
    }
}
