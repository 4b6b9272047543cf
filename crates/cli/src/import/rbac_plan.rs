//! Selects the users, roles, policies and rules to import, so that every user keeps exactly the same permissions.
//!
//! Every manager and every cluster has reserved policies and roles. If both sides have the same content, the cluster's
//! object remains. If not, the users linked to the manager's object get a copy of it with a new id. The cluster's
//! object would grant or remove permissions. The administrator role is an exception: it grants everything on both
//! sides. Where a rule or policy has another effect in muster, the plan names it.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::import::{
    IMPORT_OBJECTS_LIMIT, PolicyImport, PolicyText, RoleImport, RuleImport, SecurityImport, UserImport,
};
use muster_control::{Control, PolicyBody, PolicyId, RoleId, Security, UserName};
use muster_wazuh::password_hash::{
    PUBLISHED_PASSWORD, default_passwords, is_from_setup, is_imported_password, is_supported_hash,
};
use muster_wazuh::role_rule::{WazuhComparison, is_readable_rule};

use super::rbac_db::RbacDb;
use crate::security::differences;

/// Highest id of reserved objects.
const LAST_RESERVED: u64 = 99;

/// Suffix for the names of copies.
const COPY: &str = "-4x";

/// Data to import, and a list of changes and skipped data.
#[derive(Debug)]
pub(super) struct RbacImportPlan {
    pub(super) import: SecurityImport,
    /// Skipped or changed objects with the reasons, one per line.
    pub(super) remarks: Vec<String>,
    /// Objects that cannot be imported because an agent is not imported, one per line.
    pub(super) conflicts: Vec<String>,
}

/// Plan under construction. The maps contain the new id of each policy, role and rule.
struct Making {
    cluster: Security,
    plan: RbacImportPlan,
    policies: BTreeMap<u64, u64>,
    roles: BTreeMap<u64, u64>,
    rules: BTreeMap<u64, u64>,
    /// Ids of the copies of reserved policies and roles.
    copied_policies: BTreeSet<u64>,
    copied_roles: BTreeSet<u64>,
    errors: Vec<String>,
}

impl RbacImportPlan {
    /// Creates the plan.
    ///
    /// # Errors
    /// Returns all invalid objects. They cannot be skipped, because any of them could deny access.
    pub(super) fn new(db: RbacDb, reserved_passwords: bool) -> Result<Self, Vec<String>> {
        let import = SecurityImport { reserved_passwords, ..SecurityImport::default() };
        let mut making = Making {
            cluster: Control::at_first_level().security().clone(),
            plan: Self { import, remarks: Vec::new(), conflicts: Vec::new() },
            policies: BTreeMap::new(),
            roles: BTreeMap::new(),
            rules: BTreeMap::new(),
            copied_policies: BTreeSet::new(),
            copied_roles: BTreeSet::new(),
            errors: Vec::new(),
        };
        making.take_policies(&db);
        making.take_rules(&db);
        making.take_roles(&db);
        making.take_users(&db);
        making.drop_unused_copies();
        let Making { plan, mut errors, .. } = making;
        let import = &plan.import;
        for (what, count) in [
            ("users", import.users.len()),
            ("roles", import.roles.len()),
            ("policies", import.policies.len()),
            ("rules", import.rules.len()),
        ] {
            if count > IMPORT_OBJECTS_LIMIT {
                errors.push(format!("{count} {what}: at most {IMPORT_OBJECTS_LIMIT} can be imported"));
            }
        }
        if errors.is_empty() { Ok(plan) } else { Err(errors) }
    }
}

impl Making {
    fn take_policies(&mut self, db: &RbacDb) {
        let mut next = free_id(db.policies.keys());
        for (id, (name, json)) in &db.policies {
            let policy = match serde_json::from_str::<PolicyText>(json) {
                Ok(policy) => policy,
                Err(error) => {
                    self.errors.push(format!("policy {id} ({name}): {error}"));
                    continue;
                }
            };
            // The cluster accepts no two policies with the same content.
            let ours = self.cluster.policies().find(|ours| says_the_same(&ours.body, &policy));
            let copied = self.plan.import.policies.iter().find(|copied| copied.policy == policy);
            if let Some(same) = ours.map(|ours| ours.id.get()).or(copied.map(|copied| copied.id)) {
                if *id > LAST_RESERVED {
                    self.plan
                        .remarks
                        .push(format!("policy {id} ({name}) has the same content as policy {same} of the cluster, which is used instead"));
                }
                self.policies.insert(*id, same);
                continue;
            }
            if *id > LAST_RESERVED {
                self.policies.insert(*id, *id);
                self.plan.import.policies.push(PolicyImport { id: *id, name: name.clone(), policy });
                continue;
            }
            self.policies.insert(*id, next);
            self.copied_policies.insert(next);
            self.plan.import.policies.push(PolicyImport { id: next, name: format!("{name}{COPY}"), policy });
            next += 1;
        }
    }

    fn take_rules(&mut self, db: &RbacDb) {
        for (id, (name, json)) in &db.rules {
            let rule = match serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(json) {
                Ok(rule) => rule,
                Err(error) => {
                    self.errors.push(format!("rule {id} ({name}): {error}"));
                    continue;
                }
            };
            let is_linked = db.role_rules.iter().any(|(_, linked)| linked == id);
            if is_linked && !is_readable_rule(&rule) {
                // No login would match this rule in the cluster. The role that it gives may deny access.
                let why = "gives a role but is not supported here: unlink or rewrite it";
                let replacement = WazuhComparison::of(&rule).replacement.map(|rule| format!(", for example as {rule}"));
                self.errors.push(format!("rule {id} ({name}) {why}{}", replacement.unwrap_or_default()));
                continue;
            }
            if is_linked {
                self.plan.remarks.extend(differences::of_mapping(name, &rule));
            }
            let mut sorted = serde_json::Value::Object(rule.clone());
            sorted.sort_all_objects(); // as the cluster stores rules
            let text = sorted.to_string();
            if let Some(ours) = self.cluster.rules().find(|ours| ours.body.as_str() == text) {
                self.rules.insert(*id, ours.id.get());
            } else if *id > LAST_RESERVED {
                self.rules.insert(*id, *id);
                self.plan.import.rules.push(RuleImport { id: *id, name: name.clone(), rule });
            } else {
                self.plan
                    .remarks
                    .push(format!("rule {id} ({name}) is reserved and unknown to the cluster, so it has no effect"));
            }
        }
        if db.role_rules.iter().any(|(_, rule)| *rule > LAST_RESERVED) {
            self.plan.remarks.push(WazuhComparison::ALL_RULES.to_owned());
        }
    }

    fn take_roles(&mut self, db: &RbacDb) {
        let mut next = free_id(db.roles.keys());
        for (id, name) in &db.roles {
            self.plan.remarks.extend(differences::of_role(name, &policies_of(db, *id)));
            let policies = linked(&db.role_policies, *id, &self.policies);
            let rules = linked(&db.role_rules, *id, &self.rules);
            let ours = self.cluster.roles().find(|ours| ours.name.as_str() == name);
            let reserved = ours.filter(|_| *id <= LAST_RESERVED).filter(|ours| {
                let own: BTreeSet<_> = ours.policies.iter().copied().map(PolicyId::get).collect();
                ours.id == RoleId::ADMINISTRATOR || own == policies.iter().copied().collect()
            });
            if let Some(ours) = reserved {
                let target = ours.id.get();
                let known: Vec<u64> = ours.rules.iter().map(|rule| rule.get()).collect();
                let rules: Vec<u64> = rules.into_iter().filter(|rule| !known.contains(rule)).collect();
                if !rules.is_empty() {
                    let role = RoleImport { id: target, name: name.clone(), policies: Vec::new(), rules };
                    self.plan.import.roles.push(role);
                }
                self.roles.insert(*id, target);
                continue;
            }
            let (target, name) = if *id > LAST_RESERVED {
                (*id, name.clone())
            } else {
                self.copied_roles.insert(next);
                (next, format!("{name}{COPY}"))
            };
            next += u64::from(target == next);
            self.roles.insert(*id, target);
            self.plan.import.roles.push(RoleImport { id: target, name, policies, rules });
        }
    }

    fn take_users(&mut self, db: &RbacDb) {
        for (id, user) in &db.users {
            let is_first = ["wazuh", "wazuh-wui"].contains(&&*user.name) && *id <= LAST_RESERVED;
            if is_first {
                if !self.plan.import.reserved_passwords {
                    self.plan.remarks.push(format!("user {} keeps its password in the cluster", user.name));
                    continue;
                }
                // Nobody knows the password with which `muster manager setup` has replaced a default one.
                let hash = &user.password_hash;
                if is_from_setup(hash)
                    || default_passwords(&user.name).iter().any(|it| is_imported_password(hash, it) != Some(false))
                {
                    let why = "it is a default password, or its hash has an unsupported format";
                    self.plan.remarks.push(format!("the password of user {} is not imported: {why}", user.name));
                    continue;
                }
            }
            if !is_supported_hash(&user.password_hash) {
                // A missing user has no permissions, so the others can be imported.
                let why = "its password hash has an unsupported format or is too expensive; create the user yourself";
                self.plan.remarks.push(format!("user {id} ({}) is not imported: {why}", user.name));
                continue;
            }
            if let Some(why) = user.name.parse::<UserName>().ok().and_then(|name| name.check_for_import().err()) {
                self.plan.remarks.push(format!("user {id} ({}) is not imported: {why}", user.name));
                continue;
            }
            let roles = linked(&db.user_roles, *id, &self.roles);
            // The containers create the user in API_USERNAME as an administrator.
            let is_created = !is_first && roles.contains(&muster_control::RoleId::ADMINISTRATOR.get());
            if is_created && is_imported_password(&user.password_hash, PUBLISHED_PASSWORD) == Some(true) {
                let why = "it has the default password of Wazuh's containers; create the user yourself";
                self.plan.remarks.push(format!("user {id} ({}) is not imported: {why}", user.name));
                continue;
            }
            self.plan.import.users.push(UserImport {
                id: *id,
                username: user.name.clone(),
                password_hash: user.password_hash.clone(),
                roles,
                allow_run_as: user.allow_run_as,
            });
        }
    }

    /// Removes copies of reserved objects that no user has. Roles come first, because policies belong to roles.
    fn drop_unused_copies(&mut self) {
        let (import, copied) = (&mut self.plan.import, &self.copied_roles);
        let is_first =
            |user: &UserImport| user.id <= LAST_RESERVED && ["wazuh", "wazuh-wui"].contains(&&*user.username);
        let users = import.users.iter().filter(|user| !is_first(user));
        let used: BTreeSet<u64> = users.flat_map(|user| user.roles.iter().copied()).collect();
        import.roles.retain(|role| !copied.contains(&role.id) || used.contains(&role.id) || !role.rules.is_empty());
        let used: BTreeSet<u64> = import.roles.iter().flat_map(|role| role.policies.iter().copied()).collect();
        import.policies.retain(|policy| !self.copied_policies.contains(&policy.id) || used.contains(&policy.id));
        for role in import.roles.iter().filter(|role| copied.contains(&role.id)) {
            let why = "its permissions differ between the manager and the cluster";
            self.plan.remarks.push(format!("role {} is a copy of a reserved role: {why}", role.name));
        }
    }
}

/// Returns the first unused id above the reserved ones.
fn free_id<'a>(ids: impl DoubleEndedIterator<Item = &'a u64>) -> u64 {
    ids.last().copied().unwrap_or_default().max(LAST_RESERVED) + 1
}

/// Returns the readable policies of a role with their names, in order.
fn policies_of(db: &RbacDb, role: u64) -> Vec<(&str, PolicyText)> {
    let policies = db.role_policies.iter().filter(|(of, _)| *of == role).filter_map(|(_, id)| db.policies.get(id));
    policies.filter_map(|(name, json)| Some((name.as_str(), serde_json::from_str(json).ok()?))).collect()
}

/// Returns the new ids of an object's links, in their order. Links to missing objects have no effect on the manager
/// either, so they are skipped. If several links lead to the same object, the last one remains, because later links
/// have priority.
fn linked(links: &[(u64, u64)], from: u64, targets: &BTreeMap<u64, u64>) -> Vec<u64> {
    let mut found: Vec<u64> = Vec::new();
    for target in links.iter().filter(|(of, _)| *of == from).filter_map(|(_, to)| targets.get(to)) {
        found.retain(|earlier| earlier != target);
        found.push(*target);
    }
    found
}

/// Returns whether both policies have the same effect, actions and resources, in any order.
fn says_the_same(ours: &PolicyBody, theirs: &PolicyText) -> bool {
    let texts = |texts: &[String]| texts.iter().cloned().collect::<BTreeSet<String>>();
    let labels =
        |labels: &[muster_control::ShortText]| labels.iter().map(ToString::to_string).collect::<BTreeSet<String>>();
    labels(&ours.actions) == texts(&theirs.actions)
        && labels(&ours.resources) == texts(&theirs.resources)
        && ours.allows() == (theirs.effect == "allow")
}

#[cfg(test)]
mod tests;
