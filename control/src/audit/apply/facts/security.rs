//! The audit facts of changes of users, roles, policies and rules.

use super::{ChangeFacts, Transition};
use crate::audit::{AuditSubject, SelectorKind, SubjectKind};
use crate::log::Outcome;
use crate::security::{ObjectId, SecurityChange, SecurityObject};

impl ChangeFacts<'_> {
    /// Notes whether a change lists its objects or means all. Returns the list.
    pub(super) fn select<'l, T>(&mut self, listed: Option<&'l Vec<T>>) -> Option<&'l Vec<T>> {
        self.selector = Some(if listed.is_some() { SelectorKind::List } else { SelectorKind::All });
        listed
    }
}

impl Transition<'_> {
    /// Adds the API keys that have ended as a side effect.
    pub(super) fn add_revoked_keys(self, own: &mut ChangeFacts<'_>) {
        let labels = self.before.security().api_keys().map(|key| &key.label);
        let revoked = labels.filter(|key| self.after.security().api_key(key.id).is_none());
        own.context.add(revoked, |key| AuditSubject::with_id(SubjectKind::ApiKey, key.id, Some(key.name.as_str())));
    }

    /// Adds the objects of a change of users, roles, policies or rules.
    pub(super) fn add_security(self, change: &SecurityChange, own: &mut ChangeFacts<'_>) {
        use ObjectId::{Policy, Role, Rule, User};
        /// Returns the object that has links, then the listed objects, or else all that it had.
        fn links<T: Copy>(owner: ObjectId, listed: Option<&Vec<T>>, id: fn(T) -> ObjectId) -> Vec<ObjectId> {
            [owner].into_iter().chain(listed.into_iter().flatten().copied().map(id)).collect()
        }
        fn each<T: Copy>(ids: &[T], id: fn(T) -> ObjectId) -> Vec<ObjectId> {
            ids.iter().copied().map(id).collect()
        }
        let security = self.before.security();
        let result = if let Outcome::Security(result) = self.outcome { Some(result) } else { None };
        let result = result.filter(|result| result.count > 0 || !result.done.is_empty());
        let done = || result.into_iter().flat_map(|result| &result.done).map(SecurityObject::id).collect();
        let mut created = |kind, name: &str| {
            own.context.add(result.is_none().then_some(name), |name| AuditSubject::named(kind, name));
            done()
        };
        let ids: Vec<ObjectId> = match change {
            SecurityChange::CreateUser(name, _) => created(SubjectKind::User, name.as_str()),
            SecurityChange::CreateRole(name) => created(SubjectKind::Role, name.as_str()),
            SecurityChange::CreatePolicy(name, _) => created(SubjectKind::Policy, name.as_str()),
            SecurityChange::CreateRule(name, _, _) => created(SubjectKind::Rule, name.as_str()),
            SecurityChange::SetPassword(user, _)
            | SecurityChange::SetOwnPassword(user, _, _)
            | SecurityChange::SetRunAs(user, _) => vec![User(*user)],
            SecurityChange::RenameRole(role, _) => vec![Role(*role)],
            SecurityChange::ChangePolicy(policy, _, _) => vec![Policy(*policy)],
            SecurityChange::ChangeRule(rule, _, _, _) => vec![Rule(*rule)],
            SecurityChange::RemoveUsers(ids) => own.select(ids.as_ref()).map_or_else(done, |ids| each(ids, User)),
            SecurityChange::RemoveRoles(ids) => own.select(ids.as_ref()).map_or_else(done, |ids| each(ids, Role)),
            SecurityChange::RemovePolicies(ids) => own.select(ids.as_ref()).map_or_else(done, |ids| each(ids, Policy)),
            SecurityChange::RemoveRules(ids) => own.select(ids.as_ref()).map_or_else(done, |ids| each(ids, Rule)),
            SecurityChange::LinkRoles(user, roles, _) => links(User(*user), own.select(Some(roles)), Role),
            SecurityChange::LinkPolicies(role, policies, _) => links(Role(*role), own.select(Some(policies)), Policy),
            SecurityChange::LinkRules(role, rules) => links(Role(*role), own.select(Some(rules)), Rule),
            SecurityChange::UnlinkRoles(user, roles) => {
                let all = security.user_with_id(*user).map(|user| &user.access.roles);
                links(User(*user), own.select(roles.as_ref()).or(all), Role)
            }
            SecurityChange::UnlinkPolicies(role, policies) => links(
                Role(*role),
                own.select(policies.as_ref()).or(security.role(*role).map(|role| &role.policies)),
                Policy,
            ),
            SecurityChange::UnlinkRules(role, rules) => {
                links(Role(*role), own.select(rules.as_ref()).or(security.role(*role).map(|role| &role.rules)), Rule)
            }
            SecurityChange::Import(import) => {
                own.context.add(&import.users, |user| AuditSubject::named(SubjectKind::User, user.name.as_str()));
                Vec::new()
            }
            SecurityChange::SetStrictPermissions(strict) => {
                own.is_unchanged = security.has_strict_permissions() == *strict;
                done()
            }
            SecurityChange::Rehash(_)
            | SecurityChange::RevokeAll
            | SecurityChange::Configure(_)
            | SecurityChange::Reconfigure(_)
            | SecurityChange::AddSsoUser(_, _) => done(),
        };
        let refused = result.map_or(&[][..], |result| &result.refused);
        let is_skipped = |id: ObjectId| refused.iter().any(|refused| refused.object == id);
        own.context.add(ids, |id| AuditSubject { is_skipped: is_skipped(id), ..self.names.object(id) });
        if matches!(
            change,
            SecurityChange::SetPassword(..)
                | SecurityChange::SetOwnPassword(..)
                | SecurityChange::RevokeAll
                | SecurityChange::Import(_)
        ) {
            self.add_revoked_keys(own);
        }
    }
}
