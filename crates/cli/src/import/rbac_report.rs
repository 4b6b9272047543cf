//! Report about the import of users, roles, policies and rules.

use std::fmt;

use muster_api::import::{ObjectConflict, SecurityImport, SecurityImportResult};
use serde_json::{Value, json};

use super::rbac_plan::RbacImportPlan;

/// Result for users, roles, policies and rules.
pub(super) struct RbacReport {
    plan: RbacImportPlan,
    written: bool,
    added: usize,
    unchanged: usize,
    conflicts: Vec<ObjectConflict>,
}

impl RbacReport {
    /// Creates the report from the result of the comparison.
    pub(super) fn new(plan: RbacImportPlan, compared: SecurityImportResult) -> Self {
        let SecurityImportResult { added, unchanged, conflicts, .. } = compared;
        Self { plan, written: false, added, unchanged, conflicts }
    }

    /// Returns the plan of the import.
    pub(super) fn plan(&self) -> &RbacImportPlan {
        &self.plan
    }

    /// Adds the result of the commit. New conflicts come from changes in the cluster since the comparison.
    pub(super) fn record_commit(&mut self, is_applied: bool, conflicts: Vec<ObjectConflict>) {
        self.written = is_applied;
        for conflict in conflicts {
            if !self.conflicts.iter().any(|known| (&known.kind, known.id) == (&conflict.kind, conflict.id)) {
                self.added = self.added.saturating_sub(1);
                self.conflicts.push(conflict);
            }
        }
    }

    /// Returns the report for `-o json`.
    pub(super) fn to_json(&self) -> Value {
        let own = self.plan.conflicts.iter().map(|reason| json!({ "reason": reason }));
        let conflicts: Vec<Value> = own.chain(self.conflicts.iter().map(|conflict| json!(conflict))).collect();
        json!({ "new": self.added, "unchanged": self.unchanged, "conflicts": conflicts, "notes": self.plan.remarks })
    }

    /// Returns the number of conflicts.
    pub(super) fn conflicts(&self) -> usize {
        self.plan.conflicts.len() + self.conflicts.len()
    }
}

impl fmt::Display for RbacReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { plan, written, added, unchanged, conflicts } = self;
        plan.conflicts.iter().try_for_each(|line| writeln!(f, "conflict: {line}"))?;
        for conflict in conflicts {
            let name = name_of(&plan.import, conflict.kind.as_str(), conflict.id).unwrap_or("?");
            writeln!(f, "conflict: {} {} ({name}): {}", conflict.kind, conflict.id, conflict.reason)?;
        }
        plan.remarks.iter().try_for_each(|line| writeln!(f, "note: {line}"))?;
        let SecurityImport { users, roles, policies, rules, .. } = &plan.import;
        writeln!(
            f,
            "permissions: {} users, {} roles, {} policies, {} rules, {added} {}, {unchanged} unchanged, {} in conflict",
            users.len(),
            roles.len(),
            policies.len(),
            rules.len(),
            if *written { "imported" } else { "to import" },
            self.conflicts()
        )
    }
}

fn name_of<'a>(import: &'a SecurityImport, kind: &str, id: u64) -> Option<&'a str> {
    let mut users = import.users.iter().map(|user| (user.id, &*user.username));
    let mut roles = import.roles.iter().map(|role| (role.id, &*role.name));
    let mut policies = import.policies.iter().map(|policy| (policy.id, &*policy.name));
    let mut rules = import.rules.iter().map(|rule| (rule.id, &*rule.name));
    let is = |(known, _): &(u64, &str)| *known == id;
    let found = match kind {
        "user" => users.find(is),
        "role" => roles.find(is),
        "policy" => policies.find(is),
        _ => rules.find(is),
    };
    found.map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conflicts_at_commit_are_not_counted_as_imported() {
        let remarks = vec!["role one-4x is a copy".to_owned()];
        let plan = RbacImportPlan { import: SecurityImport::default(), remarks, conflicts: vec!["role 1".to_owned()] };
        let result = |added, unchanged, conflicts| SecurityImportResult { written: true, added, unchanged, conflicts };
        let mut report = RbacReport::new(plan, result(3, 1, vec![]));
        let late = ObjectConflict { kind: "user".into(), id: 100, reason: "its name is taken".to_owned() };
        report.record_commit(true, vec![late]);
        assert_eq!(
            report.to_string(),
            "conflict: role 1\n\
             conflict: user 100 (?): its name is taken\n\
             note: role one-4x is a copy\n\
             permissions: 0 users, 0 roles, 0 policies, 0 rules, 2 imported, 1 unchanged, 2 in conflict\n"
        );
    }
}
