use super::*;
use crate::base::ShortText;
use crate::log::{Change, Outcome};
use crate::security::{ApiKeyChange, ImportSecurity, ImportedUser, SecurityChange, SigningKey};
use crate::testing::{Script, node};

const HOUR: Millis = Millis::from_secs(3_600);

fn cluster(tokens: u8) -> Script {
    let mut script = Script::initialized();
    (1..=3).for_each(|number| script.node(number));
    (0..tokens).for_each(|secret| assert_eq!(script.apply_by("wazuh", create(secret, 1)), Outcome::Done));
    script
}

fn create(secret: u8, lowest: u64) -> Change {
    Change::JoinToken(JoinTokenChange::Create { secret_hash: [secret; 32], lowest_node: node(lowest), valid_for: HOUR })
}

fn redeem(secret: u8, host: u8) -> Change {
    Change::JoinToken(JoinTokenChange::Redeem { secret_hash: [secret; 32], claim: [host; 32] })
}

fn refused(refusal: JoinTokenRefusal) -> Outcome {
    Outcome::Refused(Refusal::JoinToken(refusal))
}

fn ids(script: &Script) -> Vec<u64> {
    script.control.join_tokens().map(|token| token.node.get()).collect()
}

#[test]
fn each_token_reserves_an_unused_id() {
    let mut script = cluster(1);
    for change in [Change::BarNode(node(5)), create(1, 1), create(1, 1), create(2, 9), create(3, u64::MAX)] {
        assert_eq!(script.apply(change), Outcome::Done);
    }
    assert_eq!(script.apply(create(4, 1)), refused(JoinTokenRefusal::TooMany));
    assert_eq!(ids(&script), [4, 6, 9, u64::MAX]);
}

#[test]
fn only_the_first_host_can_repeat_and_only_for_a_day() {
    let mut script = cluster(2);
    assert_eq!(script.apply(redeem(9, 1)), refused(JoinTokenRefusal::Unknown));
    assert_eq!(script.apply(redeem(0, 1)), Outcome::Done);
    assert_eq!(script.apply(redeem(0, 2)), refused(JoinTokenRefusal::Used));
    script.node(4);
    script.pass(HOUR.get());
    assert_eq!(script.apply(redeem(1, 2)), refused(JoinTokenRefusal::Expired));
    assert_eq!(script.apply(redeem(0, 1)), Outcome::Done);
    script.pass(23 * HOUR.get());
    assert_eq!(script.apply(redeem(0, 1)), refused(JoinTokenRefusal::Expired));
}

#[test]
fn token_of_a_removed_or_taken_id_is_refused() {
    let mut script = cluster(2);
    script.apply(redeem(0, 1));
    script.apply(Change::BarNode(node(4)));
    script.node(5);
    (0..2).for_each(|secret| assert_eq!(script.apply(redeem(secret, 1)), refused(JoinTokenRefusal::Revoked)));
}

#[test]
fn only_an_expired_token_makes_room() {
    let mut script = cluster(64);
    assert_eq!(script.apply(create(64, 1)), refused(JoinTokenRefusal::TooMany));
    script.apply(redeem(0, 1));
    script.node(4);
    script.pass(24 * HOUR.get());
    assert_eq!(script.apply(create(64, 1)), Outcome::Done);
    assert_eq!(ids(&script), Vec::from_iter([4].into_iter().chain(6..=68)), "a member keeps its token");
}

#[test]
fn creation_needs_both_permissions_and_is_audited() {
    let mut script = cluster(1);
    let record = script.control.audit_log().pop().unwrap();
    assert_eq!((record.change.as_str(), record.target.as_str()), ("create_join_token", "valid for 1h"));
    assert_eq!(record.facts().unwrap().objects[0].id.as_ref().unwrap().as_str(), "4");
    script.user_with("nodes", &[("allow", &["cluster:update_config"], &["node:id:*"])]);
    script.user_with(
        "backup",
        &[("allow", &["cluster:snapshot"], &["*:*:*"]), ("allow", &["cluster:update_config"], &["node:id:node-1"])],
    );
    for (user, missing) in [("nodes", Action::ClusterSnapshot), ("backup", Action::ClusterUpdateConfig)] {
        assert_eq!(script.apply_by(user, create(1, 1)), Outcome::Refused(Refusal::Denied(missing)));
    }
    assert_eq!(script.apply_by("wazuh", redeem(0, 1)), Outcome::Refused(Refusal::NotForUsers));
}

#[test]
fn tokens_survive_a_snapshot_but_not_a_new_cluster() {
    let mut script = cluster(2);
    script.apply(redeem(0, 1));
    let restored = script.control.restored();
    assert_eq!(restored.join_tokens, script.control.join_tokens);
    assert!(restored.into_new_cluster(SigningKey { pkcs8: vec![1] }).join_tokens.is_empty());
}

const ORPHANED: Outcome = Outcome::Refused(Refusal::JoinToken(JoinTokenRefusal::Orphaned));

/// Returns a cluster in which the user `ops` has created the tokens 0 and 1. A host has redeemed the second.
fn tokens_of_ops(level: FeatureLevel) -> (Script, UserId) {
    let mut script = Script::at_level(level).with_first_user();
    script.node(1);
    let policies: [(&str, &[&str], &[&str]); 2] =
        [("allow", &["cluster:snapshot"], &["*:*:*"]), ("allow", &["cluster:update_config"], &["node:id:*"])];
    let ops = script.user_with("ops", &policies);
    script.pass(5_000);
    (0..2).for_each(|secret| assert_eq!(script.apply_by("ops", create(secret, 1)), Outcome::Done));
    assert_eq!(script.apply(redeem(1, 1)), Outcome::Done);
    (script, ops)
}

#[test]
fn token_ends_with_its_author() {
    let endings: [fn(UserId) -> SecurityChange; 4] = [
        |ops| SecurityChange::RemoveUsers(Some(vec![ops])),
        |ops| SecurityChange::UnlinkRoles(ops, None),
        |ops| SecurityChange::SetPassword(ops, ShortText::truncated("another hash")),
        |_| SecurityChange::RevokeAll,
    ];
    for ending in endings {
        for (level, expected) in [(FeatureLevel::V0_4, Outcome::Done), (FeatureLevel::NEWEST, ORPHANED)] {
            let (mut script, ops) = tokens_of_ops(level);
            script.apply_by("wazuh", Change::Security(ending(ops)));
            script.control = script.control.restored();
            (0..2).for_each(|secret| assert_eq!(script.apply(redeem(secret, 1)), expected, "{:?}", ending(ops)));
        }
    }
}

#[test]
fn token_ends_if_another_user_imports_its_password() {
    for (importer, expected) in [("wazuh", Outcome::Done), ("ops", ORPHANED)] {
        let mut script = cluster(1);
        script.apply_by("wazuh", Change::Security(SecurityChange::SetStrictPermissions(false)));
        script.user_with("ops", &[("allow", &["security:import"], &["*:*:*"])]);
        let own = script.control.user(&"wazuh".parse().unwrap()).unwrap().clone();
        let password_hash = ShortText::truncated("pbkdf2:sha256:1000$salt$00");
        let import = ImportSecurity {
            users: vec![ImportedUser { id: own.id, name: own.name, password_hash, access: own.access }],
            roles: vec![],
            policies: vec![],
            rules: vec![],
            skip_conflicts: false,
            reserved_passwords: true,
        };
        let outcome = script.apply_by(importer, Change::Security(SecurityChange::Import(import)));
        assert!(matches!(&outcome, Outcome::Security(result) if result.count == 1), "{outcome:?}");
        assert_eq!(script.apply(redeem(0, 1)), expected, "{importer}");
    }
}

#[test]
fn token_ends_with_its_api_key() {
    let mut script = cluster(0);
    let key = script.api_key("wazuh", &[(&["cluster:snapshot", "cluster:update_config"], &[])]);
    script.pass(23 * HOUR.get() + 1_800_000);
    assert_eq!(script.apply(create(0, 1).with_author(key.clone())), Outcome::Done);
    let key = script.control.security().api_key(key.api_key.unwrap().id).unwrap().clone();
    assert_eq!(script.control.join_tokens().next().unwrap().expires_at, key.expires_at);
    script.apply_by("wazuh", Change::ApiKey(ApiKeyChange::Revoke(key.label.id)));
    assert_eq!(script.apply(redeem(0, 1)), ORPHANED);
}

#[test]
fn token_survives_routine_changes_of_its_author() {
    let mut script = cluster(1);
    let own = script.control.user(&"wazuh".parse().unwrap()).unwrap().id;
    script.secure(SecurityChange::SetPassword(own, ShortText::truncated("another hash"))).unwrap();
    script.apply(Change::RevokeTokens("wazuh".parse().unwrap()));
    assert_eq!(script.apply(redeem(0, 1)), Outcome::Done);
}

#[test]
fn host_that_has_joined_can_finish_without_the_author() {
    let (mut script, ops) = tokens_of_ops(FeatureLevel::NEWEST);
    script.node(3);
    script.secure(SecurityChange::RemoveUsers(Some(vec![ops]))).unwrap();
    assert_eq!(script.apply(redeem(1, 1)), Outcome::Done);
}

#[test]
fn token_stays_revoked_if_its_author_gets_the_role_back() {
    let (mut script, ops) = tokens_of_ops(FeatureLevel::NEWEST);
    let roles = script.control.user(&"ops".parse().unwrap()).unwrap().access.roles.clone();
    script.secure(SecurityChange::UnlinkRoles(ops, None)).unwrap();
    script.secure(SecurityChange::LinkRoles(ops, roles, None)).unwrap();
    assert_eq!(script.apply(redeem(0, 1)), ORPHANED);
}
