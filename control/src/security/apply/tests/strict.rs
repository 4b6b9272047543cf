//! Tests of strict permissions: the permission to change users, roles, policies and rules gives no further permissions.

use proptest::prelude::*;

use super::{name, policies_of, rule_text};
use crate::base::{
    Action, AgentId, FeatureLevel, GroupName, PolicyId, Refusal, RoleId, RuleId, SecurityRefusal, ShortText, UserId,
};
use crate::log::{Change, Outcome};
use crate::security::{
    Author, Configure, ImportSecurity, ImportedUser, Mode, Permissions, PolicyBody, Resource, SecurityChange,
    UserAccess,
};
use crate::testing::Script;

const EXCEEDS: Refusal = Refusal::Security(SecurityRefusal::MorePermissions);
const USERS_ADMIN: RoleId = RoleId::new(3);

fn strict() -> Script {
    let script = Script::initialized();
    assert!(script.control.security().has_strict_permissions());
    script
}

fn with_roles(script: &mut Script, user: &str, roles: &[RoleId]) -> UserId {
    let id = script.user(user);
    script.secure(SecurityChange::LinkRoles(id, roles.to_vec(), None)).expect("administrators link any role");
    id
}

fn set_password(user: UserId) -> SecurityChange {
    SecurityChange::SetPassword(user, ShortText::truncated("$another$"))
}

#[test]
fn upgraded_cluster_is_not_strict_by_default() {
    let mut script = Script::at_level(FeatureLevel::FIRST).with_first_user();
    for level in [FeatureLevel::RAISES, FeatureLevel::SECURITY_HARDENING] {
        script.upgrade(level);
        assert!(!script.control.security().has_strict_permissions());
    }
    let admin = with_roles(&mut script, "admin", &[RoleId::ADMINISTRATOR]);
    with_roles(&mut script, "helpdesk", &[USERS_ADMIN]);
    script.secure_by("helpdesk", set_password(admin)).expect("permissions are not strict");
    let set = |strict| Change::Security(SecurityChange::SetStrictPermissions(strict));
    let denied = Outcome::Refused(Refusal::Denied(Action::SecurityUpdateConfig));
    assert_eq!(script.apply_by("helpdesk", set(true)), denied);
    assert_eq!(script.apply_by("admin", set(true)), Outcome::Done);
    assert_eq!(script.secure_by("helpdesk", set_password(admin)), Err(EXCEEDS));
    assert_eq!(script.apply_by("admin", set(false)), Outcome::Done);
    script.secure_by("helpdesk", set_password(admin)).expect("permissions are not strict");
}

#[test]
fn only_an_administrator_turns_strict_permissions_off() {
    let mut script = strict();
    script.user_with("config", &[("allow", &["security:update_config"], &["*:*:*"])]);
    let set = |strict| Change::Security(SecurityChange::SetStrictPermissions(strict));
    assert_eq!(script.apply_by("config", set(true)), Outcome::Done);
    assert_eq!(script.apply_by("config", set(false)), Outcome::Refused(EXCEEDS));
    let black = SecurityChange::Configure(Configure { mode: Mode::Black, token_lifetime: None });
    assert_eq!(script.apply_by("config", Change::Security(black.clone())), Outcome::Refused(EXCEEDS));
    assert_eq!(script.apply_by("wazuh", Change::Security(black)), Outcome::Done);
    assert_eq!(script.apply_by("wazuh", set(false)), Outcome::Done);
}

#[test]
fn a_users_admin_changes_users_that_have_no_more_permissions() {
    let mut script = strict();
    let helpdesk = with_roles(&mut script, "helpdesk", &[USERS_ADMIN]);
    let admin = with_roles(&mut script, "admin", &[RoleId::ADMINISTRATOR]);
    let reader = with_roles(&mut script, "reader", &[RoleId::new(2)]);
    let colleague = with_roles(&mut script, "colleague", &[USERS_ADMIN]);
    let plain = script.user("plain");
    for user in [admin, reader] {
        assert_eq!(script.secure_by("helpdesk", set_password(user)), Err(EXCEEDS));
        assert_eq!(script.secure_by("helpdesk", SecurityChange::RemoveUsers(Some(vec![user]))), Err(EXCEEDS));
    }
    for user in [helpdesk, colleague, plain] {
        script.secure_by("helpdesk", set_password(user)).expect("the user has no more permissions than the caller");
    }
    let listed = SecurityChange::RemoveUsers(Some(vec![admin, plain]));
    let removed = script.secure_by("helpdesk", listed).expect("one of them can be removed");
    assert_eq!((removed.count, removed.refused[0].refusal), (1, EXCEEDS));
    let removed = script.secure_by("helpdesk", SecurityChange::RemoveUsers(None)).expect("one of them can be removed");
    assert_eq!(removed.count, 1, "the other user of the help desk");
    assert!(removed.refused.iter().all(|refused| refused.refusal != EXCEEDS), "the other users are skipped");
    for user in [admin, reader, helpdesk] {
        script.secure(set_password(user)).expect("administrators change every user");
    }
}

#[test]
fn run_as_user_has_the_permissions_that_rules_grant() {
    let mut script = strict();
    with_roles(&mut script, "helpdesk", &[USERS_ADMIN]);
    let portal = script.user("portal");
    script.secure_by("helpdesk", set_password(portal)).expect("the user has no permissions");
    script.secure(SecurityChange::SetRunAs(portal, true)).expect("administrators may change it");
    script.secure_by("helpdesk", set_password(portal)).expect("reserved rules do not apply to this user");
    let rule = super::rule(&mut script, "ann");
    script.secure(SecurityChange::LinkRules(RoleId::ADMINISTRATOR, vec![rule])).expect("administrators may change it");
    assert_eq!(script.secure_by("helpdesk", set_password(portal)), Err(EXCEEDS));
    // A `run_as` token does not count as a token of the user itself.
    script.pass(1_000);
    let author = Author { run_as: Some(vec![USERS_ADMIN]), ..script.author("portal") };
    let refused = Outcome::Refused(EXCEEDS);
    assert_eq!(script.apply(Change::Security(set_password(portal)).with_author(author)), refused);
}

#[test]
fn only_administrators_let_rules_give_the_role_of_administrators() {
    let mut script = strict();
    let (rule, copy) = (super::rule(&mut script, "ann"), script.role("copy"));
    let policies = policies_of(&script, RoleId::ADMINISTRATOR).into_iter().map(PolicyId::new).collect();
    script.secure(SecurityChange::LinkPolicies(copy, policies, None)).expect("administrators may link any policy");
    with_roles(&mut script, "deputy", &[copy]);
    let link = |role| SecurityChange::LinkRules(role, vec![rule]);
    assert_eq!(script.secure_by("deputy", link(RoleId::ADMINISTRATOR)), Err(EXCEEDS));
    script.secure_by("deputy", link(copy)).expect("the caller has this role");
}

#[test]
fn import_grants_no_more_than_the_caller_has() {
    let mut script = strict();
    script.user_with("importer", &[("allow", &["security:import"], &["*:*:*"])]);
    let access = UserAccess { roles: vec![RoleId::ADMINISTRATOR], allow_run_as: false };
    let user = ImportedUser {
        id: UserId::new(500),
        name: "mallory".parse().expect("a user name"),
        password_hash: ShortText::truncated("$known$"),
        access,
    };
    let import = ImportSecurity {
        users: vec![user],
        roles: vec![],
        policies: vec![],
        rules: vec![],
        skip_conflicts: true,
        reserved_passwords: false,
    };
    let result = script.secure_by("importer", SecurityChange::Import(import.clone())).expect("a refusal for each user");
    assert_eq!((result.count, result.refused[0].refusal), (0, EXCEEDS));
    assert!(script.control.security().user_with_id(UserId::new(500)).is_none());
    assert_eq!(script.secure(SecurityChange::Import(import)).expect("administrators may import").count, 1);
}

/// Returns whether the permissions exceed those of `limited`. No user that `limited` controls may have such
/// permissions. `limited` may delete agents, except those of the group `web`.
fn gains(permissions: &Permissions) -> bool {
    let web: GroupName = "web".parse().expect("a group name");
    [Action::AgentExport, Action::AgentCreate, Action::ClusterSnapshot, Action::SecurityRevoke]
        .into_iter()
        .any(|action| permissions.authorize(action, Resource::Nothing).is_ok())
        || permissions.authorize(Action::AgentDelete, Resource::Agent(AgentId::new(1), &[web])).is_ok()
        || permissions.authorize(Action::AgentRestart, Resource::Agent(AgentId::new(1), &[])).is_ok()
}

/// Returns changes of the objects 100 to 104 of each kind, and of some reserved ones.
fn any_change() -> impl Strategy<Value = SecurityChange> {
    let id = || prop_oneof![1..8_u64, 100..105_u64, 100..105_u64];
    let resources = prop_oneof![Just("agent:id:*"), Just("agent:group:web"), Just("*:*:*"), Just("agent:id:001")];
    let actions = prop_oneof![
        Just("agent:delete"),
        Just("agent:export"),
        Just("agent:create"),
        Just("agent:restart"),
        Just("agent:read"),
    ];
    let body = (actions, resources, prop_oneof![Just("allow"), Just("deny")]).prop_map(|(action, resource, effect)| {
        let label = ShortText::truncated;
        PolicyBody { actions: vec![label(action)], resources: vec![label(resource)], effect: label(effect) }
    });
    let place = || proptest::option::of(0..3_u32);
    let create = (0..1_000_u32, body.clone())
        .prop_map(|(number, body)| SecurityChange::CreatePolicy(name(&format!("p{number}")), body));
    prop_oneof![
        id().prop_map(|user| set_password(UserId::new(user))),
        (id(), any::<bool>()).prop_map(|(user, allow)| SecurityChange::SetRunAs(UserId::new(user), allow)),
        id().prop_map(|role| SecurityChange::RemoveRoles(Some(vec![RoleId::new(role)]))),
        create.clone(),
        create,
        (id(), body).prop_map(|(policy, body)| SecurityChange::ChangePolicy(PolicyId::new(policy), None, Some(body))),
        id().prop_map(|policy| SecurityChange::RemovePolicies(Some(vec![PolicyId::new(policy)]))),
        (id(), id(), place()).prop_map(|(user, role, place)| SecurityChange::LinkRoles(
            UserId::new(user),
            vec![RoleId::new(role)],
            place
        )),
        (id(), id())
            .prop_map(|(user, role)| SecurityChange::UnlinkRoles(UserId::new(user), Some(vec![RoleId::new(role)]))),
        (id(), id(), place()).prop_map(|(role, policy, place)| {
            SecurityChange::LinkPolicies(RoleId::new(role), vec![PolicyId::new(policy)], place)
        }),
        (id(), id()).prop_map(|(role, policy)| {
            SecurityChange::UnlinkPolicies(RoleId::new(role), Some(vec![PolicyId::new(policy)]))
        }),
        (id(), id()).prop_map(|(role, rule)| SecurityChange::LinkRules(RoleId::new(role), vec![RuleId::new(rule)])),
        (id(), id())
            .prop_map(|(role, rule)| SecurityChange::UnlinkRules(RoleId::new(role), Some(vec![RuleId::new(rule)]))),
        any::<bool>().prop_map(|black| {
            let mode = if black { Mode::Black } else { Mode::White };
            SecurityChange::Configure(Configure { mode, token_lifetime: None })
        }),
        Just(SecurityChange::SetStrictPermissions(false)),
    ]
}

/// Adds a user that may change all security objects and little else, and objects that it could use.
fn with_limited() -> Script {
    let mut script = strict();
    let everything = ["user:id:*", "role:id:*", "policy:id:*", "rule:id:*"];
    let statics = [
        "security:create",
        "security:create_user",
        "security:update_config",
        "security:edit_run_as",
        "security:import",
    ];
    let limited = script.user_with(
        "limited",
        &[
            ("allow", &["security:read", "security:update", "security:delete"], &everything),
            ("allow", &statics, &["*:*:*"]),
            ("allow", &["agent:read", "agent:delete"], &["agent:id:*"]),
        ],
    );
    let restricted = script.role("restricted");
    let deny = script.policy("not-web", "deny", &["agent:delete"], &["agent:group:web"]);
    script.secure(SecurityChange::LinkPolicies(restricted, vec![deny], None)).expect("administrators may change it");
    script.secure(SecurityChange::LinkRoles(limited, vec![restricted], None)).expect("administrators may change it");
    with_roles(&mut script, "admin", &[RoleId::ADMINISTRATOR]);
    with_roles(&mut script, "operator", &[RoleId::new(5)]);
    script.user("plain");
    script.role("empty");
    for user in ["ann", "bob"] {
        super::rule(&mut script, user);
    }
    script
}

proptest! {
    #![proptest_config(crate::testing::fixed_cases(250))]

    #[test]
    #[ignore = "slow"]
    fn no_history_escalates_the_permissions_of_a_caller(
        changes in proptest::collection::vec(any_change(), 1..25),
    ) {
        let mut script = with_limited();
        let limited = script.control.user(&"limited".parse().expect("a user name")).expect("the user exists").id;
        let mut controlled = vec![limited];
        for change in changes {
            let outcome = script.apply_by("limited", Change::Security(change.clone()));
            if let (SecurityChange::SetPassword(user, _), Outcome::Security(_)) = (&change, &outcome) {
                controlled.push(*user);
            }
            let security = script.control.security();
            prop_assert!(security.has_strict_permissions());
            for user in controlled.iter().filter_map(|id| security.user_with_id(*id)) {
                let by_rules = security.roles().filter(|role| role.rules.iter().any(|rule| !rule.is_reserved()));
                let by_rules = by_rules.filter(|_| user.access.allow_run_as).map(|role| Some(vec![role.id]));
                for run_as in std::iter::once(None).chain(by_rules) {
                    let token_issued_at = crate::base::Timestamp::from_secs(u64::from(u32::MAX));
                    let author = Author { user: user.name.clone(), token_issued_at, run_as: run_as.clone(), key_set_at: None, api_key: None };
                    let permissions = security.permissions_of(&author).expect("a token from a later time");
                    prop_assert!(!gains(&permissions), "{} for {run_as:?} after {change:?}", user.name);
                }
            }
        }
    }
}

#[test]
fn limited_caller_can_grant_its_own_permissions() {
    let mut script = with_limited();
    let (role, plain) = (RoleId::new(102), UserId::new(103));
    assert_eq!(script.control.security().role(role).expect("the role exists").name, name("empty"));
    let label = ShortText::truncated;
    let body = |resource| PolicyBody {
        actions: vec![label("agent:read")],
        resources: vec![label(resource)],
        effect: label("allow"),
    };
    let policy = PolicyId::new(script.control.security().head.last_policy.get() + 1);
    script.secure_by("limited", SecurityChange::CreatePolicy(name("read"), body("agent:id:001"))).expect("harmless");
    script
        .secure_by("limited", SecurityChange::LinkPolicies(role, vec![policy], None))
        .expect("the caller may read agents");
    assert_eq!(policies_of(&script, role), [policy.get()]);
    script
        .secure_by("limited", SecurityChange::LinkRoles(plain, vec![role], None))
        .expect("the caller may read agents");
    let wider = SecurityChange::ChangePolicy(policy, None, Some(body("agent:group:web")));
    script.secure_by("limited", wider).expect("the caller may read all agents");
    let rule = RuleId::new(100);
    script.secure_by("limited", SecurityChange::LinkRules(role, vec![rule])).expect("the caller may read agents");
    let change = SecurityChange::ChangeRule(rule, None, Some(rule_text(r#"{"FIND":{"user":"eve"}}"#)), None);
    script.secure_by("limited", change).expect("the caller may read agents");
}
