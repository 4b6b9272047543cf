use super::{body, name};
use crate::base::{
    Action, AgentId, ApiKeyRefusal, EnrollmentTokenId, FeatureLevel, GroupName, IdempotencyKey, Millis, Refusal,
    RoleId, SecurityRefusal, ShortText, UserId,
};
use crate::enrollment::{EnrollmentTokenChange, EnrollmentTokenSecret, NewEnrollmentToken};
use crate::log::{Change, Outcome};
use crate::security::{
    ApiKeyChange, ApiKeyId, Author, ImportSecurity, ImportedUser, Resource, SecurityChange, SigningKey,
};
use crate::testing::Script;

const ALL: &[(&[&str], &[&str])] = &[(&["*:*"], &[])];
const DAY: u64 = 86_400_000;

fn id(key: &Author) -> ApiKeyId {
    key.api_key.as_ref().expect("an API key").id
}

fn revoke(key: &Author) -> Change {
    Change::ApiKey(ApiKeyChange::Revoke(id(key)))
}

fn by(script: &mut Script, key: &Author, change: Change) -> Outcome {
    script.apply(change.with_author(key.clone()))
}

/// Creates a group with a new name.
fn write(script: &mut Script, key: &Author) -> Outcome {
    let group = format!("g{}", script.control.index()).parse().unwrap();
    by(script, key, Change::CreateGroup(group))
}

fn refused(refusal: impl Into<Refusal>) -> Outcome {
    Outcome::Refused(refusal.into())
}

#[test]
fn key_has_what_both_it_and_its_owner_may_do() {
    let mut script = Script::initialized();
    let agents = ["agent:id:001", "agent:id:002"];
    let user = script.user_with("ops", &[("allow", &["agent:read", "agent:restart"], &agents)]);
    script.pass(5_000);
    let key = script.api_key("ops", &[(&["*:read"], &["agent:id:002", "agent:group:web"])]);
    let allowed = |script: &Script, action| {
        let permissions = script.control.security().permissions_of(&key).unwrap();
        let (scope, web) = (permissions.scope(action), ["web".parse::<GroupName>().unwrap()]);
        assert!(!scope.has_all_agents() && !scope.allows_unknown_agent());
        ["001", "002", "003"].map(|agent| {
            let groups = if agent == "003" { &web[..] } else { &[] };
            let resource = Resource::Agent(agent.parse::<AgentId>().unwrap(), groups);
            assert_eq!(permissions.authorize(action, resource).is_ok(), scope.allows(resource));
            scope.allows(resource)
        })
    };
    assert_eq!(allowed(&script, Action::AgentRead), [false, true, false]);
    assert_eq!(allowed(&script, Action::AgentRestart), [false; 3]);
    script.secure(SecurityChange::LinkRoles(user, vec![RoleId::ADMINISTRATOR], None)).unwrap();
    assert_eq!(allowed(&script, Action::AgentRead), [false, true, false]);
    assert_eq!(allowed(&script, Action::AgentRestart), [false; 3]);
    script.secure(SecurityChange::UnlinkRoles(user, None)).unwrap();
    assert_eq!(allowed(&script, Action::AgentRead), [false; 3]);
}

#[test]
fn key_is_checked_at_the_entry_of_its_change() {
    let mut script = Script::initialized();
    let (revoked, expiring) = (script.api_key("wazuh", ALL), script.api_key("wazuh", ALL));
    assert_eq!(write(&mut script, &revoked), Outcome::Done);
    assert_eq!(script.apply_by("wazuh", revoke(&revoked)), Outcome::Done);
    assert_eq!(write(&mut script, &revoked), refused(Refusal::InvalidToken));
    script.apply_by("wazuh", Change::RevokeTokens(expiring.user.clone()));
    assert_eq!(write(&mut script, &expiring), Outcome::Done, "a logout does not concern keys");
    script.pass_unnoticed(DAY);
    assert_eq!(write(&mut script, &expiring), refused(Refusal::InvalidToken));
}

#[test]
fn keys_end_with_their_owner() {
    let mut script = Script::initialized();
    let user = script.user("ops");
    script.pass(5_000);
    let (key, other) = (script.api_key("ops", ALL), script.api_key("wazuh", ALL));
    script.secure(SecurityChange::RemoveUsers(Some(vec![user]))).unwrap();
    let user = script.user("ops");
    script.secure(SecurityChange::LinkRoles(user, vec![RoleId::ADMINISTRATOR], None)).unwrap();
    assert_eq!(write(&mut script, &key), refused(Refusal::InvalidToken));
    assert_eq!(script.control.security().api_keys().map(|key| key.label.id).collect::<Vec<_>>(), [id(&other)]);
}

#[test]
fn only_a_login_with_a_password_creates_keys() {
    let mut script = Script::initialized();
    let key = script.api_key("wazuh", ALL);
    let person = Author { run_as: Some(vec![RoleId::ADMINISTRATOR]), ..script.author("wazuh") };
    for author in [&key, &person] {
        let create = Change::ApiKey(ApiKeyChange::Create(script.new_api_key(ALL)));
        assert_eq!(by(&mut script, author, create), refused(ApiKeyRefusal::NeedsPassword));
    }
}

#[test]
fn key_makes_no_wider_credential() {
    for is_strict in [true, false] {
        let mut script = Script::initialized();
        script.apply_by("wazuh", Change::Security(SecurityChange::SetStrictPermissions(is_strict)));
        let (owner, empty) = (script.user("ops"), script.user("empty"));
        script.secure(SecurityChange::LinkRoles(owner, vec![RoleId::ADMINISTRATOR], None)).unwrap();
        let admin = script.user("admin");
        script.secure(SecurityChange::LinkRoles(admin, vec![RoleId::ADMINISTRATOR], None)).unwrap();
        let role = script.role("web");
        let policy = script.policy("web", "allow", &["agent:read"], &["agent:group:web"]);
        script.pass(5_000);
        let key = script.api_key("ops", &[(&["security:*"], &[]), (&["agent:read"], &["agent:group:web"])]);
        let (whole, of_first) = (script.api_key("ops", ALL), script.api_key("wazuh", ALL));
        let hash = || ShortText::truncated("$argon2id$new");
        let mut secure = |key: &Author, change| by(&mut script, key, Change::Security(change));
        for change in
            [SecurityChange::LinkPolicies(role, vec![policy], None), SecurityChange::LinkRoles(empty, vec![role], None)]
        {
            assert!(matches!(secure(&key, change), Outcome::Security(result) if result.count == 1));
        }
        for (key, change) in [
            (&key, SecurityChange::SetPassword(admin, hash())),
            (&key, SecurityChange::LinkRoles(empty, vec![RoleId::ADMINISTRATOR], None)),
            (&key, SecurityChange::ChangePolicy(policy, None, Some(body("agent:id:*")))),
            (&whole, SecurityChange::SetPassword(owner, hash())),
            (&whole, SecurityChange::SetRunAs(owner, true)),
            (&whole, SecurityChange::LinkRoles(owner, vec![role], None)),
        ] {
            assert_eq!(secure(key, change.clone()), refused(SecurityRefusal::MorePermissions), "{change:?}");
        }
        let first = secure(&of_first, SecurityChange::SetPassword(UserId::new(1), hash()));
        assert_eq!(first, refused(SecurityRefusal::ReservedPassword));
    }
}

#[test]
fn key_makes_no_credential_that_is_wider_than_its_owner() {
    let mut script = Script::initialized();
    assert_eq!(script.apply_by("wazuh", Change::Security(SecurityChange::SetStrictPermissions(false))), Outcome::Done);
    script.user_with("helpdesk", &[("allow", &["security:update"], &["user:id:*"])]);
    let (admin, empty) = (script.user("admin"), script.user("empty"));
    script.secure(SecurityChange::LinkRoles(admin, vec![RoleId::ADMINISTRATOR], None)).unwrap();
    script.pass(5_000);
    let key = script.api_key("helpdesk", ALL);
    let set = |user| Change::Security(SecurityChange::SetPassword(user, ShortText::truncated("$argon2id$new")));
    assert_eq!(by(&mut script, &key, set(admin)), refused(SecurityRefusal::MorePermissions));
    assert!(matches!(by(&mut script, &key, set(empty)), Outcome::Security(result) if result.count == 1));
}

#[test]
fn key_imports_no_password_of_a_first_user() {
    let mut script = Script::initialized();
    let admin = script.user("admin");
    script.secure(SecurityChange::LinkRoles(admin, vec![RoleId::ADMINISTRATOR], None)).unwrap();
    script.pass(5_000);
    let key = script.api_key("admin", ALL);
    let first = script.control.security().user_with_id(UserId::new(1)).unwrap().clone();
    let password_hash = ShortText::truncated("$known$");
    let users = vec![ImportedUser { id: first.id, name: first.name, password_hash, access: first.access }];
    let (roles, policies, rules) = (vec![], vec![], vec![]);
    let import = ImportSecurity { users, roles, policies, rules, skip_conflicts: false, reserved_passwords: true };
    let import = SecurityChange::Import(import);
    let Outcome::Security(result) = by(&mut script, &key, Change::Security(import.clone())) else {
        panic!("an import has a result for each object")
    };
    assert_eq!((result.count, result.refused[0].refusal), (0, SecurityRefusal::ReservedPassword.into()));
    assert!(!result.refused[0].is_conflict(), "nothing was imported, so it was not skipped");
    assert_eq!(script.secure_by("admin", import).unwrap().count, 1);
}

#[test]
fn attempt_on_a_key_is_not_reported_to_earlier_versions() {
    let mut script = Script::at_level(FeatureLevel::LIMITS_AND_AUDIT).with_first_user();
    script.user("idle");
    script.pass(5_000);
    let attempt = Change::ApiKey(ApiKeyChange::Revoke(ApiKeyId::new(1))).with_author(script.author("idle"));
    assert!(script.control.without_effect(&attempt).is_none());
    script.upgrade(FeatureLevel::V0_3);
    assert!(script.control.without_effect(&attempt).is_some());
}

#[test]
fn key_has_none_of_the_shortcuts_of_its_owner() {
    let mut script = Script::initialized();
    let (key, other) = (script.api_key("wazuh", &[(&["agent:read"], &[])]), script.api_key("wazuh", ALL));
    let create = || Change::CreateGroup("web".parse().unwrap()).with_idempotency_key(IdempotencyKey::of("one"), 1);
    assert_eq!(script.apply_by("wazuh", create()), Outcome::Done);
    assert_eq!(by(&mut script, &other, create()), refused(Refusal::GroupExists), "not the outcome of the owner");
    assert_eq!(by(&mut script, &key, Change::RevokeTokens(key.user.clone())), refused(ApiKeyRefusal::NoLogin));
    assert_eq!(by(&mut script, &key, revoke(&other)), refused(Refusal::Denied(Action::SecurityRevoke)));
    let person = Author { run_as: Some(vec![]), ..script.author("wazuh") };
    assert_eq!(by(&mut script, &person, revoke(&other)), refused(Refusal::Denied(Action::SecurityRevoke)));
    assert_eq!(by(&mut script, &key, revoke(&key)), Outcome::Done);
}

#[test]
fn enrollment_token_ends_with_the_key_that_made_it() {
    let mut script = Script::initialized();
    let (key, token) = (script.api_key("wazuh", ALL), EnrollmentTokenId::new([1; 16]));
    let (secret, valid_for) = (EnrollmentTokenSecret::new([1; 16]), Millis::new(30 * DAY));
    let new = NewEnrollmentToken { id: token, secret, valid_for, max_uses: None };
    assert_eq!(by(&mut script, &key, Change::EnrollmentToken(EnrollmentTokenChange::Create(new))), Outcome::Done);
    let expires_at = script.control.security().api_key(id(&key)).unwrap().expires_at;
    assert_eq!(script.control.enrollment_token(token).unwrap().expires_at, expires_at);
    script.apply_by("wazuh", revoke(&key));
    assert!(script.control.enrollment_token(token).unwrap().revoked_at.is_some());
}

#[test]
fn keys_of_a_user_are_limited_and_have_unique_names() {
    let mut script = Script::initialized();
    let create = |script: &mut Script, text: &str| {
        let mut new = script.new_api_key(ALL);
        new.label.name = name(text);
        script.apply_by("wazuh", Change::ApiKey(ApiKeyChange::Create(new)))
    };
    (0..50).for_each(|number| assert_eq!(create(&mut script, &format!("k{number}")), Outcome::Done));
    assert_eq!(create(&mut script, "k0"), refused(ApiKeyRefusal::Exists));
    assert_eq!(create(&mut script, "more"), refused(ApiKeyRefusal::TooManyOfUser));
    script.user("ops");
    script.pass(5_000);
    script.api_key("ops", ALL);
    script.run(32 * DAY);
    assert_eq!(create(&mut script, "k0"), Outcome::Done);
    assert_eq!(script.control.security().api_keys().count(), 1, "keys that expired long ago are removed");
}

#[test]
fn snapshot_keeps_keys_and_a_new_cluster_has_none() {
    let mut script = Script::initialized();
    let key = script.api_key("wazuh", ALL);
    script.apply(Change::ApiKey(ApiKeyChange::Used(id(&key))));
    let stored = script.control.security().api_key(id(&key)).unwrap().clone();
    assert_eq!(stored.last_used_at, Some(script.now));
    let restored = script.control.restored();
    assert_eq!(restored.security().api_key(id(&key)), Some(&stored));
    assert_eq!(restored.into_new_cluster(SigningKey { pkcs8: vec![2] }).security().api_keys().count(), 0);
}
