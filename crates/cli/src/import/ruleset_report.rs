//! Edits and report for the import of rules, decoders and lists.

use std::fmt;

use muster_api::ruleset::{EditAction, RulesetEdits};
use serde_json::{Value, json};

use crate::ruleset::plan::{Parts, RulesetPlan};

/// Result for the ruleset. An import never replaces or deletes a file of the cluster.
pub(super) struct RulesetReport<'a> {
    pub(super) plan: RulesetPlan<'a>,
    pub(super) is_written: bool,
}

impl RulesetReport<'_> {
    pub(super) fn conflicts(&self) -> usize {
        self.plan.changed.len()
    }

    /// Returns the report for `-o json`.
    pub(super) fn to_json(&self) -> Value {
        let RulesetPlan { local, new, changed, unchanged, .. } = &self.plan;
        let conflicts: Vec<Value> = changed.iter().map(|path| json!({ "path": path.as_str() })).collect();
        let left_out: Vec<String> = local.left_out.iter().map(|(path, why)| format!("{path}: {why}")).collect();
        json!({
            "total": local.files.len(), "new": new.len(), "unchanged": unchanged,
            "conflicts": conflicts, "left_out": left_out,
        })
    }

    /// Returns the edits that add the new files and take over the folders.
    pub(super) fn parts(&self) -> Vec<RulesetEdits> {
        let (mut parts, plan) = (Parts::default(), &self.plan);
        plan.new.iter().for_each(|path| parts.write(EditAction::Create, path, &plan.local.files[*path]));
        plan.open_folders.iter().for_each(|kind| parts.add(EditAction::TakeOver, kind.folder(), None));
        parts.requests
    }
}

impl fmt::Display for RulesetReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RulesetPlan { local, new, changed, unchanged, .. } = &self.plan;
        for path in changed {
            writeln!(f, "conflict: {path}: the cluster has a different file with this name")?;
        }
        f.write_str(&self.plan.left_out())?;
        let (all, new, conflicts) = (local.files.len(), new.len(), changed.len());
        let done = if self.is_written { "imported" } else { "to import" };
        writeln!(f, "rules, decoders and lists: {all}, {new} {done}, {unchanged} unchanged, {conflicts} in conflict")
    }
}
