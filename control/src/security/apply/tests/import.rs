//! Tests of the import of users, roles, policies and rules.

use super::*;
use crate::base::{Action, PolicyId, SecurityRefusal, UserId};
use crate::log::{Change, Outcome};
use crate::security::{
    Configure, ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser, Mode, ObjectId, Rehash,
    UserAccess,
};

pub(super) fn import() -> ImportSecurity {
    let access = UserAccess { roles: vec![RoleId::new(105), RoleId::new(2)], allow_run_as: true };
    ImportSecurity {
        users: vec![ImportedUser {
            id: UserId::new(103),
            name: "python".parse().expect("a user name"),
            password_hash: ShortText::truncated("pbkdf2:sha256:1000$salt$00"),
            access,
        }],
        roles: vec![
            ImportedRole {
                id: RoleId::new(105),
                name: name("ossec"),
                policies: vec![PolicyId::new(107), PolicyId::new(4), PolicyId::new(101)],
                rules: vec![RuleId::new(100)],
            },
            ImportedRole {
                id: RoleId::ADMINISTRATOR,
                name: name("administrator"),
                policies: vec![],
                rules: vec![RuleId::new(100)],
            },
        ],
        policies: vec![
            ImportedPolicy { id: PolicyId::new(101), name: name("one"), body: body("agent:id:001") },
            ImportedPolicy { id: PolicyId::new(107), name: name("two"), body: body("agent:id:002") },
        ],
        rules: vec![ImportedRule { id: RuleId::new(100), name: name("rule1"), body: rule_text("{}") }],
        skip_conflicts: false,
        reserved_passwords: false,
    }
}

fn imported(script: &mut Script, import: ImportSecurity) -> PerObject {
    script.secure(SecurityChange::Import(import)).expect("administrators may import")
}

#[test]
fn import_keeps_ids_and_links_and_is_idempotent() {
    let mut script = Script::initialized();
    let first = imported(&mut script, import());
    assert_eq!((first.count, first.refused.len()), (6, 0));
    assert_eq!(policies_of(&script, RoleId::new(105)), [107, 4, 101]);
    let user = script.control.security().user_with_id(UserId::new(103)).expect("imported");
    assert_eq!((user.access.roles.len(), user.access.allow_run_as), (2, true));
    let administrator = script.control.security().role(RoleId::ADMINISTRATOR).expect("reserved");
    assert_eq!(administrator.rules.iter().map(|rule| rule.get()).collect::<Vec<_>>(), [1, 2, 100]);
    let records = |script: &Script| -> Vec<_> {
        let of_security =
            script.control.records().map(|record| record.to_bytes()).filter(|bytes| (10..16).contains(&bytes[1]));
        of_security.collect()
    };
    let before = records(&script);
    let second = imported(&mut script, import());
    assert_eq!((second.count, second.refused.len()), (0, 0));
    assert_eq!(records(&script), before);
    assert_eq!(script.user("next"), UserId::new(104));
}

#[test]
fn conflicting_import_is_refused_unless_conflicts_are_skipped() {
    let mut script = Script::initialized();
    script.policy("other", "allow", &["agent:read"], &["agent:id:009"]);
    script.policy("another", "allow", &["agent:read"], &["agent:id:008"]); // 101, as in the import
    let refused = imported(&mut script, import());
    let of = |object, refusal: SecurityRefusal| (object, Refusal::from(refusal));
    let expected = [
        of(ObjectId::Policy(PolicyId::new(101)), SecurityRefusal::IdTaken),
        of(ObjectId::Role(RoleId::new(105)), SecurityRefusal::DanglingLink),
        of(ObjectId::User(UserId::new(103)), SecurityRefusal::DanglingLink),
    ];
    let objects: Vec<_> = refused.refused.iter().map(|refused| (refused.object, refused.refusal)).collect();
    assert_eq!(objects, expected, "a role is imported only with the policies that it had");
    assert!(refused.done.is_empty() && script.control.security().policy(PolicyId::new(107)).is_none());
    let skipping = ImportSecurity { skip_conflicts: true, ..import() };
    let rest = imported(&mut script, skipping);
    assert_eq!((rest.count, rest.refused.len()), (3, 3));
    assert!(script.control.security().user_with_id(UserId::new(103)).is_none());
}

#[test]
fn role_linked_to_a_conflicting_policy_is_refused() {
    let mut script = Script::initialized();
    let policy = script.policy("ours", "allow", &["agent:delete"], &["agent:id:*"]);
    let role = script.role("ops");
    script.secure(SecurityChange::LinkPolicies(role, vec![policy], None)).expect("both objects exist");
    let theirs = ImportedPolicy { id: policy, name: name("theirs"), body: body("agent:id:001") };
    let role = ImportedRole { id: role, name: name("ops"), policies: vec![policy], rules: vec![] };
    let mut bob = import().users.remove(0);
    bob.access.roles = vec![role.id];
    let import = ImportSecurity {
        users: vec![bob],
        roles: vec![role],
        policies: vec![theirs],
        rules: vec![],
        skip_conflicts: true,
        ..import()
    };
    let result = imported(&mut script, import.clone());
    let expected = [SecurityRefusal::IdTaken, SecurityRefusal::DanglingLink, SecurityRefusal::DanglingLink];
    let refused: Vec<_> = result.refused.iter().map(|refused| refused.refusal).collect();
    assert_eq!((result.count, refused), (0, expected.map(Refusal::from).to_vec()));
    assert!(
        script.control.security().user_with_id(UserId::new(103)).is_none(),
        "an existing id is not assigned to an imported user"
    );
}

#[test]
fn import_does_not_reuse_ids_of_removed_objects() {
    let mut script = Script::initialized();
    for number in 0..4 {
        script.user(&format!("user-{number}"));
    }
    script.secure(SecurityChange::RemoveUsers(Some(vec![UserId::new(103)]))).expect("the user exists");
    let refused = imported(&mut script, import());
    assert_eq!(refused.refused.len(), 1);
    assert_eq!(refused.refused[0].refusal, SecurityRefusal::IdTaken.into());
}

#[test]
fn reserved_users_keep_their_passwords_by_default() {
    let mut script = Script::initialized();
    let wazuh = ImportedUser {
        id: UserId::new(1),
        name: "wazuh".parse().expect("a user name"),
        password_hash: ShortText::truncated("theirs"),
        access: UserAccess::default(),
    };
    let one = ImportSecurity { users: vec![wazuh], roles: vec![], policies: vec![], rules: vec![], ..import() };
    assert_eq!(imported(&mut script, one.clone()).count, 0);
    let hash = |script: &Script| script.control.users().next().expect("wazuh").password_hash.to_string();
    assert_eq!(hash(&script), "$argon2id$");
    let with_reserved = ImportSecurity { reserved_passwords: true, ..one };
    assert_eq!(imported(&mut script, with_reserved.clone()).count, 1);
    assert_eq!(hash(&script), "theirs");
    let (user, from, to) =
        ("wazuh".parse().expect("a user name"), ShortText::truncated("theirs"), ShortText::truncated("better"));
    assert_eq!(script.apply(Change::Security(SecurityChange::Rehash(Rehash { user, from, to }))), Outcome::Done);
    script.pass(1_000);
    let author = script.author("wazuh");
    assert_eq!(imported(&mut script, with_reserved.clone()).count, 0);
    assert_eq!(hash(&script), "better", "a second import keeps later changes");
    assert!(script.control.security().permissions_of(&author).is_ok());
    script
        .secure(SecurityChange::SetPassword(UserId::new(1), ShortText::truncated("own")))
        .expect("the user changes its own password");
    assert_eq!(imported(&mut script, with_reserved).count, 0);
    assert_eq!(hash(&script), "own");
}

#[test]
fn import_needs_its_own_permission_even_in_black_mode() {
    let mut script = Script::initialized();
    script.user("ops");
    let black = Configure { mode: Mode::Black, token_lifetime: None };
    assert_eq!(script.apply_by("wazuh", Change::Security(SecurityChange::Configure(black))), Outcome::Done);
    let create = Change::CreateGroup("web".parse().expect("a group name"));
    assert_eq!(script.apply_by("ops", create), Outcome::Done);
    let denied = Err(Refusal::Denied(Action::SecurityImport));
    assert_eq!(script.secure_by("ops", SecurityChange::Import(import())), denied);
}
