//! Looks up many users, roles, policies and rules. [`Security::object`] scans all links for each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use crate::security::{ObjectId, Security, SecurityObject};

/// Returns the existing objects with these ids, after one scan of the links.
pub(super) fn linked_objects(security: &Security, ids: &BTreeSet<ObjectId>) -> BTreeMap<ObjectId, SecurityObject> {
    let mut objects: BTreeMap<_, _> = ids.iter().filter_map(|id| Some((*id, unlinked(security, *id)?))).collect();
    for user in security.users() {
        if ids.contains(&ObjectId::User(user.id)) {
            objects.insert(ObjectId::User(user.id), security.user_object(user));
        }
        for role in &user.access.roles {
            if let Some(SecurityObject::Role { users, .. }) = objects.get_mut(&ObjectId::Role(*role)) {
                users.push(user.id);
            }
        }
    }
    for role in security.roles() {
        if let Some(SecurityObject::Role { users, .. }) = objects.get_mut(&ObjectId::Role(role.id)) {
            users.sort_unstable();
            users.dedup();
        }
        let policies = role.policies.iter().copied().map(ObjectId::Policy);
        for id in policies.chain(role.rules.iter().copied().map(ObjectId::Rule)) {
            if let Some(SecurityObject::Policy { roles, .. } | SecurityObject::Rule { roles, .. }) =
                objects.get_mut(&id)
                && roles.last() != Some(&role.id)
            {
                roles.push(role.id);
            }
        }
    }
    objects
}

/// Returns a role, policy or rule without the objects that link to it.
fn unlinked(security: &Security, id: ObjectId) -> Option<SecurityObject> {
    static EMPTY: LazyLock<Security> = LazyLock::new(|| Security::empty(Default::default()));
    match id {
        ObjectId::User(_) => None,
        ObjectId::Role(id) => security.role(id).map(|role| EMPTY.role_object(role)),
        ObjectId::Policy(id) => security.policy(id).map(|policy| EMPTY.policy_object(policy)),
        ObjectId::Rule(id) => security.rule(id).map(|rule| EMPTY.rule_object(rule)),
    }
}
