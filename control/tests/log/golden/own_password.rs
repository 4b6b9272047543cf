//! A user's change of its own password, which requires [`FeatureLevel::V0_8`].

use muster_control::{Change, FeatureLevel, SecurityChange, ShortText, UserId};

pub(super) const GOLDEN: &str = include_str!("own_password.txt");

pub(super) fn changes() -> Vec<Change> {
    let change = Change::Security(SecurityChange::SetOwnPassword(UserId::new(1), ShortText::truncated("hash"), false));
    assert_eq!(change.needs(), FeatureLevel::V0_8);
    vec![change]
}
