//! Staged changes that were rolled back.

use std::collections::BTreeSet;

use muster_api::problems::{ClusterProblem, ProblemKind, Severity};
use muster_control::{Command, Control, Reason, Resource, StopCause, VersionState};

use crate::routes::read_scopes::ReadScopes;

/// Returns the groups whose newest version was rolled back since yesterday, unless a user has cancelled it.
pub(super) fn rolled_back_changes(control: &Control, scopes: &ReadScopes) -> Vec<ClusterProblem> {
    let mut seen = BTreeSet::new();
    let found = control.commands().rev().filter_map(|command| {
        let (id, group) = (command.head.id, &command.head.configuration.as_deref()?.group);
        let is_listed = scopes.groups.allows(Resource::Group(group))
            && seen.insert(group.clone())
            && command.was_stopped_recently(control.clock());
        if !is_listed {
            return None;
        }
        let newest = control.group_versions(group).into_iter().next().filter(|newest| newest.command() == Some(id))?;
        let cause = match newest.state {
            VersionState::RolledBack(StopCause::Canary) => "a canary agent failed",
            VersionState::RolledBack(StopCause::Failures) => "too many agents failed",
            VersionState::RolledBack(StopCause::Deadline) => "agents still waited for it at its deadline",
            VersionState::RolledBack(StopCause::Unproven) => "no agent confirmed it",
            _ => return None,
        };
        let example = failed_agent(command, control, scopes).unwrap_or_default();
        let detail = format!(
            "Version {} of group {group} was rolled back, because {cause}. Its agents use the previous version.{example}",
            newest.number
        );
        let since = newest.rollout.as_ref().and_then(|rollout| rollout.ended_at);
        Some(ClusterProblem {
            group: Some(group.to_string()),
            command: Some(id.get()),
            ..ClusterProblem::new(ProblemKind::RolledBackChange, Severity::Warning, since, detail)
        })
    });
    found.collect()
}

/// Returns a sentence about the first failed agent that the caller may read.
fn failed_agent(command: &Command, control: &Control, scopes: &ReadScopes) -> Option<String> {
    let mut failed = command.deliveries.iter().filter(|(_, delivery)| delivery.stage.is_failure());
    failed.find_map(|(id, delivery)| {
        let name = &control.agents().get(*id).filter(|agent| scopes.agents.allows(agent.as_resource()))?.name;
        Some(match &delivery.reason {
            Some(Reason::FilesRejected(part)) => format!(" Agent {name} rejected {part}."),
            Some(Reason::Disappeared) => format!(" Agent {name} did not stay connected."),
            _ => format!(" Agent {name} did not report the files."),
        })
    })
}
