//! Request and response types of `POST /v1/import/security`. `muster import` uses them as well.

use std::collections::BTreeSet;
use std::str::FromStr;

use muster_control::{
    ImportSecurity, ImportedPolicy, ImportedRole, ImportedRule, ImportedUser, InvalidText, ObjectId, PolicyBody,
    PolicyId, RoleId, RuleId, UserAccess, UserId,
};
use muster_wazuh::password_hash::is_supported_hash;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::routes::import::agent_types::check_counts;
use crate::routes::security::rule_json::rule_text;

/// Maximum number of users, roles, policies and rules in an import, for each kind. An import is one log entry.
pub const IMPORT_OBJECTS_LIMIT: usize = 2_000;

/// Highest accepted id. All JSON parsers can represent numbers up to this one, and objects that are created later get
/// higher ids.
const LAST_ID: u64 = 1 << 53;

/// Users, roles, policies and rules, as stored by a Wazuh manager. muster imports all of them or none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecurityImport {
    /// Users to create.
    #[serde(default)]
    pub users: Vec<UserImport>,
    /// Roles to create. For reserved roles, only missing rules are added.
    #[serde(default)]
    pub roles: Vec<RoleImport>,
    /// Policies to create.
    #[serde(default)]
    pub policies: Vec<PolicyImport>,
    /// Rules to create.
    #[serde(default)]
    pub rules: Vec<RuleImport>,
    /// Whether to import the other objects if some cannot be imported.
    #[serde(default)]
    pub skip_conflicts: bool,
    /// Whether the initial users of the cluster get their passwords from the import.
    #[serde(default)]
    pub reserved_passwords: bool,
    /// Whether to return the expected result only and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UserImport {
    /// Id of the user.
    pub id: u64,
    /// Name of the user.
    pub username: String,
    /// Password hash in the format of argon2id, or of a Wazuh manager (PBKDF2-SHA256 or scrypt).
    pub password_hash: String,
    /// Ids of the user's roles, in order.
    pub roles: Vec<u64>,
    /// Whether the user may log in with an authorization context.
    pub allow_run_as: bool,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleImport {
    /// Id of the role.
    pub id: u64,
    /// Name of the role.
    pub name: String,
    /// Ids of the role's policies, in order.
    pub policies: Vec<u64>,
    /// Ids of the rules that give the role.
    pub rules: Vec<u64>,
}

/// A policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyImport {
    /// Id of the policy.
    pub id: u64,
    /// Name of the policy.
    pub name: String,
    /// Content of the policy.
    pub policy: PolicyText,
}

/// Content of a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PolicyText {
    /// Actions, such as `agent:read`.
    pub actions: Vec<String>,
    /// Resources, such as `agent:id:001`.
    pub resources: Vec<String>,
    /// `allow` allows the actions. All other values deny them.
    pub effect: String,
}

/// A rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleImport {
    /// Id of the rule.
    pub id: u64,
    /// Name of the rule.
    pub name: String,
    /// Conditions on the authorization context.
    pub rule: Map<String, Value>,
}

/// Result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityImportAnswer {
    /// Whether objects were written. False for a dry run, for a stored part of an import, and if there are conflicts
    /// that are not skipped.
    pub written: bool,
    /// Number of imported objects. For a dry run: objects that would be imported.
    pub added: usize,
    /// Number of objects that existed already. They are unchanged.
    pub unchanged: usize,
    /// Objects that cannot be imported.
    pub conflicts: Vec<ObjectConflict>,
}

/// Reason why an object cannot be imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectConflict {
    /// Kind of the object: `user`, `role`, `policy` or `rule`.
    pub kind: String,
    /// Id of the object.
    pub id: u64,
    /// Description of the reason.
    pub reason: String,
}

impl ObjectConflict {
    pub(crate) fn new(object: ObjectId, reason: String) -> Self {
        let (kind, id) = match object {
            ObjectId::User(id) => ("user", id.get()),
            ObjectId::Role(id) => ("role", id.get()),
            ObjectId::Policy(id) => ("policy", id.get()),
            ObjectId::Rule(id) => ("rule", id.get()),
        };
        Self { kind: kind.to_owned(), id, reason }
    }
}

impl SecurityImport {
    /// Returns the number of objects.
    pub fn len(&self) -> usize {
        self.users.len() + self.roles.len() + self.policies.len() + self.rules.len()
    }

    /// Checks whether the import has no objects.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the rules that are linked to roles.
    pub(crate) fn linked_rules(&self) -> Vec<RuleImport> {
        let linked: BTreeSet<_> = self.roles.iter().flat_map(|role| &role.rules).collect();
        self.rules.iter().filter(|rule| linked.contains(&rule.id)).cloned().collect()
    }

    /// Converts the import to a change.
    ///
    /// # Errors
    /// A description of the invalid value, without password hashes.
    pub(crate) fn to_change(&self) -> Result<ImportSecurity, String> {
        let counts = [
            ("users", self.users.len()),
            ("roles", self.roles.len()),
            ("policies", self.policies.len()),
            ("rules", self.rules.len()),
        ];
        check_counts(&counts, IMPORT_OBJECTS_LIMIT)?;
        Ok(ImportSecurity {
            users: each("user", &self.users, |user| user.id, UserImport::to_change)?,
            roles: each("role", &self.roles, |role| role.id, RoleImport::to_change)?,
            policies: each("policy", &self.policies, |policy| policy.id, PolicyImport::to_change)?,
            rules: each("rule", &self.rules, |rule| rule.id, RuleImport::to_change)?,
            skip_conflicts: self.skip_conflicts,
            reserved_passwords: self.reserved_passwords,
        })
    }
}

fn each<T, C>(
    kind: &str,
    objects: &[T],
    id: impl Fn(&T) -> u64,
    change: impl Fn(&T) -> Result<C, String>,
) -> Result<Vec<C>, String> {
    let taken = |one: &T| {
        let id = id(one);
        if id > LAST_ID {
            return Err(format!("{kind} {id}: ids must not be higher than {LAST_ID}"));
        }
        change(one).map_err(|error| format!("{kind} {id}: {error}"))
    };
    objects.iter().map(taken).collect()
}

impl UserImport {
    fn to_change(&self) -> Result<ImportedUser, String> {
        if !is_supported_hash(&self.password_hash) {
            let ours = "argon2id with at most 64 MiB, 10 passes and 4 lanes";
            let theirs = "pbkdf2:sha256 with at most 2000000 iterations, or scrypt with at most 64 MiB and 4 passes";
            return Err(format!("the password hash must be {ours}, {theirs}"));
        }
        let roles = self.roles.iter().copied().map(RoleId::new).collect();
        Ok(ImportedUser {
            id: UserId::new(self.id),
            name: text(&self.username)?,
            password_hash: text(&self.password_hash)?,
            access: UserAccess { roles, allow_run_as: self.allow_run_as },
        })
    }
}

impl RoleImport {
    fn to_change(&self) -> Result<ImportedRole, String> {
        Ok(ImportedRole {
            id: RoleId::new(self.id),
            name: text(&self.name)?,
            policies: self.policies.iter().copied().map(PolicyId::new).collect(),
            rules: self.rules.iter().copied().map(RuleId::new).collect(),
        })
    }
}

impl PolicyImport {
    fn to_change(&self) -> Result<ImportedPolicy, String> {
        let PolicyText { actions, resources, effect } = &self.policy;
        if actions.len() > PolicyBody::LIMIT || resources.len() > PolicyBody::LIMIT {
            return Err(format!("more than {} actions or resources", PolicyBody::LIMIT));
        }
        let labels = |texts: &[String]| texts.iter().map(|label| text(label)).collect::<Result<_, _>>();
        let body = PolicyBody { actions: labels(actions)?, resources: labels(resources)?, effect: text(effect)? };
        if body.pairs() > PolicyBody::PAIRS_LIMIT {
            return Err(format!("more than {} pairs of an action and a resource", PolicyBody::PAIRS_LIMIT));
        }
        Ok(ImportedPolicy { id: PolicyId::new(self.id), name: text(&self.name)?, body })
    }
}

impl RuleImport {
    fn to_change(&self) -> Result<ImportedRule, String> {
        let body = rule_text(self.rule.clone()).map_err(|error| error.to_string())?;
        Ok(ImportedRule { id: RuleId::new(self.id), name: text(&self.name)?, body })
    }
}

fn text<T: FromStr<Err = InvalidText>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: InvalidText| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(hash: &str) -> SecurityImport {
        let user = UserImport { id: 100, username: "ops".into(), password_hash: hash.into(), ..UserImport::default() };
        SecurityImport { users: vec![user], ..SecurityImport::default() }
    }

    #[test]
    fn a_hash_that_no_login_can_be_compared_with_is_refused_and_not_repeated() {
        let hex = "00".repeat(32);
        assert!(user(&format!("pbkdf2:sha256:1000$salt${hex}")).to_change().is_ok());
        for hash in
            ["", "secret", &format!("scrypt:32768:8:1$salt${hex}"), &format!("pbkdf2:sha256:9999999$salt${hex}")]
        {
            let error = user(hash).to_change().unwrap_err();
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
        assert!(with(LAST_ID).to_change().is_ok());
        assert_eq!(
            with(LAST_ID + 1).to_change().unwrap_err(),
            "role 9007199254740993: ids must not be higher than 9007199254740992"
        );
    }

    #[test]
    fn a_policy_speaks_of_so_many_pairs() {
        let with = |actions: usize| {
            let (actions, resources) = (vec!["a:b".to_owned(); actions], vec!["a:b:c".to_owned(); 1_024]);
            let policy = PolicyText { actions, resources, effect: "allow".into() };
            PolicyImport { id: 100, name: "one".into(), policy }.to_change()
        };
        assert!(with(64).is_ok());
        assert_eq!(with(65).unwrap_err(), "more than 65536 pairs of an action and a resource");
    }

    #[test]
    fn rules_that_demand_the_same_are_the_same_text() {
        let rule = |text: &str| {
            let rule = serde_json::from_str(text).unwrap();
            RuleImport { id: 100, name: "one".into(), rule }.to_change().unwrap().body
        };
        assert_eq!(rule(r#"{"b": 1, "a": [1,  2]}"#), rule(r#"{"a":[1,2],"b":1}"#));
    }
}
