//! Finds out which of many callers may register agents.

use crate::base::{Action, Lookup, RoleId, UserName};
use crate::security::key_ceiling::PolicyVersion;
use crate::security::{ApiKeyId, Policy, Resource, Security};

const ACTION: Action = Action::AgentCreate;

/// Has the same results as [`Permissions::authorize`](crate::Permissions::authorize), but reads each role and each
/// policy only once for all callers. Each revocation checks the authors of all enrollment tokens.
pub(crate) struct Registrars<'a> {
    security: &'a Security,
    roles: Lookup<RoleId, Option<bool>>,
    policies: Lookup<PolicyVersion, Option<bool>>,
}

impl<'a> Registrars<'a> {
    pub(crate) fn new(security: &'a Security) -> Self {
        Self { security, roles: Lookup::default(), policies: Lookup::default() }
    }

    /// Checks a user with its own roles, or with those of a `run_as` login.
    pub(crate) fn has_user(&mut self, user: &UserName, run_as: Option<&[RoleId]>) -> bool {
        let security = self.security;
        let Some(roles) = security.user(user).and_then(|user| user.access.roles_of_login(run_as)) else { return false };
        let base = security.mode().allows(ACTION);
        roles.iter().try_fold(base, |earlier, role| self.after_role(earlier, *role)).unwrap_or(false)
    }

    /// Checks an API key, but not its expiry.
    pub(crate) fn has_key(&mut self, id: ApiKeyId) -> bool {
        let Some(key) = self.security.key_with_owner(id) else { return false };
        self.has_user(&key.owner, None)
            && key.grants.scope(ACTION).is_none_or(|scope| scope.allows(Resource::Nothing))
            && key.ceiling.as_ref().is_none_or(|ceiling| {
                let Some(policies) = self.security.key_policies.of(ceiling) else { return false };
                policies.iter().rev().find_map(|policy| self.effect(policy)).unwrap_or(ceiling.mode.allows(ACTION))
            })
    }

    /// Returns whether the action is allowed after a further role, or `None` if the role does not exist.
    fn after_role(&mut self, earlier: bool, role: RoleId) -> Option<bool> {
        if let Some(effect) = self.roles.get(&role) {
            return Some(effect.unwrap_or(earlier));
        }
        let security = self.security;
        let effect = security.role(role)?.policies.iter().rev().find_map(|id| self.effect(security.policy(*id)?));
        self.roles.insert(role, effect);
        Some(effect.unwrap_or(earlier))
    }

    fn effect(&mut self, policy: &Policy) -> Option<bool> {
        *self
            .policies
            .entry((policy.id, policy.revision))
            .or_insert_with(|| policy.body.resourceless_effect(ACTION.as_str()))
    }
}
