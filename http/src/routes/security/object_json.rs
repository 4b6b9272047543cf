//! Users, roles, policies and rules in the types of the API.

use muster_api::wazuh::Anything;
use muster_api::wazuh::security::{Policy, PolicyText, Role, Rule, User};
use muster_control::{
    ObjectId, PolicyBody, PolicyId, RoleId, RuleId, RuleText, SecurityChange, SecurityObject, ShortText, UserId,
};
use serde::Serialize;

use super::object_kind::ObjectKind;

/// Type that represents the objects of one kind.
pub(in crate::routes) trait ObjectType: Serialize + Send + Sized + 'static {
    const KIND: ObjectKind;

    /// Converts an object with its links. Returns `None` for an object of another kind.
    fn from_object(object: &SecurityObject) -> Option<Self>;

    /// Returns the change that removes these objects. `None` selects all that can be removed.
    fn removal(ids: Option<Vec<u64>>) -> SecurityChange;
}

impl ObjectType for User {
    const KIND: ObjectKind = ObjectKind::User;

    fn from_object(object: &SecurityObject) -> Option<Self> {
        let SecurityObject::User { id, name, allow_run_as, roles } = object else { return None };
        Some(Self {
            id: Some(id.get()),
            username: Some(name.to_string()),
            allow_run_as: Some(*allow_run_as),
            roles: Some(roles.iter().map(|id| id.get()).collect()),
        })
    }

    fn removal(ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::RemoveUsers(ids.map(|ids| ids.into_iter().map(UserId::new).collect()))
    }
}

impl ObjectType for Role {
    const KIND: ObjectKind = ObjectKind::Role;

    fn from_object(object: &SecurityObject) -> Option<Self> {
        let SecurityObject::Role { id, name, policies, users, rules } = object else { return None };
        Some(Self {
            id: Some(id.get()),
            name: Some(name.to_string()),
            policies: Some(policies.iter().map(|id| id.get()).collect()),
            users: Some(users.iter().map(|id| id.get()).collect()),
            rules: Some(rules.iter().map(|id| id.get()).collect()),
        })
    }

    fn removal(ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::RemoveRoles(ids.map(|ids| ids.into_iter().map(RoleId::new).collect()))
    }
}

impl ObjectType for Policy {
    const KIND: ObjectKind = ObjectKind::Policy;

    fn from_object(object: &SecurityObject) -> Option<Self> {
        let SecurityObject::Policy { id, name, body, roles } = object else { return None };
        Some(Self {
            id: Some(id.get()),
            name: Some(name.to_string()),
            policy: Some(policy_text(body)),
            roles: Some(roles.iter().map(|id| id.get()).collect()),
        })
    }

    fn removal(ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::RemovePolicies(ids.map(|ids| ids.into_iter().map(PolicyId::new).collect()))
    }
}

impl ObjectType for Rule {
    const KIND: ObjectKind = ObjectKind::Rule;

    fn from_object(object: &SecurityObject) -> Option<Self> {
        let SecurityObject::Rule { id, name, body, roles, source } = object else { return None };
        Some(Self {
            id: Some(id.get()),
            name: Some(name.to_string()),
            rule: Some(rule_conditions(body)),
            source: source.map(Into::into),
            roles: Some(roles.iter().map(|id| id.get()).collect()),
        })
    }

    fn removal(ids: Option<Vec<u64>>) -> SecurityChange {
        SecurityChange::RemoveRules(ids.map(|ids| ids.into_iter().map(RuleId::new).collect()))
    }
}

/// Returns the id of an object as a number.
pub(crate) const fn number(object: ObjectId) -> u64 {
    match object {
        ObjectId::User(id) => id.get(),
        ObjectId::Role(id) => id.get(),
        ObjectId::Policy(id) => id.get(),
        ObjectId::Rule(id) => id.get(),
    }
}

/// Returns the content of a policy.
pub(super) fn policy_text(PolicyBody { actions, resources, effect }: &PolicyBody) -> PolicyText {
    PolicyText {
        actions: Some(actions.iter().map(ShortText::to_string).collect()),
        resources: Some(resources.iter().map(ShortText::to_string).collect()),
        effect: Some(effect.to_string()),
    }
}

/// Returns the conditions of a rule.
pub(super) fn rule_conditions(text: &RuleText) -> Anything {
    // Nodes store only JSON objects: see `rule_json.rs`.
    Anything(serde_json::from_str(text.as_str()).unwrap_or_default())
}
