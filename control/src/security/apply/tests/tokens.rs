//! Tests of token revocation, and of the permissions of valid tokens.

use super::import::import;
use super::*;
use crate::base::{Action, Millis, PolicyId, SecurityRefusal, UserId};
use crate::log::{Change, Outcome};
use crate::security::{Author, Configure, ImportSecurity, ImportedRole, Mode, Reconfigure, Rehash, Resource};

/// Returns whether a token of `ops` is still valid after a change.
fn survives(script: &mut Script, change: SecurityChange) -> bool {
    script.pass(1_000);
    let author = script.author("ops");
    assert!(script.control.security().permissions_of(&author).is_ok(), "the token is valid before the change");
    script.secure(change).expect("the change is applied");
    script.control.security().permissions_of(&author).is_ok()
}

#[test]
fn permission_change_revokes_the_users_tokens() {
    let mut script = Script::initialized();
    let user = script.user_with("ops", &[("allow", &["agent:read"], &["agent:id:001"])]);
    let (role, policy) = (RoleId::new(100), PolicyId::new(100));
    let rule = rule(&mut script, "one");
    for change in [
        SecurityChange::SetPassword(user, ShortText::truncated("new")),
        SecurityChange::SetRunAs(user, false),
        SecurityChange::LinkRoles(user, vec![RoleId::new(2)], None),
        SecurityChange::UnlinkRoles(user, Some(vec![RoleId::new(2)])),
        SecurityChange::RenameRole(role, name("ops")),
        SecurityChange::ChangePolicy(policy, Some(name("renamed")), None),
        SecurityChange::ChangePolicy(policy, None, Some(body("agent:id:002"))),
        SecurityChange::LinkPolicies(role, vec![PolicyId::new(1)], None),
        SecurityChange::UnlinkPolicies(role, Some(vec![PolicyId::new(1)])),
        SecurityChange::RemovePolicies(Some(vec![policy])),
        SecurityChange::RevokeAll,
        SecurityChange::Configure(Configure { mode: Mode::White, token_lifetime: None }),
        SecurityChange::Reconfigure(Reconfigure { mode: Some(Mode::White), token_lifetime: None }),
        SecurityChange::RemoveRoles(Some(vec![role])),
        SecurityChange::RemoveUsers(Some(vec![user])),
    ] {
        let is_of_all =
            matches!(change, SecurityChange::RevokeAll | SecurityChange::Configure(_) | SecurityChange::Reconfigure(_));
        if !is_of_all {
            assert!(!survives(&mut script, change.clone()), "{change:?}");
            continue;
        }
        script.pass(1_000);
        let author = script.author("ops");
        assert!(matches!(script.apply_by("wazuh", Change::Security(change.clone())), Outcome::Done));
        assert!(script.control.security().permissions_of(&author).is_err(), "{change:?}");
    }
    let unlinked = SecurityChange::RemoveRules(Some(vec![rule]));
    script.user("ops");
    assert!(survives(&mut script, unlinked), "the rule assigns none of the user's roles");
}

#[test]
fn partial_configuration_keeps_the_other_settings() {
    let mut script = Script::initialized();
    let mut configure = |mode, token_lifetime| {
        let change = SecurityChange::Reconfigure(Reconfigure { mode, token_lifetime });
        assert_eq!(script.apply_by("wazuh", Change::Security(change)), Outcome::Done);
        script.pass(1_000);
        let security = script.control.security();
        (security.mode(), security.token_lifetime())
    };
    let minute = Some(Millis::from_secs(60));
    assert_eq!(configure(None, minute), (Mode::White, minute));
    assert_eq!(configure(Some(Mode::Black), None), (Mode::Black, minute));
}

#[test]
fn unrelated_change_keeps_the_users_tokens() {
    let mut script = Script::initialized();
    script.user_with("ops", &[("allow", &["agent:read"], &["agent:id:001"])]);
    let (other, role) = (script.user("other"), script.role("other"));
    let rule = rule(&mut script, "one");
    let unlinked = script.policy("other", "allow", &["agent:read"], &["agent:id:009"]);
    for change in [
        SecurityChange::LinkRoles(other, vec![role], None),
        SecurityChange::SetPassword(other, ShortText::truncated("new")),
        SecurityChange::ChangePolicy(unlinked, Some(name("renamed")), None),
        SecurityChange::LinkRules(RoleId::new(100), vec![rule]),
        SecurityChange::RemoveUsers(Some(vec![other])),
    ] {
        assert!(survives(&mut script, change.clone()), "{change:?}");
    }
}

#[test]
fn run_as_tokens_end_with_their_rule_links_and_roles() {
    let mut script = Script::initialized();
    let rule = rule(&mut script, "one");
    let role = script.role("given");
    script.secure(SecurityChange::LinkRules(role, vec![rule])).expect("a new link");
    for change in [
        SecurityChange::UnlinkRules(role, None),
        SecurityChange::LinkRules(role, vec![rule]),
        SecurityChange::ChangeRule(rule, Some(name("renamed")), None, None),
        SecurityChange::RenameRole(role, name("renamed")),
        SecurityChange::RemoveRoles(Some(vec![role])),
    ] {
        script.pass(1_000);
        let author = Author { run_as: Some(vec![role]), ..script.author("wazuh") };
        assert!(script.control.security().permissions_of(&author).is_ok(), "the token is valid before {change:?}");
        script.secure(change.clone()).expect("the change is applied");
        assert!(script.control.security().permissions_of(&author).is_err(), "{change:?}");
    }
}

#[test]
fn a_change_of_many_objects_ends_tokens_once() {
    let mut script = Script::initialized();
    let seconds_that_pass = |script: &mut Script, change: SecurityChange| {
        script.pass(1_000);
        script.secure(change).expect("the change is applied");
        let security = script.control.security();
        let wazuh = script.control.users().next().expect("a reserved user");
        let carried: Vec<RoleId> = security.roles().map(|role| role.id).collect();
        security.first_second(wazuh, Some(&carried), script.control.clock()) - script.control.clock().as_secs()
    };
    let roles: Vec<_> = (0..4).map(|number| script.role(&format!("role-{number}"))).collect();
    for role in &roles {
        let policy = script.policy(&format!("one-{role}"), "allow", &["agent:read"], &[&format!("agent:id:{role}")]);
        script.secure(SecurityChange::LinkPolicies(*role, vec![policy], None)).expect("a new link");
        let rule = rule(&mut script, &format!("one-{role}"));
        script.secure(SecurityChange::LinkRules(*role, vec![rule])).expect("a new link");
    }
    script.pass(60_000);
    assert_eq!(seconds_that_pass(&mut script, SecurityChange::RemovePolicies(None)), 1);
    script.pass(60_000);
    // First the tokens of the roles, then those of `run_as` logins.
    assert_eq!(seconds_that_pass(&mut script, SecurityChange::RemoveRules(None)), 2);
    script.pass(60_000);
    let user = script.user("ops");
    script.secure(SecurityChange::LinkRoles(user, roles, None)).expect("new links");
    script.pass(60_000);
    script.secure(SecurityChange::RemoveRoles(None)).expect("the change is applied");
    let ops = script.control.security().user_with_id(user).expect("the user exists");
    let until = ops.revoked_at.expect("the tokens are revoked with the roles").as_secs();
    assert_eq!((ops.access.roles.len(), until), (0, script.control.clock().as_secs()));
    script.pass(60_000);
    let roles = (0..4).map(|number| ImportedRole {
        id: RoleId::new(105 + number),
        name: name(&format!("import-{number}")),
        policies: vec![],
        rules: vec![RuleId::new(1)],
    });
    let (users, policies, rules) = (vec![], vec![], vec![]);
    let import = ImportSecurity { users, roles: roles.collect(), policies, rules, ..import() };
    assert_eq!(seconds_that_pass(&mut script, SecurityChange::Import(import)), 1);
}

#[test]
fn run_as_token_has_its_roles_while_run_as_is_allowed() {
    let mut script = Script::initialized();
    let user = script.user("front");
    script.secure(SecurityChange::SetRunAs(user, true)).expect("the user exists");
    script.pass(1_000);
    let author = Author { run_as: Some(vec![RoleId::new(5)]), ..script.author("front") };
    let may = |script: &Script, author: &Author| {
        let permissions = script.control.security().permissions_of(author)?;
        permissions.authorize(Action::AgentCreate, Resource::Nothing)
    };
    assert_eq!(may(&script, &author), Ok(()));
    let plain = script.author("front");
    assert_eq!(may(&script, &plain), Err(Refusal::Denied(Action::AgentCreate)));
    let nobody = Author { run_as: Some(vec![]), ..script.author("front") };
    assert_eq!(may(&script, &nobody), Err(Refusal::Denied(Action::AgentCreate)));
    script.secure(SecurityChange::SetRunAs(user, false)).expect("the user exists");
    script.pass(1_000);
    let fresh = Author { run_as: Some(vec![RoleId::new(5)]), ..script.author("front") };
    assert_eq!(may(&script, &fresh), Err(Refusal::InvalidToken));
}

#[test]
fn run_as_login_cannot_change_reserved_passwords() {
    let mut script = Script::initialized();
    script.pass(1_000);
    let users_admin = RoleId::new(3);
    let guest = Author { run_as: Some(vec![users_admin]), ..script.author("wazuh") };
    let set = |user| Change::Security(SecurityChange::SetPassword(user, ShortText::truncated("new")));
    let refused = Outcome::Refused(SecurityRefusal::ReservedPassword.into());
    assert_eq!(script.apply(set(UserId::new(1)).with_author(guest.clone())), refused);
    let other = script.user("other");
    assert!(matches!(script.apply(set(other).with_author(guest)), Outcome::Security(done) if done.count == 1));
    assert!(matches!(script.apply_by("wazuh", set(UserId::new(1))), Outcome::Security(done) if done.count == 1));
}

#[test]
fn a_user_of_the_same_name_does_not_inherit_tokens() {
    let mut script = Script::initialized();
    let user = script.user("ops");
    script.pass(1_000);
    let author = script.author("ops");
    script.secure(SecurityChange::RemoveUsers(Some(vec![user]))).expect("the user exists");
    script.user("ops");
    assert!(script.control.security().permissions_of(&author).is_err());
}

#[test]
fn rehash_keeps_tokens_and_a_late_one_has_no_effect() {
    let mut script = Script::initialized();
    let user = script.user("ops");
    let rehash = |from: &str, to: &str| {
        let (from, to) = (ShortText::truncated(from), ShortText::truncated(to));
        Change::Security(SecurityChange::Rehash(Rehash { user: "ops".parse().expect("a user name"), from, to }))
    };
    script.pass(1_000);
    let author = script.author("ops");
    assert_eq!(script.apply(rehash("$argon2id$", "better")), Outcome::Done);
    assert!(script.control.security().permissions_of(&author).is_ok());
    script.secure(SecurityChange::SetPassword(user, ShortText::truncated("new"))).expect("the user exists");
    let late = Outcome::Refused(SecurityRefusal::PasswordChanged.into());
    assert_eq!(script.apply(rehash("better", "late")), late);
    assert_eq!(script.apply_by("wazuh", rehash("new", "mine")), Outcome::Refused(Refusal::NotForUsers));
}
