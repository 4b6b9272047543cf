//! Changes of users, roles, policies and rules, and the token revocations that follow (`docs/internals/wazuh-api.md`, sections
//! 1.2 and 2.20).

mod api_keys;
pub(crate) mod authorization;
mod import;
mod links;
mod login;
mod objects;
mod policies;
mod roles;
mod rules;
mod sso;
mod strict;
mod users;

use std::collections::BTreeSet;

use crate::base::{Action, Refusal, SecurityRefusal, UserId};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::{
    Configure, ObjectId, PerObject, Reconfigure, RefusedObject, Resource, Scope, SecurityChange, SecurityObject,
};

/// Most users, most roles, most policies and most rules.
const OBJECTS_LIMIT: usize = 10_000;

/// Result of a change of one object.
type Changed = Result<SecurityObject, Refusal>;

impl Control {
    pub(crate) fn change_security(&mut self, change: &SecurityChange, context: &ApplyContext) -> Outcome {
        if let Err(refusal) = self.reserve_work(context, || self.security_cost(change, context)) {
            return Outcome::Refused(refusal);
        }
        let outcome = self.apply_security(change, context);
        self.revoke_orphaned_tokens(context.now);
        outcome
    }

    fn apply_security(&mut self, change: &SecurityChange, context: &ApplyContext) -> Outcome {
        let security = &mut self.security;
        let done = match change {
            SecurityChange::CreateUser(name, hash) => security.create_user(name, hash, context).map(one),
            SecurityChange::SetPassword(user, hash) => security.set_password(*user, hash, context).map(one),
            SecurityChange::SetOwnPassword(user, hash, keeps_keys) => {
                security.set_own_password(*user, hash, *keeps_keys, context).map(one)
            }
            SecurityChange::SetRunAs(user, allow) => security.set_run_as(*user, *allow, context).map(one),
            SecurityChange::RemoveUsers(users) => security.remove_users(users.as_deref(), context),
            SecurityChange::Rehash(rehash) => return security.rehash(rehash, context).into(),
            SecurityChange::AddSsoUser(name, subject) => return security.add_sso_user(name, subject, context).into(),
            SecurityChange::CreateRole(name) => security.create_role(name, context).map(one),
            SecurityChange::RenameRole(role, name) => security.rename_role(*role, name, context).map(one),
            SecurityChange::RemoveRoles(roles) => security.remove_roles(roles.as_deref(), context),
            SecurityChange::CreatePolicy(name, body) => security.create_policy(name, body, context).map(one),
            SecurityChange::ChangePolicy(policy, name, body) => {
                security.change_policy(*policy, name.as_ref(), body.as_ref(), context).map(one)
            }
            SecurityChange::RemovePolicies(policies) => security.remove_policies(policies.as_deref(), context),
            SecurityChange::CreateRule(name, body, source) => {
                security.create_rule(name, body, *source, context).map(one)
            }
            SecurityChange::ChangeRule(rule, name, body, source) => {
                security.change_rule(*rule, name.as_ref(), body.as_ref(), *source, context).map(one)
            }
            SecurityChange::RemoveRules(rules) => security.remove_rules(rules.as_deref(), context),
            SecurityChange::LinkRoles(user, roles, place) => security.link_roles(*user, roles, *place, context),
            SecurityChange::UnlinkRoles(user, roles) => security.unlink_roles(*user, roles.as_deref(), context),
            SecurityChange::LinkPolicies(role, policies, place) => {
                security.link_policies(*role, policies, *place, context)
            }
            SecurityChange::UnlinkPolicies(role, policies) => {
                security.unlink_policies(*role, policies.as_deref(), context)
            }
            SecurityChange::LinkRules(role, rules) => security.link_rules(*role, rules, context),
            SecurityChange::UnlinkRules(role, rules) => security.unlink_rules(*role, rules.as_deref(), context),
            SecurityChange::RevokeAll => return self.revoke_all(context).into(),
            SecurityChange::Configure(configure) => return self.configure_security(configure, context).into(),
            SecurityChange::Reconfigure(reconfigure) => {
                return self.reconfigure_security(reconfigure, context).into();
            }
            SecurityChange::SetStrictPermissions(strict) => {
                let authorized = context.permissions.authorize(Action::SecurityUpdateConfig, Resource::Nothing);
                return authorized.and_then(|()| security.set_strict_permissions(*strict, context)).into();
            }
            SecurityChange::Import(import) => {
                let authorized = context.permissions.authorize(Action::SecurityImport, Resource::Nothing);
                authorized.map(|()| security.import(import, context))
            }
        };
        let own = api_keys::password_user(context).and_then(|name| self.user(name)).map(|user| user.id);
        let is_other = |user: &UserId| own != Some(*user);
        let with_revoked_keys = match (&done, change) {
            (Ok(_), SecurityChange::SetPassword(user, _)) if is_other(user) => vec![*user],
            (Ok(_), SecurityChange::SetOwnPassword(user, _, false)) => vec![*user],
            (Ok(result), SecurityChange::Import(_)) => {
                import::users_with_new_password(result).filter(is_other).collect()
            }
            _ => Vec::new(),
        };
        for user in with_revoked_keys {
            self.revoke_join_tokens(Some(user), context);
        }
        done.map_or_else(Outcome::Refused, Outcome::Security)
    }

    fn revoke_all(&mut self, context: &ApplyContext) -> Result<(), Refusal> {
        context.permissions.authorize(Action::SecurityRevoke, Resource::Nothing)?;
        self.security.end_all_tokens(context.now);
        self.revoke_all_api_keys(context);
        Ok(())
    }

    /// Changes the mode and the token lifetime. Tokens contain both, so all earlier tokens are revoked.
    fn configure_security(&mut self, configure: &Configure, context: &ApplyContext) -> Result<(), Refusal> {
        context.permissions.authorize(Action::SecurityUpdateConfig, Resource::Nothing)?;
        self.security.authorize_mode(configure.mode, context)?;
        let head = &mut self.security.head;
        (head.mode, head.token_lifetime) = (configure.mode, configure.token_lifetime);
        self.security.end_all_tokens(context.now);
        Ok(())
    }

    fn reconfigure_security(&mut self, reconfigure: &Reconfigure, context: &ApplyContext) -> Result<(), Refusal> {
        let head = &self.security.head;
        let mode = reconfigure.mode.unwrap_or(head.mode);
        let token_lifetime = reconfigure.token_lifetime.or(head.token_lifetime);
        self.configure_security(&Configure { mode, token_lifetime }, context)
    }
}

fn one(object: SecurityObject) -> PerObject {
    PerObject { done: vec![object], count: 1, refused: Vec::new() }
}

impl From<Result<(), Refusal>> for Outcome {
    fn from(done: Result<(), Refusal>) -> Self {
        done.map_or_else(Self::Refused, |()| Self::Done)
    }
}

impl From<SecurityRefusal> for Refusal {
    fn from(refusal: SecurityRefusal) -> Self {
        Self::Security(refusal)
    }
}

/// Applies a change to each object. If a change fails, only that object is refused.
///
/// If the caller listed the objects, those without a permission are refused, and if that is all of them, the whole
/// request is refused. If the caller selected all objects, those without a permission are skipped. The same applies to
/// objects that have more permissions than the caller.
fn each<T: Copy + Ord>(
    selected: Option<&[T]>,
    all: impl FnOnce() -> Vec<T>,
    scope: &Scope,
    name: impl Fn(T) -> ObjectId,
    mut change: impl FnMut(T) -> Result<Option<SecurityObject>, Refusal>,
) -> Result<PerObject, Refusal> {
    let (mut known, mut allowed) = (BTreeSet::new(), Vec::new());
    let mut result = PerObject::default();
    for object in selected.map_or_else(all, <[T]>::to_vec) {
        match scope.authorize(name(object).into()) {
            Ok(()) => allowed.extend(known.insert(object).then_some(object)),
            Err(refusal) if selected.is_some() => {
                result.refused.push(RefusedObject { object: name(object), refusal });
            }
            Err(_) => {}
        }
    }
    if let (true, Some(refused)) = (allowed.is_empty(), result.refused.first()) {
        return Err(refused.refusal);
    }
    for object in allowed {
        match change(object) {
            Ok(done) => {
                result.done.extend(done);
                result.count += 1;
            }
            Err(refusal) if is_denied(refusal) && selected.is_none() => {}
            Err(refusal) => result.refused.push(RefusedObject { object: name(object), refusal }),
        }
    }
    match result.refused.first() {
        Some(first) if result.count == 0 && result.refused.iter().all(|refused| is_denied(refused.refusal)) => {
            Err(first.refusal)
        }
        _ => Ok(result),
    }
}

/// Returns whether the refusal means that the author has no permission.
pub(crate) fn is_denied(refusal: Refusal) -> bool {
    matches!(refusal, Refusal::Denied(_) | Refusal::Security(SecurityRefusal::MorePermissions))
}

#[cfg(test)]
mod tests;
