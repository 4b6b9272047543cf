//! Agents that no rollout can reach, because of the maintenance windows of their groups.

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::Control;

use crate::routes::read_scopes::ReadScopes;

/// Returns the readable agents whose windows are never open together. They are one problem, with one of them as an example.
pub(super) fn conflicts(control: &Control, scopes: &ReadScopes) -> Option<ClusterProblem> {
    let cohorts = control.window_conflicts(control.clock());
    let agents = cohorts
        .iter()
        .flat_map(|cohort| cohort.agents.iter().filter_map(move |id| Some((control.agents().get(*id)?, cohort))));
    let mut readable = agents.filter(|(agent, _)| scopes.agents.allows(agent.as_resource()));
    let (agent, cohort) = readable.next()?;
    let count = 1 + readable.count();
    let groups = cohort.groups.iter().map(|group| group.as_str()).collect::<Vec<_>>().join(", ");
    let others = if count > 1 { format!(" {count} agents have such a conflict.") } else { String::new() };
    let detail = format!(
        "Rollouts skip agent {}, because the maintenance windows of its groups ({groups}) are never open together. It gets a staged version only when that becomes current.{others} Change the windows or the members.",
        agent.name
    );
    Some(ClusterProblem {
        agent: Some(agent.id.to_string()),
        count: Some(count),
        ..ClusterProblem::new(ProblemKind::WindowsConflict, Severity::Warning, None, detail)
    })
}
