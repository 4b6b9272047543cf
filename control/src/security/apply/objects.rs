//! Objects with their links, as the API returns them, and the revocation of tokens.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::{PolicyId, RoleId, RuleId, Timestamp, UserId};
use crate::control::ApplyContext;
use crate::security::{ObjectId, Policy, Role, Rule, Security, SecurityObject, User};

impl Role {
    /// Returns the role as the API shows it. The caller provides the users that have it.
    pub(super) fn object_with(&self, users: Vec<UserId>) -> SecurityObject {
        SecurityObject::Role {
            id: self.id,
            name: self.name.clone(),
            policies: self.policies.clone(),
            users,
            rules: self.rules.clone(),
        }
    }
}

impl Security {
    /// Returns an object with its links, if it exists.
    pub fn object(&self, id: ObjectId) -> Option<SecurityObject> {
        match id {
            ObjectId::User(id) => self.user_with_id(id).map(|user| self.user_object(user)),
            ObjectId::Role(id) => self.role(id).map(|role| self.role_object(role)),
            ObjectId::Policy(id) => self.policy(id).map(|policy| self.policy_object(policy)),
            ObjectId::Rule(id) => self.rule(id).map(|rule| self.rule_object(rule)),
        }
    }

    /// Returns a user as the API shows it.
    pub fn user_object(&self, user: &User) -> SecurityObject {
        SecurityObject::User {
            id: user.id,
            name: user.name.clone(),
            allow_run_as: user.access.allow_run_as,
            roles: user.access.roles.clone(),
        }
    }

    /// Returns a role as the API shows it.
    pub fn role_object(&self, role: &Role) -> SecurityObject {
        role.object_with(self.users_with(role.id))
    }

    /// Returns a policy as the API shows it.
    pub fn policy_object(&self, policy: &Policy) -> SecurityObject {
        let roles = self.roles_where(|role| role.policies.contains(&policy.id));
        SecurityObject::Policy { id: policy.id, name: policy.name.clone(), body: policy.body.clone(), roles }
    }

    /// Returns a rule as the API shows it.
    pub fn rule_object(&self, rule: &Rule) -> SecurityObject {
        let roles = self.roles_where(|role| role.rules.contains(&rule.id));
        SecurityObject::Rule {
            id: rule.id,
            name: rule.name.clone(),
            body: rule.body.clone(),
            roles,
            source: rule.source,
        }
    }

    /// Returns the users that have a role, by id.
    pub(super) fn users_with(&self, role: RoleId) -> Vec<UserId> {
        let has = |user: &&User| user.access.roles.contains(&role);
        let mut users: Vec<_> = self.users.values().filter(has).map(|user| user.id).collect();
        users.sort_unstable();
        users
    }

    /// Returns the users of each role, by id.
    pub(super) fn users_by_role(&self) -> BTreeMap<RoleId, Vec<UserId>> {
        let mut users: Vec<_> = self.users.values().collect();
        users.sort_unstable_by_key(|user| user.id);
        let mut by_role: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for user in users {
            let roles: BTreeSet<_> = user.access.roles.iter().copied().collect();
            roles.into_iter().for_each(|role| by_role.entry(role).or_default().push(user.id));
        }
        by_role
    }

    pub(super) fn roles_where(&self, is_linked: impl Fn(&Role) -> bool) -> Vec<RoleId> {
        self.roles.values().filter(|role| is_linked(role)).map(|role| role.id).collect()
    }

    /// Revokes the tokens of a user.
    pub(crate) fn end_tokens_of(&mut self, id: UserId, context: &ApplyContext) {
        let until = self.reach(context.now, |user| user.id == id);
        let name = self.user_with_id(id).map(|user| user.name.clone());
        if let Some(user) = name.and_then(|name| self.users.get_mut(&name)) {
            user.revoked_at = Some(until);
            user.revision = context.index;
        }
    }

    /// Revokes the tokens with a role.
    pub(super) fn end_tokens_with(&mut self, id: RoleId, context: &ApplyContext) {
        self.end_tokens_with_any(&BTreeSet::from([id]), context);
    }

    /// Revokes the tokens with any of these roles.
    pub(super) fn end_tokens_with_any(&mut self, ids: &BTreeSet<RoleId>, context: &ApplyContext) {
        let has_one = |user: &User| user.access.roles.iter().any(|role| ids.contains(role));
        let until = self.reach(context.now, |user| user.access.allow_run_as || has_one(user));
        for id in ids {
            if let Some(role) = self.roles.get_mut(id) {
                role.revoked_at = Some(until);
                role.revision = context.index;
            }
        }
    }

    /// Revokes the tokens of all `run_as` logins.
    pub(super) fn end_run_as_tokens(&mut self, now: Timestamp) {
        self.head.run_as_revoked_at = Some(self.reach(now, |user| user.access.allow_run_as));
    }

    /// Revokes all tokens.
    pub(crate) fn end_all_tokens(&mut self, now: Timestamp) {
        self.head.revoked_at = Some(self.reach(now, |_| true));
    }

    /// Returns the revocation time that covers all present tokens of these users. A token contains at most the first
    /// second that was not revoked. If there are two revocations within one second, the second one therefore ends one
    /// second later.
    pub(crate) fn reach(&self, now: Timestamp, is_selected: impl Fn(&User) -> bool) -> Timestamp {
        // A `run_as` login may have any role. The result is the same for all of them, so it is computed once.
        let of_others = self.roles.values().filter_map(|role| role.revoked_at).max().max(self.head.run_as_revoked_at);
        let revoked = |user: &User| {
            let run_as = if user.access.allow_run_as { of_others } else { None };
            self.last_revocation(user, None).max(run_as)
        };
        let selected = self.users.values().filter(|user| is_selected(user));
        selected.filter_map(revoked).max().map_or(now, |revoked| now.max(Timestamp::from_secs(revoked.as_secs() + 1)))
    }

    /// Revokes the tokens with a role that has this policy.
    pub(super) fn end_tokens_under(&mut self, policy: PolicyId, context: &ApplyContext) {
        let roles = self.roles_where(|role| role.policies.contains(&policy)).into_iter().collect();
        self.end_tokens_with_any(&roles, context);
    }

    /// Revokes the tokens with a role that this rule assigns.
    pub(super) fn end_tokens_by(&mut self, rule: RuleId, context: &ApplyContext) {
        let roles = self.roles_where(|role| role.rules.contains(&rule)).into_iter().collect();
        self.end_tokens_with_any(&roles, context);
    }
}
