//! A node that reaches no leader. The leader never finds this problem, so each node sends the notification itself.

use muster_control::{Duty, Resource};

use super::nodes::START;
use crate::advice::{Advice, step};
use crate::facts::Facts;
use crate::installation::Installation;
use crate::kind::{Kind, Pace, Subject};
use crate::problem::{Problem, Severity};

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "no_quorum",
    meaning: "The node that you are connected to cannot reach a leader, so logins and changes fail. Each node without a leader sends this notification itself, after notify.node_lost_after.",
    severity: "critical",
    subject: Subject::Nodes,
    find: |facts| Vec::from_iter(no_quorum(facts)),
    advice: Advice {
        action: "Restore the quorum",
        steps: &[
            step(
                "Start the missing nodes, and read their logs. Do not restart a running node, because it still serves agents.",
                START,
            ),
            step("If the cause is not clear, collect diagnostics on each host.", "sudo muster debug")
                .only(Installation::HOSTS),
            step(
                "If the cause is not clear, run this command in the container of a running node, and save its output.",
                "muster debug - >muster-debug.tar.gz",
            )
            .only(Installation::CONTAINERS),
        ],
        page: Some("cluster"),
    },
    manual: "docs/operations/lost-node.md#two-of-three-nodes-are-lost",
    titles: ["The cluster has no quorum"; 2],
    pace: Pace::AtOnce,
    released: None,
    alert: Some("MusterClusterUnavailable"),
}];

fn no_quorum(facts: &Facts<'_>) -> Option<Problem> {
    facts.nodes().next().filter(|_| facts.lacks_quorum)?;
    let causes = facts.voters().filter_map(|voter| {
        let node =
            facts.control.node(voter.node).filter(|node| facts.reader.nodes.allows(Resource::Node(&node.name)))?;
        Some(format!(" {} {}.", node.name, voter.health.failure(Duty::Voting)?.detail))
    });
    let detail = format!("This node cannot reach a quorum, so logins and changes fail.{}", causes.collect::<String>());
    // The commands of the advice name one of the missing nodes.
    let missing = facts.nodes().find(|node| facts.voters().any(|it| it.node == node.id && !it.health.is_known()));
    let problem = Problem::new(0, "cluster", Severity::Critical, None, detail);
    Some(Problem { node: missing.map(|node| node.name.clone()), ..problem })
}
