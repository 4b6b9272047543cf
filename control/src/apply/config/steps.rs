//! Turns the steps of a plan into the changes of their subjects.

use std::collections::BTreeMap;

use crate::audit::{AuditReport, RequestOrigin};
use crate::base::{ObjectName, PolicyId, Refusal, SecurityRefusal};
use crate::config::ConfigStep;
use crate::control::{ApplyContext, Control};
use crate::group::RemoveGroups;
use crate::log::{Change, Outcome};
use crate::maintenance_window::WindowChange;
use crate::retention::RetentionChange;
use crate::security::apply::authorization::authorize_change;
use crate::security::{Role, SecurityChange};

impl Control {
    /// Applies one step. After a refusal, the state may contain a part of it.
    pub(super) fn take_config_step(&mut self, step: &ConfigStep, context: &mut ApplyContext) -> Result<(), Refusal> {
        self.reserve_work(context, || self.step_cost(step))?;
        let change = match step.clone() {
            ConfigStep::CreateGroup(group) => Change::CreateGroup(group),
            ConfigStep::RemoveGroup(group) => Change::RemoveGroups(RemoveGroups { groups: Some(vec![group]) }),
            ConfigStep::ChangeFiles(change) => Change::ChangeGroupFiles(change),
            ConfigStep::RequireStaging(require) => Change::RequireStaging(require),
            ConfigStep::SetRule(set) => Change::SetGroupRule(set),
            ConfigStep::SetWindows(windows) => Change::MaintenanceWindows(WindowChange::Set(windows)),
            ConfigStep::RemoveWindows(group) => Change::MaintenanceWindows(WindowChange::Remove(group)),
            ConfigStep::SetPolicy(name, body) => Change::Security(match self.policy_named(&name) {
                Ok(policy) => SecurityChange::ChangePolicy(policy, None, Some(body)),
                Err(_) => SecurityChange::CreatePolicy(name, body),
            }),
            ConfigStep::RemovePolicy(name) => {
                Change::Security(SecurityChange::RemovePolicies(Some(vec![self.policy_named(&name)?])))
            }
            ConfigStep::SetRole(name, policies) => return self.set_role_step(&name, &policies, context),
            ConfigStep::RemoveRole(name) => {
                Change::Security(SecurityChange::RemoveRoles(Some(vec![self.role_named(&name)?.id])))
            }
            ConfigStep::SetRetention(policy) => Change::Retention(RetentionChange::Set(policy)),
            ConfigStep::RemoveRetention(group) => Change::Retention(RetentionChange::Remove(group)),
        };
        self.apply_whole(&change, context)
    }

    /// Replaces the policies of a role from the first difference on. So new ones at the end need no permission to
    /// remove links.
    fn set_role_step(
        &mut self,
        name: &ObjectName,
        policies: &[ObjectName],
        context: &mut ApplyContext,
    ) -> Result<(), Refusal> {
        if self.role_named(name).is_err() {
            self.apply_whole(&Change::Security(SecurityChange::CreateRole(name.clone())), context)?;
        }
        let Role { id, policies: present, .. } = self.role_named(name)?.clone();
        let wanted = self.policies_named(policies)?;
        let kept = present.iter().zip(&wanted).take_while(|(one, other)| one == other).count();
        if kept < present.len() {
            let unlink = SecurityChange::UnlinkPolicies(id, Some(present[kept..].to_vec()));
            self.apply_whole(&Change::Security(unlink), context)?;
        }
        if kept < wanted.len() {
            let link = SecurityChange::LinkPolicies(id, wanted[kept..].to_vec(), None);
            self.apply_whole(&Change::Security(link), context)?;
        }
        Ok(())
    }

    /// Authorizes, applies and records a change. It counts as refused if one of its objects is.
    fn apply_whole(&mut self, change: &Change, context: &mut ApplyContext) -> Result<(), Refusal> {
        authorize_change(&context.permissions, change)?;
        let before = self.clone();
        let outcome: Outcome = match change {
            // Later entries move the agents. A step of their pass for each rule would make this one long.
            Change::SetGroupRule(set) => self.store_group_rule(set, context).into(),
            _ => self.apply_change(change, context),
        };
        let refusal = match &outcome {
            Outcome::Refused(refusal) => Some(*refusal),
            Outcome::Groups(result) => result.refused.first().map(|refused| refused.refusal),
            Outcome::Security(result) => result.refused.first().map(|refused| refused.refusal),
            _ => None,
        };
        refusal.map_or(Ok(()), Err)?;
        self.record_step(&before, (change, &outcome), context);
        Ok(())
    }

    /// Adds the audit record that a change has if a user makes it alone.
    pub(super) fn record_step(&mut self, before: &Self, result: (&Change, &Outcome), context: &ApplyContext) {
        let Some(user) = context.permissions.user() else { return };
        let origin = RequestOrigin { address: context.address.clone(), query: None };
        let mut report = AuditReport::of_change(user, Some(&origin), result, [before, self]);
        report.facts.api_key = context.permissions.api_key_label();
        self.record(AuditReport { is_run_as: context.run_as.is_some(), ..report }, context);
    }

    fn policy_named(&self, name: &ObjectName) -> Result<PolicyId, Refusal> {
        let policy = self.security.policies().find(|policy| policy.name == *name);
        Ok(policy.ok_or(SecurityRefusal::UnknownPolicy)?.id)
    }

    /// Finds all policies of a role in one pass.
    fn policies_named(&self, names: &[ObjectName]) -> Result<Vec<PolicyId>, Refusal> {
        let mut ids: BTreeMap<_, Option<PolicyId>> = names.iter().map(|name| (name, None)).collect();
        let mut policies = self.security.policies();
        let mut missing = ids.len();
        while missing > 0 {
            let policy = policies.next().ok_or(SecurityRefusal::UnknownPolicy)?;
            if let Some(id @ None) = ids.get_mut(&policy.name) {
                *id = Some(policy.id);
                missing -= 1;
            }
        }
        Ok(names.iter().filter_map(|name| ids[name]).collect())
    }

    fn role_named(&self, name: &ObjectName) -> Result<&Role, Refusal> {
        Ok(self.security.roles().find(|role| role.name == *name).ok_or(SecurityRefusal::UnknownRole)?)
    }
}
