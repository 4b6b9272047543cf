//! Machines that cannot connect or enroll.

use std::collections::BTreeMap;

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity, id_of};

/// Largest number of machines that a problem names.
const NAMED: usize = 5;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "refused_machines",
    meaning: "Machines have been trying to connect or enroll for over a minute, and are refused each time. The cluster receives no events from them.",
    severity: "warning",
    subject: Subject::Agents,
    find,
    advice: Advice {
        action: "Troubleshoot",
        steps: &[
            step(
                "Read the node's log to see which other machines are refused, and fix the cause given in the problem description.",
                "muster cluster logs --node NODE --level warning",
            ),
            step(
                "If a machine has an unknown or wrong key, enroll it again. If the cluster has lost its agents, restore a backup instead: see docs/operations/backups.md#restore-a-backup.",
                "muster agents add-command",
            ),
        ],
        page: None,
    },
    manual: "docs/guide/agent-not-connecting.md#2-check-whether-the-cluster-refuses-the-agent",
    titles: ["Machines are being refused: {}", "Machines are being refused for {} reasons"],
    pace: Pace::Spaced,
    released: None,
    alert: None,
}];

/// Returns one problem for each reason. A machine may try several nodes, so their counts do not add up.
fn find(facts: &Facts<'_>) -> Vec<Problem> {
    let mut by_reason: BTreeMap<&str, (usize, BTreeMap<&str, usize>)> = BTreeMap::new();
    let members =
        facts.members.iter().filter(|member| member.health.is_known() && facts.reader.agents.has_all_agents());
    for report in members.flat_map(|member| &member.health.access.locked_out) {
        let (count, examples) = by_reason.entry(&report.reason).or_default();
        for (rank, example) in report.examples.iter().enumerate() {
            examples.entry(example.as_str()).and_modify(|best| *best = rank.min(*best)).or_insert(rank);
        }
        *count = examples.len().max(report.count as usize).max(*count);
    }
    let problems = by_reason.into_iter().map(|(reason, (count, examples))| {
        let named = names(examples);
        let detail = match count {
            1 => format!("The cluster keeps refusing {named}. Cause: {reason}."),
            _ => format!("The cluster keeps refusing at least {count} machines, including {named}. Cause: {reason}."),
        };
        let title = reason.split(':').next().unwrap_or(reason);
        Problem { count: Some(count), ..Problem::new(id_of(reason), title, Severity::Warning, None, detail) }
    });
    problems.collect()
}

/// Lists the examples with the best ranks. Each node ranks the machines from an address with many refusals last.
fn names(ranks: BTreeMap<&str, usize>) -> String {
    let mut examples = Vec::from_iter(ranks);
    examples.sort_by_key(|(_, rank)| *rank);
    Vec::from_iter(examples.into_iter().take(NAMED).map(|(example, _)| example)).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_example_of_each_node_is_named() {
        let ranks = [("a", 0), ("b", 1), ("c", 2), ("d", 3), ("e", 4), ("real", 0)];
        assert_eq!(names(ranks.into()), "a, real, b, c, d");
    }
}
