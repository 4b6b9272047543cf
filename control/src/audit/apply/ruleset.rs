//! Audit records of changes of the ruleset. The entry that ends a trial has the record, because it knows the result.

use crate::audit::apply::words::listed;
use crate::audit::{AuditKind, AuditReport};
use crate::base::{Refusal, RulesetRefusal};
use crate::log::Change;
use crate::ruleset::{ProposeRuleset, RulesetTrial};

/// Returns whether a later entry has the result of a change: it stages a part, starts a trial, or waits for one.
pub(crate) fn is_open(change: &Change, refusal: Option<Refusal>) -> bool {
    match (change, refusal) {
        (Change::StageImport(_) | Change::Ruleset(_), None) | (_, Some(Refusal::Ruleset(RulesetRefusal::Busy))) => true,
        (Change::Idempotent(idempotent), None) => matches!(*idempotent.change, Change::Ruleset(_)),
        _ => false,
    }
}

/// Returns the target of a change that was refused before its trial.
pub(super) fn target(propose: &ProposeRuleset) -> String {
    let parts = propose.staged.map(|staged| format!("{} parts ", staged.parts)).unwrap_or_default();
    format!("{parts}{}", listed(&propose.edits)).trim_end().to_owned()
}

impl AuditReport {
    /// Returns the report of a trial that ends. It is `None` if no user proposed the change.
    pub(crate) fn of_trial(trial: &RulesetTrial, refusal: Option<Refusal>) -> Option<Self> {
        let report = Self::new(AuditKind::Change, trial.author.clone()?, "change_ruleset", &listed(trial.edits.iter()));
        let mut report = Self { is_run_as: trial.is_run_as, ..report };
        report.facts.address = trial.address.clone();
        report.facts.add_edits(&trial.edits);
        // Edits that leave all files as they are need no host.
        Some(if refusal.is_none() && trial.hosts.is_empty() {
            report.unchanged()
        } else {
            report.with_refusal(refusal)
        })
    }
}
