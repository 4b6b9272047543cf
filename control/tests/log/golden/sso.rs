//! Users of single sign-on, which require [`FeatureLevel::V0_3`], and the sources of rules.

use muster_control::{Change, FeatureLevel, RuleId, RuleSource, SecurityChange, ShortText, UserName};

pub(super) const GOLDEN: &str = include_str!("sso.txt");

/// Returns the change at the first login of a person, and changes of rules with a source.
pub(super) fn changes() -> Vec<Change> {
    let name = UserName::of_sso("alice").expect("a user name");
    let change = Change::Security(SecurityChange::AddSsoUser(name, ShortText::truncated("https://a 1")));
    assert_eq!(change.needs(), FeatureLevel::V0_3);
    let create =
        SecurityChange::CreateRule("a".parse().expect("valid"), "{}".parse().expect("valid"), Some(RuleSource::Sso));
    let limit = SecurityChange::ChangeRule(RuleId::new(100), None, None, Some(RuleSource::RunAs));
    let of_rules = [create, limit].map(Change::Security);
    assert!(of_rules.iter().all(|change| change.needs() == FeatureLevel::V0_4));
    [change].into_iter().chain(of_rules).collect()
}
