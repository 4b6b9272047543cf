//! The range of feature levels at which this node serves. `membership::feature_level` raises a cluster into this range.

use muster_control::{Control, FeatureLevel};

/// Returns the highest level to which this node raises a cluster. Tests lower it to write the log of an earlier release.
pub(crate) fn own_level() -> FeatureLevel {
    fail::fail_point!("members::level", |level: Option<String>| {
        FeatureLevel::shared_with(level.and_then(|level| level.parse().ok()).unwrap_or_default())
    });
    FeatureLevel::NEWEST
}

/// Returns the lowest level at which this node proposes changes.
pub(crate) fn floor() -> FeatureLevel {
    FeatureLevel::OLDEST_LIVE.min(own_level())
}

/// Checks whether a state has reached [`FeatureLevel::OLDEST_LIVE`], so that this node may propose changes.
pub(crate) fn is_live(control: &Control) -> bool {
    control.feature_level() >= floor()
}
