//! The parameters in the record of a change. `docs/reference/audit-records.md` lists them.

use std::collections::BTreeSet;

use super::Transition;
use crate::audit::AuditValue::{Duration, Flag, Number};
use crate::audit::apply::words::{grants_text, overrides_windows};
use crate::audit::{AuditChange, AuditParameters, AuditValue};
use crate::base::GroupName;
use crate::cluster::{JoinTokenChange, MaintenanceStep};
use crate::command::{FailureThreshold, RollOut, Upgrade};
use crate::enrollment::EnrollmentTokenChange;
use crate::group::{AssignGroup, GROUPS_LIMIT};
use crate::group_version::{ChangeGroupFiles, NewFiles};
use crate::log::{Change, Outcome};
use crate::maintenance_window::WindowChange;
use crate::retention::RetentionChange;
use crate::security::{ApiKeyChange, SecurityChange};

impl<'a> Transition<'a> {
    /// Returns the groups that an assignment has made any of its agents leave.
    pub(super) fn left_groups(self) -> BTreeSet<&'a GroupName> {
        let mut left = BTreeSet::new();
        if let (Change::AssignGroup(AssignGroup { replace: true, .. }), Outcome::Agents(result)) =
            (self.change, self.outcome)
        {
            let states =
                result.done.iter().filter_map(|id| self.before.agents().get(*id).zip(self.after.agents().get(*id)));
            let mut previous = None;
            for (old, new) in states {
                // Neighbours usually have the same groups.
                if previous.replace((&old.groups, &new.groups)) != Some((&old.groups, &new.groups)) {
                    left.extend(old.groups.iter().filter(|group| !new.groups.contains(group)));
                }
            }
        }
        left
    }

    /// Returns the parameters. `left` is the result of [`Transition::left_groups`].
    pub(super) fn parameters(self, left: &BTreeSet<&GroupName>) -> AuditParameters {
        let mut all = AuditParameters::default();
        all.set("overrides_windows", overrides_windows(self.change).then_some(Flag(true)));
        match self.change {
            Change::EnrollAgent(enroll) => {
                all.set("name", AuditValue::text(&enroll.name));
                if let Outcome::Enrolled(enrolled) = self.outcome
                    && !enrolled.replaced.is_empty()
                {
                    all.set("replaced", AuditValue::list(&enrolled.replaced));
                }
            }
            Change::RenameAgent(rename) => all.set("name", AuditValue::text(&rename.name)),
            Change::EnrollmentToken(EnrollmentTokenChange::CreateWithDetails(_, details))
                if !details.has_credential =>
            {
                all.set("without_credential", Flag(true));
            }
            Change::EnrollmentToken(
                EnrollmentTokenChange::Create(new) | EnrollmentTokenChange::CreateWithDetails(new, _),
            ) => {
                all.set("valid_for", Duration(new.valid_for));
                all.set("max_uses", new.max_uses.map(|uses| Number(uses.into())));
            }
            Change::Retention(RetentionChange::Set(policy)) => {
                all.set("disconnected_for", policy.disconnected_for.map(Duration));
                all.set("never_connected_for", policy.never_connected_for.map(Duration));
                all.set("max_percent", Number(policy.max_percent.into()));
            }
            Change::AssignGroup(assign) => {
                all.set("to_group", AuditValue::text(&assign.group));
                all.set("only", Flag(assign.replace));
                all.set("left_groups", (!left.is_empty()).then(|| AuditValue::list(left.iter().take(GROUPS_LIMIT))));
                let more = left.len().saturating_sub(GROUPS_LIMIT) as u64;
                all.set("more_left_groups", (more > 0).then_some(Number(more)));
            }
            Change::UnassignGroup(unassign) => all.set("from_group", AuditValue::text(&unassign.group)),
            Change::SetGroupRule(set) => all.set("query", set.rule.as_ref().map(|rule| AuditValue::text(rule.text()))),
            Change::MaintenanceWindows(WindowChange::Set(set)) => all.set("schedule", AuditValue::text(&*set.schedule)),
            Change::ChangeGroupFiles(ChangeGroupFiles { files: NewFiles::Version(number), .. }) => {
                all.set("restores", Number(number.get().into()));
            }
            Change::RequireStaging(require) => {
                all.set("required", Flag(require.plan.is_some()));
                if let Some(plan) = require.plan {
                    all.set("canaries", Number(plan.canaries.into()));
                    all.set("max_in_flight", Number(plan.max_in_flight.into()));
                    all.set("soak", Duration(plan.soak));
                    match plan.stop_after {
                        FailureThreshold::Count(count) => all.set("stop_after", Number(count.into())),
                        FailureThreshold::Percent(percent) => all.set("stop_after_percent", Number(percent.into())),
                    }
                }
            }
            Change::UndoGroupChange(index) => all.set("entry", Number(index.get())),
            Change::IssueCommand(issue) | Change::RollOut(RollOut { issue, .. }) => {
                all.set("program", issue.active_response.as_deref().map(|it| AuditValue::text(&it.command)));
                match issue.upgrade.as_deref() {
                    Some(Upgrade::Release(release)) => all.set("release", AuditValue::text(&release.version)),
                    Some(Upgrade::File(file)) => {
                        all.set("package", AuditValue::text(&file.name));
                        all.set("installer", file.installer.as_ref().map(AuditValue::text));
                    }
                    None => {}
                }
            }
            Change::Security(SecurityChange::SetRunAs(_, allowed)) => all.set("allowed", Flag(*allowed)),
            Change::Security(SecurityChange::SetStrictPermissions(strict)) => all.set("strict", Flag(*strict)),
            Change::Security(SecurityChange::RenameRole(_, name)) => all.set("name", AuditValue::text(name)),
            Change::Security(SecurityChange::CreateRule(.., source) | SecurityChange::ChangeRule(.., source)) => {
                all.set("source", source.map(|source| AuditValue::text(source.as_str())));
            }
            Change::ApiKey(ApiKeyChange::Create(new)) => {
                all.set("valid_for", Duration(new.lifetime));
                all.set("grants", AuditValue::text(grants_text(new)));
            }
            Change::Audit(AuditChange::Keep(retention)) => {
                all.set("days", Number(retention.days.into()));
                all.set("size_mib", Number(retention.mebibytes.into()));
            }
            Change::MaintainNodes(maintain) if maintain.step == MaintenanceStep::OrderRestartsWithManagers => {
                all.set("with_managers", Flag(true));
            }
            Change::JoinToken(JoinTokenChange::Create { valid_for, .. }) => all.set("valid_for", Duration(*valid_for)),
            _ => {}
        }
        all
    }
}
