//! Clocks of nodes that differ from the cluster clock.

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{Control, Node, Resource, WrongClock};
use muster_raft::Member;

use crate::routes::read_scopes::ReadScopes;

/// Lead of the cluster clock from which it is critical, in seconds. A smaller one ends by itself within an hour.
const CRITICAL_LEAD: u64 = 360;

/// Returns the running nodes with a wrong clock. If most voters are behind, the cluster clock is the problem, not theirs.
pub(super) fn wrong_clocks(control: &Control, scopes: &ReadScopes, members: &[Member]) -> Vec<ClusterProblem> {
    let clock_of = |node: &Node| node.lease_until.and(control.notifications().node(node.id)?.wrong_clock);
    let is_readable = |node: &&Node| scopes.nodes.allows(Resource::Node(&node.name));
    let voters = || members.iter().filter(|member| member.is_voter);
    let mut of_voters: Vec<_> = voters().filter_map(|voter| clock_of(control.node(voter.node_id)?)).collect();
    of_voters.sort_by_key(|clock| clock.ahead_seconds);
    let wrong = control.nodes().filter(is_readable).filter_map(|node| Some((node, clock_of(node)?)));
    let majority = of_voters.get(voters().count() / 2).filter(|clock| clock.ahead_seconds < 0);
    let (explained, others): (Vec<_>, Vec<_>) =
        wrong.partition(|(_, clock)| majority.is_some() && clock.ahead_seconds < 0);
    let of_cluster = majority.filter(|_| !explained.is_empty()).map(|clock| cluster_ahead(*clock));
    of_cluster.into_iter().chain(others.into_iter().map(|(node, clock)| wrong_clock(node, clock))).collect()
}

fn wrong_clock(node: &Node, clock: WrongClock) -> ClusterProblem {
    let detail = format!(
        "The clock of node {} is {} {} the cluster clock. Check the time synchronization of its host.",
        node.name,
        rounded(clock.ahead_seconds.unsigned_abs()),
        if clock.ahead_seconds > 0 { "ahead of" } else { "behind" },
    );
    ClusterProblem {
        node: Some(node.name.to_string()),
        ..ClusterProblem::new(ProblemKind::WrongClock, Severity::Warning, Some(clock.since), detail)
    }
}

fn cluster_ahead(clock: WrongClock) -> ClusterProblem {
    let lead = clock.ahead_seconds.unsigned_abs();
    let (severity, repair) = if lead < CRITICAL_LEAD {
        (Severity::Warning, "")
    } else {
        (
            Severity::Critical,
            " To repair it now, save a snapshot and restore it with --reset-clock, as the runbook describes.",
        )
    };
    let detail = format!(
        "The cluster clock is {} ahead of most voters. Check the time of their hosts. If it is correct, maintenance windows and planned commands start too early. The cluster clock corrects itself in {}.{repair}",
        rounded(lead),
        rounded(lead.saturating_mul(10)),
    );
    ClusterProblem::new(ProblemKind::ClusterClockAhead, severity, Some(clock.since), detail)
}

/// Returns a duration in the largest unit of which it has at least two.
fn rounded(seconds: u64) -> String {
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let (length, unit) = units.into_iter().find(|(length, _)| seconds >= 2 * length).unwrap_or((1, "seconds"));
    format!("{} {unit}", seconds.saturating_add(length / 2) / length)
}
