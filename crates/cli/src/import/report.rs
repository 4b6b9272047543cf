//! Report about the import of agents.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use muster_api::import::{AgentImportResult, ImportConflict};
use muster_control::AgentId;
use serde_json::{Value, json};

use super::plan::ImportPlan;

/// Result for all agents and groups in the manager's files.
#[derive(Debug)]
pub(super) struct Report<'a> {
    plan: &'a ImportPlan,
    /// Whether the cluster applied the import. `false` in a dry run.
    written: bool,
    registered: usize,
    unchanged: usize,
    conflicts: BTreeMap<String, String>,
}

impl<'a> Report<'a> {
    /// Creates an empty report.
    pub(super) fn new(plan: &'a ImportPlan) -> Self {
        Self { plan, written: false, registered: 0, unchanged: 0, conflicts: BTreeMap::new() }
    }

    /// Adds the result of the comparison for one batch.
    pub(super) fn compared(&mut self, result: &AgentImportResult) {
        self.registered += result.added.len();
        self.unchanged += result.unchanged;
        self.add_conflicts(&result.conflicts);
    }

    /// Adds the result of the commit. New conflicts come from changes in the cluster since the comparison. These agents
    /// are not registered.
    pub(super) fn record_commit(&mut self, is_applied: bool, conflicts: &[ImportConflict]) {
        self.written = is_applied;
        self.registered = self.registered.saturating_sub(self.add_conflicts(conflicts));
    }

    /// Returns the agents that conflict with the cluster.
    pub(super) fn colliding(&self) -> BTreeSet<AgentId> {
        self.conflicts.keys().filter_map(|id| id.parse().ok()).collect()
    }

    /// Returns the number of agents that conflict with the cluster.
    pub(super) fn conflicts(&self) -> usize {
        self.conflicts.len()
    }

    /// Returns the report for `-o json`.
    pub(super) fn to_json(&self) -> Value {
        let conflicts = self.conflicts.iter().map(|(id, reason)| json!({ "id": id, "reason": reason }));
        json!({
            "total": self.plan.agents.len(), "new": self.registered, "unchanged": self.unchanged,
            "conflicts": conflicts.collect::<Vec<_>>(), "left_out": self.plan.left_out, "notes": self.plan.notes,
        })
    }

    /// Adds conflicts, and returns how many of them are new.
    fn add_conflicts(&mut self, conflicts: &[ImportConflict]) -> usize {
        let known = self.conflicts.len();
        self.conflicts.extend(conflicts.iter().map(|conflict| (conflict.id.clone(), conflict.reason.clone())));
        self.conflicts.len() - known
    }
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { plan, written, registered, unchanged, conflicts } = self;
        for (id, reason) in conflicts {
            let name = id.parse().ok().and_then(|id| plan.name_of(id)).unwrap_or("?");
            writeln!(f, "conflict: agent {id} ({name}): {reason}")?;
        }
        plan.left_out.iter().try_for_each(|line| writeln!(f, "left out: {line}"))?;
        plan.notes.iter().try_for_each(|line| writeln!(f, "note: {line}"))?;
        let done = if *written { "registered" } else { "to register" };
        writeln!(
            f,
            "agents: {} in client.keys, {registered} {done}, {unchanged} unchanged, {} in conflict",
            plan.agents.len(),
            conflicts.len()
        )?;
        writeln!(f, "groups: {}", plan.groups.len())?;
        writeln!(f, "ids: {} belong to removed agents, new agents get ids above {}", plan.removed.len(), plan.through)
    }
}

#[cfg(test)]
mod tests {
    use muster_wazuh::v4::KeyFile;

    use super::*;

    fn result(added: &[&str], unchanged: usize, conflicts: &[&str]) -> AgentImportResult {
        let conflict = |id: &&str| ImportConflict { id: (*id).to_owned(), reason: "a node has this name".to_owned() };
        AgentImportResult {
            written: true,
            added: added.iter().map(|id| (*id).to_owned()).collect(),
            unchanged,
            conflicts: conflicts.iter().map(conflict).collect(),
        }
    }

    #[test]
    fn report_lists_imported_agents_and_conflicts() {
        let text = "001 web-01 any k1\n002 web-02 any k2\n003 node-1 any k3\n004 late any k4\n009 !old any k9\n";
        let mut plan = ImportPlan::new(KeyFile::parse(text.as_bytes()).unwrap(), None, ["web".to_owned()].into());
        plan.left_out.push("something".to_owned());
        plan.notes.push("a file is missing".to_owned());
        let mut report = Report::new(&plan);
        report.compared(&result(&["001", "004"], 1, &["003"]));
        assert!(report.to_string().contains("2 to register, 1 unchanged, 1 in conflict"), "{report}");
        report.record_commit(true, &result(&[], 0, &["004"]).conflicts);
        assert_eq!(
            report.to_string(),
            "conflict: agent 003 (node-1): a node has this name\n\
             conflict: agent 004 (late): a node has this name\n\
             left out: something\n\
             note: a file is missing\n\
             agents: 4 in client.keys, 1 registered, 1 unchanged, 2 in conflict\n\
             groups: 1\n\
             ids: 1 belong to removed agents, new agents get ids above 009\n"
        );
    }
}
