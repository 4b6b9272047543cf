//! Users of single sign-on, which require [`FeatureLevel::V0_3`].

use muster_control::{Change, FeatureLevel, SecurityChange, ShortText, UserName};

pub(super) const GOLDEN: &str = include_str!("sso.txt");

/// Returns the change at the first login of a person.
pub(super) fn changes() -> Vec<Change> {
    let name = UserName::of_sso("alice").expect("a user name");
    let change = Change::Security(SecurityChange::AddSsoUser(name, ShortText::truncated("https://a 1")));
    assert_eq!(change.needs(), FeatureLevel::V0_3);
    vec![change]
}
