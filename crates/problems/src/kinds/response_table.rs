//! Active responses that do not fit into the `ar.conf` of agents.

use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

/// Number of responses that a problem names.
const NAMED: usize = 6;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "too_many_responses",
    meaning: "The managers define more active responses than fit into the 64 lines of an agent's ar.conf. Agents do not run the responses that are left out. A longer file would crash agents before Wazuh 4.14.9.",
    severity: "critical",
    subject: Subject::Nodes,
    find: too_many_responses,
    advice: Advice {
        action: "Remove responses",
        steps: &[step(
            "On each host, merge or remove <active-response> blocks in ossec.conf, until at most 58 combinations of command and timeout remain. Then restart the managers.",
            "muster cluster restart --managers",
        )],
        page: None,
    },
    manual: "docs/operations/configuration-drift.md#change-ossecconf",
    titles: ["{} has too many active responses", "{} nodes have too many active responses"],
    pace: Pace::Collected,
    released: None,
    alert: None,
}];

fn too_many_responses(facts: &Facts<'_>) -> Vec<Problem> {
    let problems = facts.nodes().filter_map(|node| {
        let missing = node.responses.as_ref()?.missing_in(facts.control.ar_conf());
        // A node reports only its first 64 entries, so the number of the others is unknown.
        let more = if missing.len() >= NAMED { ", and any later ones" } else { "" };
        let names = missing[..missing.len().min(NAMED)].join(", ");
        let detail =
            format!("ar.conf is full, so agents do not run these responses of {}'s manager: {names}{more}.", node.name);
        (!missing.is_empty()).then(|| Problem::of_node(node, Severity::Critical, None, detail))
    });
    problems.collect()
}
