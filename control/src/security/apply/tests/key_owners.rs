//! What happens to an API key when its owner changes. Entries below level 8 keep their results.

use std::collections::BTreeMap;

use super::body;
use crate::base::{Action, AgentId, ApiKeyRefusal, FeatureLevel, RoleId, SecurityRefusal, ShortText, UserId};
use crate::cluster::{ReplaceSigningKey, ReplacementCause};
use crate::log::{Change, Outcome};
use crate::security::{
    ApiKeyChange, Author, Configure, ImportSecurity, ImportedUser, Mode, Resource, SecurityChange, SigningKey,
};
use crate::snapshot::Record;
use crate::testing::Script;

const ALL: &[(&[&str], &[&str])] = &[(&["*:*"], &[])];
const LEVELS: [FeatureLevel; 2] = [FeatureLevel::V0_3, FeatureLevel::NEWEST];

/// Returns a cluster, the user `ops`, who may read agent 001 and change users, and a key with all its permissions.
fn cluster(level: FeatureLevel) -> (Script, UserId, Author) {
    let mut script = Script::at_level(level).with_first_user();
    let user = script.user_with(
        "ops",
        &[("allow", &["security:update"], &["user:id:*"]), ("allow", &["agent:read"], &["agent:id:001"])],
    );
    script.pass(5_000);
    let key = script.api_key("ops", ALL);
    (script, user, key)
}

/// Returns whether the key may read the agents 001 and 002.
fn reads(script: &Script, key: &Author) -> [bool; 2] {
    let permissions = script.control.security().permissions_of(key).unwrap();
    [1, 2].map(|id| {
        let agent = Resource::Agent(AgentId::new(id), &[]);
        let allows = permissions.scope(Action::AgentRead).allows(agent);
        assert_eq!(permissions.authorize(Action::AgentRead, agent).is_ok(), allows);
        allows
    })
}

fn is_valid(script: &Script, key: &Author) -> bool {
    script.control.security().permissions_of(key).is_ok()
}

fn promotion(user: UserId) -> SecurityChange {
    SecurityChange::LinkRoles(user, vec![RoleId::ADMINISTRATOR], None)
}

fn wider_policy(script: &Script) -> SecurityChange {
    SecurityChange::ChangePolicy(script.control.security().head.last_policy, None, Some(body("agent:id:*")))
}

fn new_password(user: UserId) -> SecurityChange {
    SecurityChange::SetPassword(user, ShortText::truncated("$argon2id$new"))
}

#[test]
fn key_does_not_grow_with_its_owner() {
    for level in LEVELS {
        let (script, user, _) = cluster(level);
        let black = SecurityChange::Configure(Configure { mode: Mode::Black, token_lifetime: None });
        for change in [promotion(user), wider_policy(&script), black] {
            let (mut script, _, key) = cluster(level);
            script.apply(Change::Security(change.clone()));
            assert_eq!(reads(&script, &key), [true, level < FeatureLevel::V0_4], "{change:?}");
            script.pass(5_000);
            let later = script.api_key("ops", ALL);
            assert_eq!(reads(&script, &later), [true, true], "{change:?}");
        }
    }
}

#[test]
fn existing_key_gets_its_ceiling_at_the_upgrade() {
    let (mut script, user, key) = cluster(FeatureLevel::V0_3);
    script.upgrade(FeatureLevel::NEWEST);
    script.secure(promotion(user)).unwrap();
    script.upgrade(FeatureLevel::NEWEST);
    assert_eq!(reads(&script, &key), [true, false]);
    let permissions = script.control.security().permissions_of(&key).unwrap();
    let expected = [("agent:read", "agent:id:001"), ("security:update", "user:id:*")];
    let expected = expected.map(|(action, resource)| (action, BTreeMap::from([(resource, true)])));
    assert_eq!(permissions.effective_policies(), BTreeMap::from(expected));
}

#[test]
fn key_makes_no_credential_above_its_ceiling() {
    let (mut script, user, key) = cluster(FeatureLevel::NEWEST);
    let admin = script.user("admin");
    for user in [user, admin] {
        script.secure(promotion(user)).unwrap();
    }
    let outcome = script.apply(Change::Security(new_password(admin)).with_author(key));
    assert_eq!(outcome, Outcome::Refused(SecurityRefusal::MorePermissions.into()));
}

#[test]
fn former_policy_is_stored_once_until_its_last_key_ends() {
    let (mut script, _, first) = cluster(FeatureLevel::NEWEST);
    let second = script.api_key("ops", ALL);
    script.secure(wider_policy(&script)).unwrap();
    script.control = script.control.restored();
    for (key, left) in [(first, 2), (second, 0)] {
        assert_eq!(reads(&script, &key), [true, false]);
        script.apply(Change::ApiKey(ApiKeyChange::Revoke(key.api_key.unwrap().id)));
        assert_eq!(script.control.records().filter(|record| matches!(record, Record::KeyPolicy(_))).count(), left);
    }
}

#[test]
fn policies_of_the_owner_of_a_new_key_are_limited() {
    for (count, resources) in [(499, 1), (2, 600)] {
        let (mut script, user, _) = cluster(FeatureLevel::NEWEST);
        let policy = |number| {
            let resource = format!("agent:id:{number:0>1000}");
            script.policy(&format!("p{number}"), "allow", &["agent:read"], &vec![resource.as_str(); resources])
        };
        let policies = (0..count).map(policy).collect();
        let role = script.role("large");
        script.secure(SecurityChange::LinkPolicies(role, policies, None)).unwrap();
        script.secure(SecurityChange::LinkRoles(user, vec![role], None)).unwrap();
        script.pass(5_000);
        let create = Change::ApiKey(ApiKeyChange::Create(script.new_api_key(ALL)));
        assert_eq!(script.apply_by("ops", create), Outcome::Refused(ApiKeyRefusal::TooManyPolicies.into()));
    }
}

#[test]
fn password_reset_by_someone_else_revokes_the_keys() {
    for level in LEVELS {
        let (mut script, user, key) = cluster(level);
        let other = script.api_key("wazuh", ALL);
        script.secure_by("ops", new_password(user)).unwrap();
        assert!(is_valid(&script, &key));
        script.secure_by("wazuh", new_password(user)).unwrap();
        assert_eq!([is_valid(&script, &key), is_valid(&script, &other)], [level < FeatureLevel::V0_4, true]);

        let first = script.control.security().user_with_id(UserId::new(1)).unwrap().clone();
        let password_hash = ShortText::truncated("$imported$");
        let users = vec![ImportedUser { id: first.id, name: first.name, password_hash, access: first.access }];
        let (roles, policies, rules) = (vec![], vec![], vec![]);
        let import = ImportSecurity { users, roles, policies, rules, skip_conflicts: false, reserved_passwords: true };
        script.secure(promotion(user)).unwrap();
        script.pass(5_000);
        script.secure_by("ops", SecurityChange::Import(import)).unwrap();
        assert_eq!(is_valid(&script, &other), level < FeatureLevel::V0_4);
    }
}

#[test]
fn own_password_needs_no_permission_and_can_revoke_keys() {
    for keeps_keys in [true, false] {
        let (mut script, other, other_key) = cluster(FeatureLevel::NEWEST);
        let reader = script.user_with("reader", &[("allow", &["agent:read"], &["agent:id:*"])]);
        script.pass(5_000);
        let (key, login) = (script.api_key("reader", ALL), script.author("reader"));
        let hash = ShortText::truncated("$argon2id$new");
        let own = |user| Change::Security(SecurityChange::SetOwnPassword(user, hash.clone(), keeps_keys));
        let denied = Outcome::Refused(crate::base::Refusal::Denied(Action::SecurityUpdate));
        assert_eq!(script.apply(own(other).with_author(login.clone())), denied);
        assert_eq!(script.apply(own(reader).with_author(key.clone())), denied);
        script.apply(own(reader).with_author(login.clone()));
        assert_eq!(script.control.security().user_with_id(reader).unwrap().password_hash, hash);
        assert_eq!([&login, &key, &other_key].map(|author| is_valid(&script, author)), [false, keeps_keys, true]);
    }
}

#[test]
fn revocation_of_all_tokens_includes_the_keys() {
    let replace =
        |cause| Change::ReplaceSigningKey(ReplaceSigningKey { signing_key: SigningKey { pkcs8: vec![2] }, cause });
    for level in LEVELS {
        for (change, revokes) in [
            (Change::Security(SecurityChange::RevokeAll), true),
            (replace(ReplacementCause::Revocation), true),
            (replace(ReplacementCause::Request), false),
        ] {
            let (mut script, _, key) = cluster(level);
            assert_eq!(script.apply_by("wazuh", change), Outcome::Done);
            assert_eq!(is_valid(&script, &key), !revokes || level < FeatureLevel::V0_4);
        }
    }
}
