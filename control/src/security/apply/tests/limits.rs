//! Large policies and many links.

use super::{name, refusals, rule};
use crate::base::{Action, FeatureLevel, MILLISECOND, PolicyId, QuotaRefusal, Refusal, RoleId, Shared, UserId};
use crate::config::{ApplyConfig, ConfigStep, ConfigSteps};
use crate::control::ApplyContext;
use crate::log::{Change, Outcome};
use crate::security::{ApiKeyChange, ImportSecurity, ImportedRole, Mode, Registrars, Resource, SecurityChange};
use crate::testing::Script;

const TOO_LARGE: Outcome = Outcome::Refused(Refusal::Quota(QuotaRefusal::Policies));

/// Returns a cluster with the user `ops`, who may manage groups and users, and the role of this user.
fn cluster(level: FeatureLevel) -> (Script, UserId, RoleId) {
    let mut script = Script::at_level(level).with_first_user();
    let actions = ["group:create", "security:update", "security:delete", "security:revoke"];
    let user = script.user_with("ops", &[("allow", &actions, &["*:*:*", "user:id:*", "role:id:*"])]);
    let role = script.control.security.head.last_role;
    (script, user, role)
}

/// Links a new policy with 50 actions, whose resources are the prefix and a number.
fn add_policy(script: &mut Script, role: RoleId, prefix: &str, resources: usize) -> PolicyId {
    let resources: Vec<_> = (0..resources).map(|number| format!("{prefix}{number}")).collect();
    let resources: Vec<_> = resources.iter().map(String::as_str).collect();
    let policy = script.policy(&format!("p{}", script.control.index().get()), "allow", &["agent:read"; 50], &resources);
    script.secure(SecurityChange::LinkPolicies(role, vec![policy], None)).expect("a new link");
    policy
}

fn write(script: &mut Script) -> Outcome {
    let group = format!("g{}", script.control.index().get());
    script.apply_by("ops", Change::CreateGroup(group.parse().expect("a group name")))
}

/// Adds a role that raises the number of links to `total`.
fn fill_links(script: &mut Script, total: usize) -> RoleId {
    let role = script.role("filler");
    let security = &mut script.control.security;
    security.roles[&role].policies = vec![PolicyId::new(1); total - security.links()];
    role
}

#[test]
fn size_of_policies_is_limited_from_level_8() {
    for (level, expected) in [(FeatureLevel::V0_3, Outcome::Done), (FeatureLevel::NEWEST, TOO_LARGE)] {
        let (mut script, user, role) = cluster(level);
        let policies = (0..9).map(|n| add_policy(&mut script, role, &format!("group:id:{n}-"), 1_000)).collect();
        let second = script.role("second");
        script.secure(SecurityChange::LinkPolicies(second, policies, None)).expect("new links");
        script.secure(SecurityChange::LinkRoles(user, vec![second], None)).expect("a new link");
        assert_eq!(write(&mut script), Outcome::Done, "a policy of two roles counts once");
        add_policy(&mut script, role, "agent:id:", 1_000);
        assert_eq!(write(&mut script), expected);
    }
}

#[test]
fn large_policies_prevent_no_revocation_or_repair() {
    let (mut script, user, role) = cluster(FeatureLevel::NEWEST);
    add_policy(&mut script, role, "agent:group:a&agent:group:", 256);
    let key = script.api_key("ops", &[(&["*:*"], &[])]).api_key.expect("a key").id;
    let repair =
        SecurityChange::RemovePolicies(Some(vec![add_policy(&mut script, role, "agent:group:b&agent:id:", 1)]));
    assert_eq!(write(&mut script), TOO_LARGE);
    for change in [
        Change::ApiKey(ApiKeyChange::Revoke(key)),
        Change::RevokeTokens("ops".parse().expect("a user name")),
        Change::Security(SecurityChange::RevokeAll),
    ] {
        assert_eq!(script.apply_by("ops", change), Outcome::Done);
    }
    script.secure(SecurityChange::LinkRoles(user, vec![RoleId::ADMINISTRATOR], None)).expect("a new link");
    assert_eq!(refusals(&script.secure_by("ops", repair)), []);
    assert_eq!(write(&mut script), Outcome::Done);
}

#[test]
fn users_leave_links_for_administrators() {
    let (mut script, user, _) = cluster(FeatureLevel::NEWEST);
    let [first, second] = ["a", "b"].map(|name| SecurityChange::LinkRoles(user, vec![script.role(name)], None));
    fill_links(&mut script, 199_999);
    assert_eq!(refusals(&script.secure_by("ops", first)), []);
    assert_eq!(script.secure_by("ops", second.clone()), Err(Refusal::Quota(QuotaRefusal::Links)));
    assert_eq!(refusals(&script.secure(second)), []);
}

#[test]
fn links_above_the_limit_can_only_be_removed() {
    for (level, expected) in
        [(FeatureLevel::V0_3, None), (FeatureLevel::NEWEST, Some(Refusal::Quota(QuotaRefusal::Links)))]
    {
        let (mut script, user, role) = cluster(level);
        let (filler, policies) = (fill_links(&mut script, 260_000), vec![PolicyId::new(1)]);
        for change in [
            SecurityChange::LinkRoles(user, vec![filler], None),
            SecurityChange::LinkPolicies(role, policies.clone(), None),
            SecurityChange::LinkRules(role, vec![rule(&mut script, "a")]),
        ] {
            assert_eq!(script.secure(change).err(), expected);
        }
        let import = ImportSecurity {
            users: vec![],
            roles: vec![ImportedRole { id: RoleId::new(500), name: name("new"), policies, rules: vec![] }],
            policies: vec![],
            rules: vec![],
            skip_conflicts: true,
            reserved_passwords: false,
        };
        assert_eq!(refusals(&script.secure(SecurityChange::Import(import))), expected.as_slice());
        for change in [SecurityChange::UnlinkPolicies(role, None), SecurityChange::RemoveRoles(Some(vec![filler]))] {
            assert_eq!(refusals(&script.secure(change)), []);
        }
    }
}

#[test]
fn comparisons_of_many_large_users_must_be_split() {
    for (level, author, is_split) in [
        (FeatureLevel::V0_3, "ops", false),
        (FeatureLevel::NEWEST, "ops", true),
        (FeatureLevel::NEWEST, "wazuh", false),
    ] {
        let (mut script, _, role) = cluster(level);
        let policy = add_policy(&mut script, role, &format!("group:id:{}", "a".repeat(1_000)), 1_000);
        script.control.security.roles[&role].policies.extend([policy; 200]);
        let users = ["a", "b", "c", "d"].map(|name| script.user(name));
        for user in users {
            script.secure(SecurityChange::LinkRoles(user, vec![role], None)).expect("a new link");
        }
        let result = script.secure_by(author, SecurityChange::RemoveUsers(Some(users.to_vec())));
        assert_eq!(refusals(&result), is_split.then_some(Refusal::Quota(QuotaRefusal::Work)).as_slice());
    }
}

#[test]
fn registrars_are_those_with_the_permission() {
    let (mut script, ..) = cluster(FeatureLevel::NEWEST);
    let (actions, resources) = (&["agent:create"][..], &["*:*:*"][..]);
    script.user_with("may", &[("allow", actions, resources)]);
    let allowing = script.control.security.head.last_role;
    let promoted = script.user_with("promoted", &[("deny", actions, resources)]);
    let roles = [allowing, script.control.security.head.last_role, RoleId::new(2), RoleId::new(999)];
    for user in ["wazuh", "ops", "may", "promoted"] {
        script.api_key(user, &[(&["*:*"], &[])]);
        script.api_key(user, &[(&["*:*"], &["agent:id:*"])]);
    }
    script.secure(SecurityChange::LinkRoles(promoted, vec![allowing], None)).expect("a new link");
    let may = |it: crate::Permissions| it.scope(Action::AgentCreate).allows(Resource::Nothing);
    for mode in [Mode::White, Mode::Black] {
        script.control.security.head.mode = mode;
        let security = script.control.security();
        let mut registrars = Registrars::new(security);
        for key in security.api_keys().map(|key| key.label.id) {
            assert_eq!(registrars.has_key(key), security.permissions_of_key(key).is_ok_and(may));
        }
        for user in security.users().map(|user| &user.name) {
            for run_as in roles.chunks(1).chain(roles.windows(2)).map(Some).chain([None]) {
                assert_eq!(registrars.has_user(user, run_as), security.permissions_with(user, run_as).is_ok_and(may));
            }
        }
    }
}

#[test]
fn lookups_of_groups_are_limited_from_level_8() {
    for (level, is_limited) in [(FeatureLevel::V0_3, false), (FeatureLevel::NEWEST, true)] {
        let (mut script, _, role) = cluster(level);
        let (agent, prefix) = (script.enroll(), "a".repeat(250));
        (0..100).for_each(|number| script.join(agent, &format!("{prefix}{number}"), false));
        add_policy(&mut script, role, &format!("agent:group:{prefix}"), 100);
        let permissions = script.control.security().permissions_with(&"ops".parse().unwrap(), None).unwrap();
        let scope = permissions.scope(Action::AgentRead);
        let context = || ApplyContext::new(script.control.index, script.now, level);
        let check = |count| script.control.check_lookups(&scope, std::iter::repeat_n(agent, count), &context()).err();
        assert_eq!((check(30_000), check(31_000)), (None, is_limited.then_some(Refusal::Quota(QuotaRefusal::Work))));

        let context = context();
        script.control.check_lookups(&scope, std::iter::repeat_n(agent, 30_000), &context).unwrap();
        assert_eq!(
            script.control.reserve_work(&context, || 500 * MILLISECOND).is_err(),
            is_limited,
            "they count for the change"
        );
    }
}

#[test]
fn small_fleet_gets_less_work_for_agents() {
    for (level, fits) in [(FeatureLevel::V0_5, true), (FeatureLevel::NEWEST, false)] {
        let Script { control, now, .. } = Script::at_level(level);
        let reserve = |millis: usize| {
            control.reserve_agent_work(&ApplyContext::new(control.index, now, level), || millis * MILLISECOND).is_ok()
        };
        assert_eq!([360, 361, 600, 601].map(reserve), [true, fits, fits, false]);
    }
}

#[test]
fn steps_of_a_plan_and_policies_share_one_limit() {
    let too_much = Outcome::Refused(Refusal::Quota(QuotaRefusal::Work));
    for (level, expected) in [(FeatureLevel::V0_5, Outcome::Done), (FeatureLevel::NEWEST, too_much)] {
        let mut script = Script::at_level(level).with_first_user();
        script.user_with("ops", &[("allow", &["group:create", "group:delete"], &["*:*:*", "group:id:*"])]);
        let role = script.control.security.head.last_role;
        (1..=9).for_each(|number| _ = add_policy(&mut script, role, &format!("agent:id:{number}"), 1_100));
        let pair = [ConfigStep::CreateGroup, ConfigStep::RemoveGroup].map(|step| step("web".parse().unwrap()));
        let (fingerprint, list) =
            (script.control.config_fingerprint(&[]), pair.into_iter().cycle().take(5_600).collect());
        let steps = Shared::new(ConfigSteps { parts: Vec::new(), fingerprint, list });
        assert_eq!(script.apply_by("ops", Change::ApplyConfig(ApplyConfig { steps, ruleset: Vec::new() })), expected);
    }
}
