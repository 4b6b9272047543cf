//! Tests of missing permissions: in every history, a user without permissions changes nothing.

use muster_control::{
    Author, Change, Configure, ImportSecurity, ImportedPolicy, ImportedRole, ImportedUser, MaintenanceStep, Millis,
    Mode, ObjectName, Outcome, PolicyBody, PolicyId, Reconfigure, Refusal, RoleId, RuleId, RuleText, SecurityChange,
    ShortText, UserAccess, UserId,
};
use proptest::prelude::*;

use crate::cases::fixed_cases;
use crate::histories::{Step, change_of, initialize, step};
use crate::support::{Log, bytes};

fn name(pick: u64) -> ObjectName {
    format!("name-{pick}").parse().expect("a name")
}

fn rule(pick: u64) -> RuleText {
    format!(r#"{{"FIND":{{"user":"{pick}"}}}}"#).parse().expect("a rule")
}

fn policy(pick: u64) -> PolicyBody {
    let label = |text: &str| ShortText::truncated(text);
    let effect = label(if pick.is_multiple_of(2) { "allow" } else { "deny" });
    let actions = ["agent:read", "agent:restart", "group:create", "security:update"].map(label).to_vec();
    let resources = vec![label(&format!("agent:id:00{pick}")), label("*:*:*"), label("role:id:*")];
    PolicyBody { actions, resources, effect }
}

fn import(pick: u64, more: u64) -> ImportSecurity {
    let access = UserAccess { roles: vec![RoleId::new(100 + more), RoleId::new(2)], allow_run_as: true };
    let (name_of_user, password_hash) =
        (format!("user-{pick}").parse().expect("a user name"), ShortText::truncated("hash"));
    let policies = vec![PolicyId::new(100 + pick), PolicyId::new(1)];
    ImportSecurity {
        users: vec![ImportedUser { id: UserId::new(100 + pick), name: name_of_user, password_hash, access }],
        roles: vec![ImportedRole {
            id: RoleId::new(100 + more),
            name: name(more),
            policies,
            rules: vec![RuleId::new(1)],
        }],
        policies: vec![ImportedPolicy { id: PolicyId::new(100 + pick), name: name(pick), body: policy(pick) }],
        rules: vec![],
        skip_conflicts: more.is_multiple_of(2),
        reserved_passwords: pick.is_multiple_of(2),
    }
}

/// Returns changes with ids near the last reserved one. Some names and contents are equal.
pub(crate) fn security_change() -> impl Strategy<Value = SecurityChange> {
    let pick = || 0..5_u64;
    (0..24_u8, pick(), pick(), proptest::option::of(0..3_u32)).prop_map(|(kind, one, two, place)| {
        let (user, role) = (UserId::new(99 + one), RoleId::new(99 + one));
        let (policy_id, rule_id) = (PolicyId::new(99 + two), RuleId::new(99 + two));
        let hash = ShortText::truncated("hash");
        let some = |is_some: bool| is_some.then_some(());
        match kind {
            0 => SecurityChange::CreateUser(format!("user-{one}").parse().expect("a user name"), hash),
            1 => SecurityChange::SetPassword(user, hash),
            2 => SecurityChange::SetRunAs(user, two.is_multiple_of(2)),
            3 => SecurityChange::RemoveUsers(some(two > 0).map(|()| vec![user])),
            4 => SecurityChange::CreateRole(name(one)),
            5 => SecurityChange::RenameRole(role, name(two)),
            6 => SecurityChange::RemoveRoles(some(two > 0).map(|()| vec![role])),
            7 => SecurityChange::CreatePolicy(name(one), policy(two)),
            8 => SecurityChange::ChangePolicy(policy_id, some(one > 1).map(|()| name(one)), Some(policy(one))),
            9 => SecurityChange::RemovePolicies(some(one > 0).map(|()| vec![policy_id])),
            10 => SecurityChange::CreateRule(name(one), rule(two), None),
            11 => SecurityChange::ChangeRule(rule_id, some(one > 1).map(|()| name(one)), Some(rule(one)), None),
            12 => SecurityChange::RemoveRules(some(one > 0).map(|()| vec![rule_id])),
            13 => SecurityChange::LinkRoles(user, vec![RoleId::new(99 + two), role], place),
            14 => SecurityChange::UnlinkRoles(user, some(two > 0).map(|()| vec![RoleId::new(99 + two)])),
            15 => SecurityChange::LinkPolicies(role, vec![policy_id, PolicyId::new(3)], place),
            16 => SecurityChange::UnlinkPolicies(role, some(two > 0).map(|()| vec![policy_id])),
            17 => SecurityChange::LinkRules(role, vec![rule_id]),
            18 => SecurityChange::UnlinkRules(role, some(two > 0).map(|()| vec![rule_id])),
            19 => SecurityChange::RevokeAll,
            20 => SecurityChange::Configure(Configure { mode: Mode::White, token_lifetime: None }),
            21 => {
                let token_lifetime = Some(Millis::from_secs(60 * (1 + two)));
                SecurityChange::Reconfigure(Reconfigure { mode: None, token_lifetime })
            }
            22 => SecurityChange::SetStrictPermissions(two.is_multiple_of(2)),
            _ => SecurityChange::Import(import(one, two)),
        }
    })
}

/// Adds a user without a role. No history gives it one.
fn powerless(log: &mut Log) -> impl Fn(&Log) -> Author + use<> {
    let name: muster_control::UserName = "powerless".parse().expect("a user name");
    let access = UserAccess { roles: vec![], allow_run_as: true };
    let user =
        ImportedUser { id: UserId::new(50), name: name.clone(), password_hash: ShortText::truncated("hash"), access };
    let import = ImportSecurity { users: vec![user], roles: vec![], policies: vec![], rules: vec![], ..import(0, 0) };
    let outcome = log.apply(Change::Security(SecurityChange::Import(import)));
    assert!(matches!(&outcome, Outcome::Security(result) if result.count == 1), "{outcome:?}");
    // The token is always from a later time, so that no revocation prevents the changes.
    move |log| Author {
        user: name.clone(),
        token_issued_at: log.now.plus(Millis::from_secs(60)),
        run_as: None,
        key_set_at: log.control.signing_key_set_at(),
        api_key: None,
    }
}

/// Returns the state without its index, its clock, the audit records and the cached outcomes.
fn what_is_there(log: &Log) -> Vec<Vec<u8>> {
    let (cached_outcome, audit_record, audit_part) = (8, 16, 28);
    bytes(&log.control)
        .into_iter()
        .skip(1)
        // A number above 23 follows the byte 24.
        .filter(|record| ![cached_outcome, audit_record].contains(&record[1]) && record[1..3] != [24, audit_part])
        .collect()
}

/// Tries each step and each security change as the user without permissions, and then applies the step.
fn check_history(steps: &[(Step, SecurityChange, bool)]) -> Result<(), TestCaseError> {
    let mut log = Log::new();
    initialize(&mut log);
    let powerless = powerless(&mut log);
    (1..4).for_each(|node| _ = log.renew(node));
    for (step, security, for_somebody) in steps {
        let change = change_of(&mut log, step);
        log.apply(Change::Tick); // due timers run in this entry, not in the next one
        let before = what_is_there(&log);
        let run_as = for_somebody.then(Vec::new);
        for tried in change.iter().cloned().chain([Change::Security(security.clone())]) {
            if tried == Change::RevokeTokens("powerless".parse().expect("a user name")) {
                continue;
            }
            let outcome = log.apply(tried.clone().with_author(Author { run_as: run_as.clone(), ..powerless(&log) }));
            let refused_all = match &outcome {
                Outcome::Refused(refusal) => *refusal != Refusal::InvalidToken,
                Outcome::Agents(result) => result.done.is_empty() && result.refused.is_empty(),
                Outcome::Groups(result) => result.done.is_empty(),
                Outcome::Security(result) => result.done.is_empty() && result.count == 0,
                _ => false,
            };
            prop_assert!(refused_all, "{:?}: {:?}", tried, outcome);
            prop_assert_eq!(what_is_there(&log), before.clone(), "{:?}", tried);
        }
        change.into_iter().for_each(|change| _ = log.apply(change));
    }
    Ok(())
}

/// Random histories have failed with these steps.
#[test]
fn triggered_responses_and_node_restarts_need_permissions() {
    let create_user = SecurityChange::CreateUser("user-0".parse().expect("a name"), ShortText::truncated("hash"));
    let steps = [
        Step::Maintain { nodes: vec![], step: MaintenanceStep::OrderRestarts },
        Step::Enroll { name: 0, force: false },
        Step::Trigger { to: Some(vec![0]), restarts: false },
    ];
    check_history(&steps.map(|step| (step, create_user.clone(), false))).expect("nothing changes");
}

proptest! {
    #![proptest_config(fixed_cases(12))]

    #[test]
    #[ignore = "slow"]
    fn author_without_permissions_changes_nothing(
        steps in proptest::collection::vec((step(), security_change(), any::<bool>()), 1..60),
    ) {
        check_history(&steps)?;
    }
}
