//! Links between users, roles, policies and rules (`docs/internals/wazuh-api.md`, section 2.21).
//!
//! If a link changed, the result contains the user or role once.

use super::each;
use crate::base::{Action, FeatureLevel, PolicyId, QuotaRefusal, Refusal, RoleId, RuleId, SecurityRefusal, UserId};
use crate::control::ApplyContext;
use crate::security::{ObjectId, PerObject, Resource, Security, SecurityObject};

/// Largest number of [links](Security::links). Revocations scan them, and are never refused. The message of
/// [`QuotaRefusal::Links`] repeats both limits.
const MAX_LINKS: usize = 250_000;

/// The same for authors other than administrators.
const MAX_LINKS_FOR_USERS: usize = 200_000;

impl Security {
    /// Checks that there is room for further links.
    pub(super) fn check_links(&self, added: usize, context: &ApplyContext) -> Result<(), Refusal> {
        let limit = if context.permissions.is_administrator() { MAX_LINKS } else { MAX_LINKS_FOR_USERS };
        let fits = context.level < FeatureLevel::V0_4 || added == 0 || self.links() + added <= limit;
        if fits { Ok(()) } else { Err(Refusal::Quota(QuotaRefusal::Links)) }
    }

    pub(super) fn link_roles(
        &mut self,
        user: UserId,
        roles: &[RoleId],
        place: Option<u32>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        context.permissions.authorize(Action::SecurityUpdate, Resource::User(user))?;
        let mut linked = self.roles_of(user)?;
        self.authorize_object(ObjectId::User(user), context)?;
        let mut place = Place::new(place);
        let scope = context.permissions.scope(Action::SecurityUpdate);
        let result = each(Some(roles), Vec::new, &scope, ObjectId::Role, |id| {
            self.roles.get(&id).ok_or(SecurityRefusal::UnknownRole)?;
            place.insert(&mut linked, id, SecurityRefusal::HasRole)
        })?;
        self.check_links(linked.len() - self.roles_of(user)?.len(), context)?;
        self.set_roles(user, linked, result, context)
    }

    pub(super) fn unlink_roles(
        &mut self,
        user: UserId,
        roles: Option<&[RoleId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        context.permissions.authorize(Action::SecurityDelete, Resource::User(user))?;
        let mut linked = self.roles_of(user)?;
        self.authorize_object(ObjectId::User(user), context)?;
        let (all, scope) = (linked.clone(), context.permissions.scope(Action::SecurityDelete));
        let result = each(
            roles,
            || all,
            &scope,
            ObjectId::Role,
            |id| {
                self.roles.get(&id).ok_or(SecurityRefusal::UnknownRole)?;
                remove(&mut linked, id, SecurityRefusal::LacksRole)
            },
        )?;
        self.set_roles(user, linked, result, context)
    }

    fn roles_of(&self, id: UserId) -> Result<Vec<RoleId>, Refusal> {
        let user = self.user_with_id(id).ok_or(Refusal::UnknownUser)?;
        self.check_is_local(id)?;
        if id.is_reserved() { Err(SecurityRefusal::Reserved.into()) } else { Ok(user.access.roles.clone()) }
    }

    fn set_roles(
        &mut self,
        user: UserId,
        roles: Vec<RoleId>,
        result: PerObject,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        apply_if_changed(result, || {
            // The roles that a user gets by `run_as` logins do not depend on its own roles.
            self.authorize_access(&roles, false, context)?;
            self.change_user(user, context, |user| user.access.roles = roles)
        })
    }

    pub(super) fn link_policies(
        &mut self,
        role: RoleId,
        policies: &[PolicyId],
        place: Option<u32>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        context.permissions.authorize(Action::SecurityUpdate, Resource::Role(role))?;
        let mut linked = self.changeable_role(role)?.policies.clone();
        let mut place = Place::new(place);
        let scope = context.permissions.scope(Action::SecurityUpdate);
        let result = each(Some(policies), Vec::new, &scope, ObjectId::Policy, |id| {
            self.policies.get(&id).ok_or(SecurityRefusal::UnknownPolicy)?;
            place.insert(&mut linked, id, SecurityRefusal::HasPolicy)
        })?;
        self.check_links(linked.len() - self.roles[&role].policies.len(), context)?;
        self.set_policies(role, linked, result, context)
    }

    pub(super) fn unlink_policies(
        &mut self,
        role: RoleId,
        policies: Option<&[PolicyId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        context.permissions.authorize(Action::SecurityDelete, Resource::Role(role))?;
        let mut linked = self.changeable_role(role)?.policies.clone();
        let (all, scope) = (linked.clone(), context.permissions.scope(Action::SecurityDelete));
        let result = each(
            policies,
            || all,
            &scope,
            ObjectId::Policy,
            |id| {
                self.policies.get(&id).ok_or(SecurityRefusal::UnknownPolicy)?;
                remove(&mut linked, id, SecurityRefusal::LacksPolicy)
            },
        )?;
        self.set_policies(role, linked, result, context)
    }

    fn set_policies(
        &mut self,
        id: RoleId,
        policies: Vec<PolicyId>,
        result: PerObject,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        apply_if_changed(result, || {
            let before = self.role(id).map_or(&[][..], |role| &role.policies);
            self.authorize_policies(before, context)?;
            self.authorize_policies(&policies, context)?;
            self.end_tokens_with(id, context);
            let role = self.roles.get_mut(&id).ok_or(SecurityRefusal::UnknownRole)?;
            role.policies = policies;
            Ok(self.role_object(&self.roles[&id]))
        })
    }

    /// Links rules to a role. The rules must not be reserved, but the role may be.
    pub(super) fn link_rules(
        &mut self,
        role: RoleId,
        rules: &[RuleId],
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        context.permissions.authorize(Action::SecurityUpdate, Resource::Role(role))?;
        let mut linked = self.roles.get(&role).ok_or(SecurityRefusal::UnknownRole)?.rules.clone();
        let scope = context.permissions.scope(Action::SecurityUpdate);
        let result = each(Some(rules), Vec::new, &scope, ObjectId::Rule, |id| {
            self.changeable_rule(id)?;
            Place::new(None).insert(&mut linked, id, SecurityRefusal::HasRule)
        })?;
        self.check_links(linked.len() - self.roles[&role].rules.len(), context)?;
        self.set_rules(role, linked, result, context)
    }

    pub(super) fn unlink_rules(
        &mut self,
        role: RoleId,
        rules: Option<&[RuleId]>,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        context.permissions.authorize(Action::SecurityDelete, Resource::Role(role))?;
        let mut linked = self.roles.get(&role).ok_or(SecurityRefusal::UnknownRole)?.rules.clone();
        let (all, scope) = (linked.clone(), context.permissions.scope(Action::SecurityDelete));
        let result = each(
            rules,
            || all,
            &scope,
            ObjectId::Rule,
            |id| {
                self.changeable_rule(id)?;
                remove(&mut linked, id, SecurityRefusal::LacksRule)
            },
        )?;
        self.set_rules(role, linked, result, context)
    }

    /// Sets the rules of a role and revokes all tokens of `run_as` logins. Other tokens stay valid.
    pub(super) fn set_rules(
        &mut self,
        id: RoleId,
        mut rules: Vec<RuleId>,
        result: PerObject,
        context: &ApplyContext,
    ) -> Result<PerObject, Refusal> {
        apply_if_changed(result, || {
            self.authorize_role(id, context)?;
            rules.sort_unstable();
            self.end_run_as_tokens(context.now);
            let role = self.roles.get_mut(&id).ok_or(SecurityRefusal::UnknownRole)?;
            role.rules = rules;
            role.revision = context.index;
            Ok(self.role_object(&self.roles[&id]))
        })
    }
}

/// Applies the change and adds its object to the result, if any link changed.
fn apply_if_changed(
    mut result: PerObject,
    change: impl FnOnce() -> Result<SecurityObject, Refusal>,
) -> Result<PerObject, Refusal> {
    if result.count > 0 {
        result.done.push(change()?);
    }
    Ok(result)
}

/// Position of the next link.
struct Place(Option<usize>);

impl Place {
    fn new(place: Option<u32>) -> Self {
        Self(place.map(|place| usize::try_from(place).unwrap_or(usize::MAX)))
    }

    /// Inserts a link. An existing link stays where it is, which counts as success if the caller specified a position.
    fn insert<T: PartialEq>(
        &mut self,
        linked: &mut Vec<T>,
        id: T,
        taken: SecurityRefusal,
    ) -> Result<Option<SecurityObject>, Refusal> {
        if linked.contains(&id) {
            return if self.0.is_some() { Ok(None) } else { Err(taken.into()) };
        }
        match &mut self.0 {
            None => linked.push(id),
            Some(place) => {
                linked.insert((*place).min(linked.len()), id);
                *place = place.saturating_add(1);
            }
        }
        Ok(None)
    }
}

fn remove<T: PartialEq>(
    linked: &mut Vec<T>,
    id: T,
    lacking: SecurityRefusal,
) -> Result<Option<SecurityObject>, Refusal> {
    let place = linked.iter().position(|linked| *linked == id).ok_or(lacking)?;
    linked.remove(place);
    Ok(None)
}
