//! Audit records of changes of the ruleset. The entry that ends a trial has the record, because it knows the result.

use std::fmt::Display;

use crate::audit::apply::words::listed;
use crate::audit::{AuditKind, AuditReport};
use crate::base::{Refusal, RulesetRefusal};
use crate::config::ConfigSteps;
use crate::log::Change;
use crate::ruleset::{ProposeRuleset, RulesetEdit, RulesetTrial};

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

/// Returns the target of a plan of the configuration: its steps, then its edits of the ruleset.
pub(super) fn plan_target(steps: &ConfigSteps, edits: &[RulesetEdit]) -> String {
    let steps = steps.list.iter().map(|step| step as &dyn Display);
    listed(steps.chain(edits.iter().map(|edit| edit as &dyn Display)).collect::<Vec<_>>())
}

impl AuditReport {
    /// Returns the report of a trial that ends. It is `None` if no user proposed the change.
    pub(crate) fn of_trial(trial: &RulesetTrial, refusal: Option<Refusal>) -> Option<Self> {
        let (change, target) = match &trial.held {
            Some(held) => ("apply_config", plan_target(&held.steps, &trial.edits)),
            None => ("change_ruleset", listed(trial.edits.iter())),
        };
        let report = Self::new(AuditKind::Change, trial.author.clone()?, change, &target);
        let mut report = Self { is_run_as: trial.is_run_as, ..report };
        report.facts.address = trial.address.clone();
        report.facts.api_key = trial.api_key.clone();
        report.facts.add_edits(&trial.edits);
        // Edits that leave all files as they are need no host.
        Some(if refusal.is_none() && trial.hosts.is_empty() {
            report.unchanged()
        } else {
            report.with_refusal(refusal)
        })
    }
}
