//! Strict permissions: callers can change only objects that have no more permissions than they do.
//!
//! Without them, the permission to change users is enough to become an administrator: by a new password, an additional
//! role, a policy or a rule. If permissions are not strict, all functions here return without a check.
//!
//! An API key is always checked, with its grants and the roles of its owner, so that it cannot make a credential that is
//! wider than itself.

use crate::base::{FeatureLevel, PolicyId, QuotaRefusal, Refusal, RoleId, RuleId, SecurityRefusal};
use crate::control::ApplyContext;
use crate::security::{LogMark, Mode, ObjectId, PolicyBody, PolicyCoverage, Role, Security, User};

/// Work to follow a link to a role or a policy.
const LINK: usize = 100;

impl Security {
    /// Turns on strict permissions in new clusters. A cluster that an earlier version ran is above the first level
    /// already. Its clients may depend on the present permissions, so an administrator decides.
    ///
    /// Also gives existing API keys their ceilings.
    pub(crate) fn raise_level(&mut self, from: FeatureLevel, to: FeatureLevel, context: &ApplyContext) {
        if from == FeatureLevel::FIRST && to >= FeatureLevel::SECURITY_HARDENING {
            self.head.strict_permissions = Some(true);
        }
        if from < FeatureLevel::V0_4 && to >= FeatureLevel::V0_4 {
            self.add_ceilings();
        }
        if to >= FeatureLevel::V0_8 {
            self.head.enforces_manager_denials = Some(true);
            self.head.log_mark.get_or_insert(LogMark { index: context.index, at: context.now });
        }
    }

    /// Returns whether the caller needs checks. An administrator would pass all of them.
    fn is_strict_for(&self, context: &ApplyContext) -> bool {
        (self.has_strict_permissions() || context.permissions.api_key().is_some())
            && !context.permissions.is_administrator()
    }

    /// Checks that the caller has the permissions that `collect` returns.
    fn require<'a>(&self, context: &ApplyContext, collect: impl FnOnce() -> PolicyCoverage<'a>) -> Result<(), Refusal> {
        if !self.is_strict_for(context) {
            return Ok(());
        }
        count_search(LINK, context)?;
        let permissions = collect();
        let has_all =
            context.permissions.api_key().is_none_or(|key| permissions.is_within(&key.grants, &context.budget))
                && context.permissions.contain(&permissions, context.level, &context.budget);
        // After the comparison, because one that ran out of work says nothing about the permissions.
        count_search(permissions.len() * LINK, context)?;
        contained(has_all)
    }

    /// Checks that the caller has all permissions that a user has, or can get by a `run_as` login. Callers may change
    /// their own user, but an API key never changes its owner.
    pub(super) fn authorize_user(&self, user: &User, context: &ApplyContext) -> Result<(), Refusal> {
        let is_caller = context.run_as.is_none() && context.permissions.user() == Some(&user.name);
        if is_caller {
            return contained(context.permissions.api_key().is_none());
        }
        self.authorize_access(&user.access.roles, user.access.allow_run_as, context)
    }

    /// Checks that the caller has all permissions of a user with these roles. A user with `run_as` provides the context
    /// that the rules compare, so it can get any role that has a rule.
    pub(super) fn authorize_access(
        &self,
        roles: &[RoleId],
        run_as: bool,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        if !self.is_strict_for(context) {
            return Ok(());
        }
        count_search(roles.len() * LINK + if run_as { self.roles.len() * LINK / 10 } else { 0 }, context)?;
        let has_rule = |role: &&Role| role.rules.iter().any(|rule| !rule.is_reserved());
        let by_rules = self.roles.values().take_while(|_| run_as).filter(has_rule).map(|role| role.id);
        let mut sets = std::iter::once(roles.to_vec()).chain(by_rules.map(|role| vec![role]));
        sets.try_for_each(|roles| {
            self.require(context, || PolicyCoverage::new(self.head.mode, self.policies_of(&roles).map(|it| &it.body)))
        })
    }

    /// Checks that the caller has all permissions that the policies of a role allow or deny. The denied ones count too:
    /// a user that loses the role may gain them.
    pub(super) fn authorize_role(&self, id: RoleId, context: &ApplyContext) -> Result<(), Refusal> {
        // Administrators have permissions that no policy of their role mentions.
        self.authorize_access(&[id], false, context)?;
        let policies = self.role(id).map_or(&[][..], |role| &role.policies);
        self.authorize_policies(policies, context)
    }

    /// Checks the roles that a rule assigns, in the same way.
    pub(super) fn authorize_rule(&self, id: RuleId, context: &ApplyContext) -> Result<(), Refusal> {
        self.roles_where(|role| role.rules.contains(&id))
            .into_iter()
            .try_for_each(|role| self.authorize_role(role, context))
    }

    /// Checks a role with these policies, in the same way.
    pub(super) fn authorize_policies(&self, ids: &[PolicyId], context: &ApplyContext) -> Result<(), Refusal> {
        let bodies = || ids.iter().filter_map(|id| self.policy(*id)).map(|policy| &policy.body);
        self.authorize_mentioned(bodies(), context)?;
        match self.head.mode {
            Mode::White => Ok(()),
            // A role without policies has permissions too.
            Mode::Black => self.require(context, || PolicyCoverage::new(Mode::Black, bodies())),
        }
    }

    /// Checks that the caller has all permissions that these policies mention.
    pub(super) fn authorize_mentioned<'a>(
        &self,
        policies: impl Iterator<Item = &'a PolicyBody>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        self.require(context, || PolicyCoverage::mentioned(policies))
    }

    /// Checks that the caller has all permissions of an object.
    pub(super) fn authorize_object(&self, id: ObjectId, context: &ApplyContext) -> Result<(), Refusal> {
        match id {
            ObjectId::User(id) => self.user_with_id(id).map_or(Ok(()), |user| self.authorize_user(user, context)),
            ObjectId::Role(id) => self.authorize_role(id, context),
            ObjectId::Policy(id) => self.authorize_policies(&[id], context),
            ObjectId::Rule(id) => self.authorize_rule(id, context),
        }
    }

    /// Checks a change of the mode: in black mode, all users have the permissions that no policy denies.
    pub(super) fn authorize_mode(&self, mode: Mode, context: &ApplyContext) -> Result<(), Refusal> {
        if mode == self.head.mode {
            return Ok(());
        }
        self.require(context, || PolicyCoverage::new(mode, std::iter::empty()))
    }

    /// Turns strict permissions on or off. Only administrators may turn them off, because that gives permissions to
    /// other users.
    pub(super) fn set_strict_permissions(&mut self, strict: bool, context: &ApplyContext) -> Result<(), Refusal> {
        let is_fine = strict || !self.has_strict_permissions() || context.permissions.is_administrator();
        contained(is_fine)?;
        self.head.strict_permissions = strict.then_some(true);
        Ok(())
    }
}

fn count_search(work: usize, context: &ApplyContext) -> Result<(), Refusal> {
    if context.budget.search(work) { Ok(()) } else { Err(Refusal::Quota(QuotaRefusal::Work)) }
}

fn contained(is_contained: bool) -> Result<(), Refusal> {
    if is_contained { Ok(()) } else { Err(SecurityRefusal::MorePermissions.into()) }
}
