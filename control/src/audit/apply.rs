//! Adds audit records, and changes the settings of the audit log.

mod facts;
pub(crate) mod names;
mod orders;
mod ruleset;
pub(crate) mod words;

use crate::audit::apply::ruleset::is_open;
use crate::audit::{AuditChange, AuditReport, AuditRetention};
use crate::base::{FeatureLevel, Leveled, Refusal, SecurityRefusal};
use crate::control::{ApplyContext, Control};
use crate::log::{Authored, Change, Outcome};
use crate::security::{Author, Mode};

impl Control {
    pub(crate) fn change_audit(&mut self, change: &AuditChange, context: &ApplyContext) -> Outcome {
        match change {
            AuditChange::Report(reports) => {
                // The node has counted repeated requests already.
                reports
                    .iter()
                    .for_each(|report| self.audit.chain.append(report.clone(), context.index, context.now, self.level));
                Outcome::Done
            }
            AuditChange::Keep(retention) => self.set_audit_retention(*retention, context).into(),
        }
    }

    /// Sets the age and the size. A lower value removes records of all users, so only an administrator may set it.
    fn set_audit_retention(&mut self, new: AuditRetention, context: &ApplyContext) -> Result<(), Refusal> {
        let old = self.audit.chain.head().retention;
        if !new.is_valid() {
            return Err(Refusal::Incomplete);
        }
        if (new.days < old.days || new.mebibytes < old.mebibytes) && !context.permissions.is_administrator() {
            return Err(SecurityRefusal::MorePermissions.into());
        }
        self.audit.chain.set_retention(new);
        Ok(())
    }

    /// Adds an audit record in the form of the feature level.
    pub(crate) fn record(&mut self, report: AuditReport, context: &ApplyContext) {
        if self.level >= FeatureLevel::LIMITS_AND_AUDIT {
            self.audit.add(report, context.index, context.now, self.level);
        } else {
            self.audit.add_unchained(report, context.index, context.now);
        }
    }

    /// Returns the report of a change of a user that led from `before` to this state. Three cases have none: the token
    /// is invalid, the change was done before, or its result is still open.
    pub(crate) fn report_of(
        &self,
        before: &Self,
        Authored { author, change, origin, .. }: &Authored,
        outcome: &Outcome,
        context: &ApplyContext,
    ) -> Option<AuditReport> {
        let mut report = AuditReport::of_change(&author.user, origin.as_ref(), (change, outcome), [before, self]);
        report.facts.api_key = author.api_key.clone();
        let has_record = report.refusal != Some(Refusal::InvalidToken)
            && context.outcome_index == context.index
            && !is_open(change, report.refusal)
            && (report.refusal.is_some() || !self.ruleset.has_trial(context.index));
        has_record.then_some(AuditReport { is_run_as: author.run_as.is_some(), ..report })
    }

    /// Returns the report of a change of a user that a node refuses without an entry. There is none if it would need
    /// a newer level, because it would hold up the later reports of the node.
    pub fn report_of_refusal(&self, change: &Change, refusal: Refusal) -> Option<AuditReport> {
        let Change::Authored(authored) = change else { return None };
        self.report_of(
            self,
            authored,
            &Outcome::Refused(refusal),
            &ApplyContext::new(self.index, self.clock, self.level),
        )
        .filter(|report| report.level(self.level) <= self.level.max(FeatureLevel::LIMITS_AND_AUDIT))
    }

    /// Returns whether an author has no permission, and has reached the limit above which attempts are only counted.
    pub fn is_denied_repeatedly(&self, author: &Author) -> bool {
        self.audit.repeats.counts(&author.user)
            && self.security.mode() == Mode::White
            && self.security.permissions_of(author).is_ok_and(|permissions| permissions.policy_pairs() == 0)
    }
}

#[cfg(test)]
mod tests;
