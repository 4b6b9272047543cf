//! Active agents that do not accept their group files.

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{Agent, Control, FILES_OVERDUE_AFTER, Status};

use crate::agent_index::{Content, Facet, IndexCache};
use crate::routes::read_scopes::ReadScopes;

/// Returns the agents whose group files are overdue. They are one problem, which names the agent that waits longest.
pub(super) fn outstanding_files(
    control: &Control,
    scopes: &ReadScopes,
    index: Option<&IndexCache>,
) -> Option<ClusterProblem> {
    let agents = control.agents();
    let candidates: Vec<&Agent> = match index.and_then(|index| index.get(control, Content::Classes)) {
        Some(index) => {
            let active = index.by_class(Facet::Connection, |agent| agent.shown_status() == Status::Active);
            // While a version is staged, members of a class can have different files.
            let is_staged = |agent: &Agent| agent.groups.iter().any(|group| control.staged_version(group).is_some());
            let rows = active.and(index.by_class(Facet::Files, |agent| is_staged(agent) || !control.is_synced(agent)));
            index.ids(&rows).filter_map(|id| agents.get(id)).map(|agent| &**agent).collect()
        }
        None => agents.iter().map(|agent| &**agent).collect(),
    };
    let readable = candidates.into_iter().filter(|agent| scopes.agents.allows(agent.as_resource()));
    let outstanding = readable.filter_map(|agent| Some((control.files_outstanding_since(agent)?, agent)));
    let overdue: Vec<_> =
        outstanding.filter(|(since, _)| control.clock().since(*since) >= FILES_OVERDUE_AFTER).collect();
    let (since, first) = *overdue.iter().min_by_key(|(since, _)| *since)?;
    let subject = match overdue.len() {
        1 => format!("Agent {} does not accept its group files.", first.name),
        count => format!("{count} agents do not accept their group files, for example {}.", first.name),
    };
    let detail =
        format!("{subject} Check the free disk space, the permissions of etc/shared and ossec.log on the host.");
    Some(ClusterProblem {
        agent: Some(first.id.to_string()),
        count: Some(overdue.len()),
        ..ClusterProblem::new(ProblemKind::OutstandingFiles, Severity::Warning, Some(since), detail)
    })
}
