//! Converts imported users, roles, policies and rules to a change.

use std::collections::BTreeSet;
use std::str::FromStr;

use muster_api::import::{
    IMPORT_OBJECTS_LIMIT, ObjectConflict, PolicyImport, PolicyText, RoleImport, RuleImport, SecurityImport, UserImport,
};
use muster_api::security::ObjectKind;
use muster_control::{
    ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser, InvalidText, ObjectId, PolicyBody,
    PolicyId, RefusedObject, RoleId, RuleId, UserAccess, UserId, UserName,
};
use muster_wazuh::password_hash::is_supported_hash;

use crate::routes::import::agent_change::check_counts;
use crate::routes::security::rule_json::rule_text;

/// Highest accepted id. All JSON parsers can represent numbers up to this one, and objects that are created later get
/// higher ids.
const LAST_ID: u64 = 1 << 53;

/// Describes an object that cannot be imported.
pub(super) fn object_conflict(refused: &RefusedObject) -> ObjectConflict {
    let (kind, id) = kind_and_id(refused.object);
    ObjectConflict { kind, id, reason: refused.refusal.to_string() }
}

/// Returns the kind and the number of an object.
pub(in crate::routes) fn kind_and_id(object: ObjectId) -> (ObjectKind, u64) {
    match object {
        ObjectId::User(id) => (ObjectKind::User, id.get()),
        ObjectId::Role(id) => (ObjectKind::Role, id.get()),
        ObjectId::Policy(id) => (ObjectKind::Policy, id.get()),
        ObjectId::Rule(id) => (ObjectKind::Rule, id.get()),
    }
}

/// Returns the rules that are linked to roles.
pub(super) fn linked_rules(import: &SecurityImport) -> Vec<RuleImport> {
    let linked: BTreeSet<_> = import.roles.iter().flat_map(|role| &role.rules).collect();
    import.rules.iter().filter(|rule| linked.contains(&rule.id)).cloned().collect()
}

/// Converts the import to a change.
///
/// # Errors
/// A description of the invalid value, without password hashes.
pub(super) fn security_change(import: &SecurityImport) -> Result<ImportSecurity, String> {
    let counts = [
        ("users", import.users.len()),
        ("roles", import.roles.len()),
        ("policies", import.policies.len()),
        ("rules", import.rules.len()),
    ];
    check_counts(&counts, IMPORT_OBJECTS_LIMIT)?;
    Ok(ImportSecurity {
        users: each("user", &import.users, |user| user.id, imported_user)?,
        roles: each("role", &import.roles, |role| role.id, imported_role)?,
        policies: each("policy", &import.policies, |policy| policy.id, imported_policy)?,
        rules: each("rule", &import.rules, |rule| rule.id, imported_rule)?,
        skip_conflicts: import.skip_conflicts,
        reserved_passwords: import.reserved_passwords,
    })
}

fn each<T, C>(
    kind: &str,
    objects: &[T],
    id: impl Fn(&T) -> u64,
    change: impl Fn(&T) -> Result<C, String>,
) -> Result<Vec<C>, String> {
    let convert = |one: &T| {
        let id = id(one);
        if id > LAST_ID {
            return Err(format!("{kind} {id}: ids must not be higher than {LAST_ID}"));
        }
        change(one).map_err(|error| format!("{kind} {id}: {error}"))
    };
    objects.iter().map(convert).collect()
}

fn imported_user(user: &UserImport) -> Result<ImportedUser, String> {
    if !is_supported_hash(&user.password_hash) {
        let ours = "argon2id with at most 64 MiB, 10 passes and 4 lanes";
        let theirs = "pbkdf2:sha256 with at most 2000000 iterations, or scrypt with at most 64 MiB and 4 passes";
        return Err(format!("the password hash must be {ours}, {theirs}"));
    }
    let name: UserName = text(&user.username)?;
    name.check_for_import()?;
    let roles = links(&user.roles, RoleId::new);
    Ok(ImportedUser {
        id: UserId::new(user.id),
        name,
        password_hash: text(&user.password_hash)?,
        access: UserAccess { roles, allow_run_as: user.allow_run_as },
    })
}

fn imported_role(role: &RoleImport) -> Result<ImportedRole, String> {
    Ok(ImportedRole {
        id: RoleId::new(role.id),
        name: text(&role.name)?,
        policies: links(&role.policies, PolicyId::new),
        rules: role.rules.iter().copied().map(RuleId::new).collect(),
    })
}

/// Keeps the last position of each link. Earlier ones have no effect, but would multiply the work for permissions.
fn links<T>(ids: &[u64], id: fn(u64) -> T) -> Vec<T> {
    let mut seen = BTreeSet::new();
    let mut links: Vec<_> = ids.iter().rev().copied().filter(|number| seen.insert(*number)).map(id).collect();
    links.reverse();
    links
}

fn imported_policy(policy: &PolicyImport) -> Result<ImportedPolicy, String> {
    let PolicyText { actions, resources, effect } = &policy.policy;
    if actions.len() > PolicyBody::LIMIT || resources.len() > PolicyBody::LIMIT {
        return Err(format!("more than {} actions or resources", PolicyBody::LIMIT));
    }
    let labels = |texts: &[String]| texts.iter().map(|label| text(label)).collect::<Result<_, _>>();
    let body = PolicyBody { actions: labels(actions)?, resources: labels(resources)?, effect: text(effect)? };
    if body.pairs() > PolicyBody::PAIRS_LIMIT {
        return Err(format!("more than {} pairs of an action and a resource", PolicyBody::PAIRS_LIMIT));
    }
    Ok(ImportedPolicy { id: PolicyId::new(policy.id), name: text(&policy.name)?, body })
}

fn imported_rule(rule: &RuleImport) -> Result<ImportedRule, String> {
    let body = rule_text(rule.rule.clone()).map_err(|error| error.to_string())?;
    Ok(ImportedRule { id: RuleId::new(rule.id), name: text(&rule.name)?, body })
}

fn text<T: FromStr<Err = InvalidText>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: InvalidText| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_link_keeps_its_last_position() {
        assert_eq!(links(&[1, 2, 1, 3, 3], RoleId::new), [2, 1, 3].map(RoleId::new));
    }

    fn user(hash: &str) -> SecurityImport {
        let user = UserImport { id: 100, username: "ops".into(), password_hash: hash.into(), ..UserImport::default() };
        SecurityImport { users: vec![user], ..SecurityImport::default() }
    }

    #[test]
    fn an_unsupported_hash_is_refused_and_not_quoted() {
        let hex = "00".repeat(32);
        assert!(security_change(&user(&format!("pbkdf2:sha256:1000$salt${hex}"))).is_ok());
        for hash in
            ["", "secret", &format!("scrypt:32768:8:1$salt${hex}"), &format!("pbkdf2:sha256:9999999$salt${hex}")]
        {
            let error = security_change(&user(hash)).unwrap_err();
            assert!(
                error.starts_with("user 100: the password hash must be argon2id") && !error.contains("salt"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_import_cannot_use_up_all_ids() {
        let with = |id| SecurityImport {
            roles: vec![RoleImport { id, name: "one".into(), ..RoleImport::default() }],
            ..SecurityImport::default()
        };
        assert!(security_change(&with(LAST_ID)).is_ok());
        assert_eq!(
            security_change(&with(LAST_ID + 1)).unwrap_err(),
            "role 9007199254740993: ids must not be higher than 9007199254740992"
        );
    }

    #[test]
    fn a_policy_has_at_most_65536_pairs() {
        let with = |actions: usize| {
            let (actions, resources) = (vec!["a:b".to_owned(); actions], vec!["a:b:c".to_owned(); 1_024]);
            let policy = PolicyText { actions, resources, effect: "allow".into() };
            imported_policy(&PolicyImport { id: 100, name: "one".into(), policy })
        };
        assert!(with(64).is_ok());
        assert_eq!(with(65).unwrap_err(), "more than 65536 pairs of an action and a resource");
    }

    #[test]
    fn equal_rules_are_stored_as_the_same_text() {
        let rule = |text: &str| {
            let rule = serde_json::from_str(text).unwrap();
            imported_rule(&RuleImport { id: 100, name: "one".into(), rule }).unwrap().body
        };
        assert_eq!(rule(r#"{"b": 1, "a": [1,  2]}"#), rule(r#"{"a":[1,2],"b":1}"#));
    }
}
