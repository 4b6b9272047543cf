//! Tests of objects and their links.

use super::*;
use crate::base::{Action, PolicyId, SecurityRefusal, UserId};

fn no(refusal: SecurityRefusal) -> Result<PerObject, Refusal> {
    Err(Refusal::Security(refusal))
}

#[test]
fn object_ids_start_at_100_and_are_never_reused() {
    let mut script = Script::initialized();
    let user = script.user("one");
    assert_eq!(user, UserId::new(100));
    assert_eq!(script.role("one"), RoleId::new(100));
    assert_eq!(script.policy("one", "allow", &["agent:read"], &["agent:id:001"]), PolicyId::new(100));
    assert_eq!(rule(&mut script, "one"), RuleId::new(100));
    script.secure(SecurityChange::RemoveUsers(None)).expect("one user can be removed");
    script.secure(SecurityChange::RemoveRoles(None)).expect("one role can be removed");
    script.secure(SecurityChange::RemovePolicies(None)).expect("one policy can be removed");
    script.secure(SecurityChange::RemoveRules(None)).expect("one rule can be removed");
    assert_eq!(script.user("one"), UserId::new(101));
    assert_eq!(script.role("one"), RoleId::new(101));
    assert_eq!(script.policy("one", "allow", &["agent:read"], &["agent:id:001"]), PolicyId::new(101));
    assert_eq!(rule(&mut script, "one"), RuleId::new(101));
}

#[test]
fn reserved_objects_cannot_be_changed_or_removed() {
    let mut script = Script::initialized();
    let (administrator, one) = (RoleId::ADMINISTRATOR, PolicyId::new(1));
    let reserved = no(SecurityRefusal::Reserved);
    assert_eq!(script.secure(SecurityChange::RenameRole(administrator, name("x"))), reserved);
    assert_eq!(script.secure(SecurityChange::ChangePolicy(one, Some(name("x")), None)), reserved);
    assert_eq!(script.secure(SecurityChange::ChangeRule(RuleId::new(1), Some(name("x")), None, None)), reserved);
    assert_eq!(script.secure(SecurityChange::LinkPolicies(administrator, vec![one], None)), reserved);
    assert_eq!(script.secure(SecurityChange::UnlinkPolicies(administrator, None)), reserved);
    assert_eq!(script.secure(SecurityChange::UnlinkRoles(UserId::new(1), None)), reserved);
    let unlinked = script.secure(SecurityChange::UnlinkRules(administrator, Some(vec![RuleId::new(1)])));
    assert_eq!(refusals(&unlinked), [SecurityRefusal::Reserved.into()]);
    let before = script.control.security().roles().count();
    let all = script.secure(SecurityChange::RemoveRoles(None)).expect("a result for each role");
    assert_eq!((all.done.len(), script.control.security().roles().count()), (0, before));
    let all = script.secure(SecurityChange::RemovePolicies(None)).expect("a result for each policy");
    assert!(all.done.is_empty());
}

#[test]
fn reserved_users_and_the_caller_cannot_be_removed() {
    let mut script = Script::initialized();
    let admin = script.user("admin");
    script.secure(SecurityChange::LinkRoles(admin, vec![RoleId::ADMINISTRATOR], None)).expect("a new link");
    let other = script.user("other");
    let unknown = UserId::new(999);
    let selected = Some(vec![UserId::new(1), admin, other, unknown]);
    let result = script.secure_by("admin", SecurityChange::RemoveUsers(selected));
    let expected = [SecurityRefusal::ReservedUser.into(), SecurityRefusal::OwnAccount.into(), Refusal::UnknownUser];
    assert_eq!(refusals(&result), expected);
    assert_eq!(result.expect("a result for each user").count, 1);
    assert_eq!(script.control.users().count(), 2);
}

#[test]
fn only_reserved_users_change_reserved_passwords() {
    let mut script = Script::initialized();
    let admin = script.user("admin");
    script.secure(SecurityChange::LinkRoles(admin, vec![RoleId::ADMINISTRATOR], None)).expect("a new link");
    let set = |id| SecurityChange::SetPassword(id, ShortText::truncated("new"));
    assert_eq!(script.secure_by("admin", set(UserId::new(1))), no(SecurityRefusal::ReservedPassword));
    assert!(script.secure_by("admin", set(admin)).is_ok());
    assert!(script.secure(set(UserId::new(1))).is_ok());
}

#[test]
fn object_names_and_contents_are_unique() {
    let mut script = Script::initialized();
    let role = script.role("one");
    script.policy("one", "allow", &["agent:read"], &["agent:id:001"]);
    rule(&mut script, "one");
    assert_eq!(script.secure(SecurityChange::CreateRole(name("readonly"))), no(SecurityRefusal::RoleExists));
    assert!(script.secure(SecurityChange::RenameRole(role, name("one"))).is_ok(), "a role may keep its own name");
    let same = SecurityChange::CreatePolicy(name("two"), body("agent:id:001"));
    assert_eq!(script.secure(same), no(SecurityRefusal::PolicyExists));
    let other = SecurityChange::CreatePolicy(name("one"), body("agent:id:002"));
    assert_eq!(script.secure(other), no(SecurityRefusal::PolicyExists));
    let same = SecurityChange::CreateRule(name("two"), rule_text(r#"{"FIND":{"user":"one"}}"#), None);
    assert_eq!(script.secure(same), no(SecurityRefusal::RuleExists));
    script.user("one");
    let again = SecurityChange::CreateUser("one".parse().expect("a user name"), ShortText::truncated(""));
    assert_eq!(script.secure(again), Err(Refusal::UserExists));
}

#[test]
fn links_keep_the_requested_order() {
    let mut script = Script::initialized();
    let role = script.role("one");
    let link = |ids: &[u64], place| {
        SecurityChange::LinkPolicies(role, ids.iter().map(|id| PolicyId::new(*id)).collect(), place)
    };
    script.secure(link(&[1, 2], None)).expect("new links");
    let result = script.secure(link(&[3, 4], Some(1))).expect("new links");
    assert_eq!((result.count, result.done.len()), (2, 1), "the result counts the links and contains the role once");
    assert_eq!(policies_of(&script, role), [1, 3, 4, 2]);
    script.secure(link(&[5], Some(99))).expect("a position after the end means the end");
    assert_eq!(policies_of(&script, role), [1, 3, 4, 2, 5]);
    let again = script.secure(link(&[5], Some(0))).expect("with a position, an existing link counts as success");
    assert_eq!((again.count, policies_of(&script, role)), (1, vec![1, 3, 4, 2, 5]));
    assert_eq!(refusals(&script.secure(link(&[5], None))), [SecurityRefusal::HasPolicy.into()]);
    let unlinked = script.secure(SecurityChange::UnlinkPolicies(role, Some(vec![PolicyId::new(3), PolicyId::new(6)])));
    assert_eq!(refusals(&unlinked), [SecurityRefusal::LacksPolicy.into()]);
    assert_eq!(policies_of(&script, role), [1, 4, 2, 5]);
}

#[test]
fn removed_object_loses_all_links() {
    let mut script = Script::initialized();
    let user = script.user_with("ops", &[("allow", &["agent:read"], &["agent:id:001"])]);
    let role = script.control.security().user_with_id(user).expect("the user exists").access.roles[0];
    let rule = rule(&mut script, "one");
    script.secure(SecurityChange::LinkRules(role, vec![rule])).expect("a new link");
    script.secure(SecurityChange::RemovePolicies(Some(vec![PolicyId::new(100)]))).expect("the policy exists");
    script.secure(SecurityChange::RemoveRules(Some(vec![rule]))).expect("the rule exists");
    let left = script.control.security().role(role).expect("the role exists");
    assert_eq!((left.policies.len(), left.rules.len()), (0, 0));
    script.secure(SecurityChange::RemoveRoles(Some(vec![role]))).expect("the role exists");
    assert!(script.control.security().user_with_id(user).expect("the user exists").access.roles.is_empty());
}

#[test]
fn many_roles_and_users_are_removed_at_once() {
    let mut script = Script::initialized();
    let roles: Vec<_> = (0..10).map(|number| script.role(&format!("role-{number}"))).collect();
    for number in 0..2_000 {
        let user = script.user(&format!("user-{number}"));
        if number % 4 == 0 {
            script.secure(SecurityChange::LinkRoles(user, roles.clone(), None)).expect("new links");
        }
    }
    let removed = script.secure(SecurityChange::RemoveRoles(None)).expect("all roles that can be removed");
    let of_first = match &removed.done[0] {
        SecurityObject::Role { id, users, .. } => (*id, users.len()),
        other => panic!("{other:?}"),
    };
    assert_eq!((removed.count, of_first), (10, (roles[0], 500)));
    let removed = script.secure(SecurityChange::RemoveUsers(None)).expect("all users that can be removed");
    assert_eq!((removed.count, script.control.users().count()), (2_000, 1));
}

#[test]
fn denied_objects_are_refused_if_listed_and_else_skipped() {
    let mut script = Script::initialized();
    let (kept, gone) = (script.role("kept"), script.role("gone"));
    script.user_with("ops", &[("allow", &["security:delete"], &["role:id:101", "role:id:999"])]);
    let denied = Refusal::Denied(Action::SecurityDelete);
    let remove = |ids: Option<Vec<RoleId>>| SecurityChange::RemoveRoles(ids);
    assert_eq!(script.secure_by("ops", remove(Some(vec![kept]))), Err(denied));
    let some = script.secure_by("ops", remove(Some(vec![kept, RoleId::new(999), RoleId::new(998)])));
    assert_eq!(refusals(&some), [denied, denied, SecurityRefusal::UnknownRole.into()]);
    let all = script.secure_by("ops", remove(None)).expect("the roles that the user may remove");
    assert_eq!((all.count, all.refused.len()), (1, 0));
    assert!(script.control.security().role(kept).is_some() && script.control.security().role(gone).is_none());
}
