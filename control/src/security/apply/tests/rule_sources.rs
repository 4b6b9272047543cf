use super::{name, rule, rule_text};
use crate::base::{RoleId, RuleId, SecurityRefusal, UserId};
use crate::security::{RuleSource, SecurityChange};
use crate::testing::Script;

#[test]
fn rules_that_both_sources_can_reach_are_found() {
    let mut script = Script::initialized();
    let id = rule(&mut script, "soc");
    for (change, is_found) in [
        (SecurityChange::SetRunAs(UserId::new(1), true), false),
        (SecurityChange::LinkRules(RoleId::ADMINISTRATOR, vec![id]), true),
        (SecurityChange::SetRunAs(UserId::new(1), false), false),
        (SecurityChange::SetRunAs(UserId::new(1), true), true),
        (SecurityChange::ChangeRule(id, None, None, Some(RuleSource::Sso)), false),
        (SecurityChange::ChangeRule(id, Some(name("renamed")), None, None), false),
    ] {
        script.secure(change.clone()).unwrap();
        let found: Vec<_> = script.control.security().rules_of_both_sources().map(|rule| rule.id).collect();
        assert_eq!(found, Vec::from_iter(is_found.then_some(id)), "{change:?}");
    }
}

#[test]
fn condition_is_unique_for_each_source() {
    let mut script = Script::initialized();
    let create = |text, source| SecurityChange::CreateRule(name(text), rule_text("{}"), source);
    let limit = |source| SecurityChange::ChangeRule(RuleId::new(100), None, None, Some(source));
    script.secure(create("both", None)).unwrap();
    script.secure(create("people", Some(RuleSource::Sso))).unwrap();
    for change in [create("again", Some(RuleSource::Sso)), limit(RuleSource::Sso)] {
        assert_eq!(script.secure(change), Err(SecurityRefusal::RuleExists.into()));
    }
    script.secure(limit(RuleSource::RunAs)).unwrap();
}
