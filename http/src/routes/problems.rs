//! `GET /v1/problems`: conditions that need the attention of an operator.

mod backups;
mod certificates;
mod clocks;
mod flapping;
mod mappings;
mod open_enrollment;
mod outstanding_files;
mod retried;
mod rolled_back;
mod windows;

use std::sync::Arc;

use axum::extract::State;
use muster_api::problems::{ClusterProblem, ProblemKind, Problems, Severity};
use muster_control::{
    Action, Agent, Command, Control, FilePath, NodeId, Resource, RolloutState, Stage, StopCause, Timestamp,
};
use muster_raft::{Member, Status, View};

use crate::agent_index::{Content, IndexCache, may_be_troubled};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Overflow, Page};
use crate::request::params::{FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::agents::retention::is_visible;
use crate::routes::commands::representation::ReadableCommand;
use crate::routes::groups::agent_conf;
use crate::routes::groups::configuration_check::findings;
use crate::routes::read_scopes::ReadScopes;

/// Largest number of flapping agents that the list names.
const NAMED_AGENTS: usize = 5;

pub(super) struct ProblemsParams(Page);

impl FromQuery for ProblemsParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Page::take(query, Overflow::Empty).map(Self)
    }
}

/// Lists the problems, the most serious first. Within a severity, those that can concern many agents come last.
pub(super) async fn problems(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(ProblemsParams(page)): Params<ProblemsParams>,
) -> Result<ApiResponse<Problems>, Problem> {
    let scopes = ReadScopes::of(caller.permissions());
    let mapping_scope = app.config().oidc.is_some().then(|| caller.scope(Action::SecurityRead));
    let cost = cost(&caller.view.control);
    let certificate_expiry = app.config().certificate_expiry;
    let Status { restored, members, .. } = app.replica().status();
    let index = app.index_for_scan(cost);
    app.scan(caller.view, cost, move |view: &View| {
        let control = &*view.control;
        let agents = troubled_agents(control, &scopes, index.as_deref());
        let found = restored_nodes(control, &scopes, &restored)
            .chain(lost_nodes(control, &scopes, &restored, &members))
            .chain(clocks::wrong_clocks(control, &scopes, &members))
            .chain(certificates::expiring(control, &scopes, certificate_expiry))
            .chain(certificates::refused(control, &scopes))
            .chain(open_enrollment::open_enrollment(control, &scopes))
            .chain(mapping_scope.as_ref().and_then(|scope| mappings::without_source(control, scope)))
            .chain(manager_interfaces(control, &scopes))
            .chain(backups::backups(control, &scopes))
            .chain(rejected_files(control, &scopes))
            .chain(rolled_back::rolled_back_changes(control, &scopes))
            .chain(stopped_commands(control, &scopes))
            .chain(paused_policies(control, &scopes))
            .chain(windows::conflicts(control, &scopes))
            .chain(refused_files(control, &agents))
            .chain(outstanding_files::outstanding_files(control, &scopes, index.as_deref()))
            .chain(key_conflicts(control, &agents))
            .chain(flapping_agents(control, &agents));
        let mut found: Vec<ClusterProblem> = found.collect();
        found.sort_by(|one, other| one.severity.cmp(&other.severity));
        let total = found.len();
        let problems = page.of(found.into_iter()).collect();
        ApiResponse::new(view.index, &Problems { problems, total, index: view.index.get() })
    })
    .await
}

/// Returns the cost of the request, as a number of agents for [`App::scan`]. It parses each `agent.conf`.
fn cost(control: &Control) -> usize {
    let path = FilePath::agent_conf();
    let files = control.groups().filter_map(|group| control.files().get(&group.name, &path));
    let bytes = files.map(|file| file.content.len()).sum();
    control
        .agents()
        .len()
        .saturating_add(agent_conf::cost(bytes))
        .saturating_add(App::bytes_cost(control.unsummed_bytes()))
}

/// Returns the nodes whose data directory is an older copy.
fn restored_nodes<'a>(
    control: &'a Control,
    scopes: &'a ReadScopes,
    restored: &'a [NodeId],
) -> impl Iterator<Item = ClusterProblem> + 'a {
    let nodes = restored.iter().filter_map(|node| control.node(*node));
    nodes.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).map(|node| {
        let detail = format!(
            "The data directory of node {} was restored from an older copy, so the node counts in no majority. Start a new node with cluster.join = true, then run: muster cluster replace --old {} --new ID --peer-address HOST:PORT",
            node.name, node.id
        );
        ClusterProblem { node: Some(node.name.to_string()), ..ClusterProblem::new(ProblemKind::RestoredNode, Severity::Critical, node.lease_changed_at, detail) }
    })
}

/// Returns the other nodes without a lease: they are stopped, or the others cannot reach them.
fn lost_nodes<'a>(
    control: &'a Control,
    scopes: &'a ReadScopes,
    restored: &'a [NodeId],
    members: &'a [Member],
) -> impl Iterator<Item = ClusterProblem> + 'a {
    let lost = control.nodes().filter(|node| node.lease_until.is_none() && !restored.contains(&node.id));
    lost.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).map(|node| {
        let (severity, advice) = if members.iter().any(|member| member.node_id == node.id && !member.is_voter) {
            (Severity::Warning, "It has no vote, so this costs no fault tolerance. If it does not return, remove it: muster cluster remove.")
        } else {
            (Severity::Critical, "If its disk is lost, replace it: muster cluster replace.")
        };
        let detail = format!(
            "Node {} does not run, or the other nodes cannot reach it. Start it, or check its network. {advice}",
            node.name
        );
        ClusterProblem { node: Some(node.name.to_string()), ..ClusterProblem::new(ProblemKind::LostNode, severity, node.lease_changed_at, detail) }
    })
}

/// Returns the faults that running nodes have reported of their interfaces to a Wazuh manager.
fn manager_interfaces<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let running = control.nodes().filter(|node| node.lease_until.is_some());
    running.filter(|node| scopes.nodes.allows(Resource::Node(&node.name))).flat_map(|node| {
        let faults = control.notifications().node(node.id).and_then(|facts| facts.faults.as_deref());
        faults.unwrap_or_default().iter().map(|fault| ClusterProblem {
            node: Some(node.name.to_string()),
            interface: Some(fault.interface.to_string()),
            ..ClusterProblem::new(
                ProblemKind::ManagerInterface,
                Severity::Critical,
                fault.since,
                format!("Node {}: {}", node.name, fault.detail),
            )
        })
    })
}

/// Returns the groups whose `agent.conf` agents reject. Their members keep their old settings.
fn rejected_files<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let path = FilePath::agent_conf();
    let readable = control.groups().filter(|group| scopes.groups.allows(Resource::Group(&group.name)));
    readable.filter_map(move |group| {
        let file = control.files().get(&group.name, &path)?;
        let error = findings(&file.content).into_iter().find(|finding| finding.is_fatal)?;
        let detail =
            format!("Agents reject agent.conf of group {}: line {}, {}", group.name, error.line, error.message);
        Some(ClusterProblem {
            group: Some(group.name.to_string()),
            ..ClusterProblem::new(ProblemKind::RejectedFile, Severity::Warning, group.files_changed_at, detail)
        })
    })
}

/// Returns the commands that failures have stopped since yesterday, unless a retry has succeeded.
fn stopped_commands<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let stopped = control.commands().rev().filter(move |command| command.was_stopped_recently(control.clock()));
    stopped.filter(move |command| !retried::is_retried(command, control)).filter_map(move |command| {
        let head = &command.head;
        let cause = match head.state {
            _ if head.configuration.is_some() => return None, // It is listed as a change that was rolled back.
            RolloutState::Stopped(StopCause::Failures) => "too many agents failed",
            RolloutState::Stopped(StopCause::Canary) => "a canary agent failed",
            _ => return None,
        };
        ReadableCommand::of(command, control, scopes)?; // The caller may read at least one of the agents.
        let detail =
            format!("Command {} ({}) stopped, because {cause}.", head.id, head.kind.as_str().replace('_', " "));
        Some(ClusterProblem {
            command: Some(head.id.get()),
            ..ClusterProblem::new(ProblemKind::StoppedCommand, Severity::Warning, stopped_at(command), detail)
        })
    })
}

/// Returns when a command stopped. Its unsent deliveries were cancelled then. Without any, its last failure counts.
fn stopped_at(command: &Command) -> Option<Timestamp> {
    let deliveries = || command.deliveries.values();
    let cancelled = deliveries().find(|delivery| delivery.stage == Stage::Cancelled).map(|delivery| delivery.since);
    cancelled
        .or_else(|| deliveries().filter(|delivery| delivery.stage.is_failure()).map(|delivery| delivery.since).max())
}

/// Returns the agents that may have a problem and that the caller may read, in order of their ids.
fn troubled_agents<'a>(control: &'a Control, scopes: &ReadScopes, index: Option<&IndexCache>) -> Vec<&'a Agent> {
    let agents = control.agents();
    let mut troubled: Vec<&Agent> = match index.and_then(|index| index.get(control, Content::Classes)) {
        Some(index) => index.troubled().filter_map(|id| agents.get(id)).map(|agent| &**agent).collect(),
        None => agents.iter().map(|agent| &**agent).filter(|agent| may_be_troubled(agent)).collect(),
    };
    troubled.retain(|agent| scopes.agents.allows(agent.as_resource()));
    troubled
}

/// Returns the agents that refused their group files. They are one problem, because it usually concerns a whole group.
fn refused_files(control: &Control, agents: &[&Agent]) -> Option<ClusterProblem> {
    let mut refusing = agents.iter().filter_map(|agent| Some((agent, agent.info.refused()?)));
    let (agent, refused) = refusing.next()?;
    let count = 1 + refusing.count();
    let refusing = agents.iter().filter(|agent| agent.info.refused().is_some());
    let since = refusing.filter_map(|agent| control.files_due_since(agent).or_else(|| agent.disconnected_at())).min();
    let example = format!("{} refused {}", agent.name, refused.part);
    let detail = format!("Agents that refused their group files: {count}. They keep their old settings. {example}.");
    Some(ClusterProblem {
        agent: Some(agent.id.to_string()),
        count: Some(count),
        ..ClusterProblem::new(ProblemKind::RefusedFiles, Severity::Warning, since, detail)
    })
}

/// Returns the agents whose key another machine uses too.
fn key_conflicts<'a>(control: &'a Control, agents: &'a [&Agent]) -> impl Iterator<Item = ClusterProblem> + 'a {
    agents.iter().filter_map(|agent| {
        let conflict = agent.key_conflict.as_deref().filter(|conflict| conflict.is_current(control.clock()))?;
        let detail =
            format!("The machine at {} uses the key of agent {} too. Enroll it again.", conflict.peer, agent.name);
        Some(ClusterProblem {
            agent: Some(agent.id.to_string()),
            ..ClusterProblem::new(ProblemKind::KeyConflict, Severity::Critical, Some(conflict.since), detail)
        })
    })
}

/// Returns the agents that connect again and again. They are one problem, because many of them usually have one cause.
fn flapping_agents(control: &Control, agents: &[&Agent]) -> Option<ClusterProblem> {
    let agents = flapping::flapping(control, agents.iter().copied());
    let first = agents.first()?;
    let detail = if agents.len() == 1 {
        format!("Agent {} connects again and again. Its ossec.log has the reason.", first.name)
    } else {
        let names: Vec<&str> = agents.iter().take(NAMED_AGENTS).map(|agent| agent.name.as_str()).collect();
        let more = if agents.len() > NAMED_AGENTS { " and others" } else { "" };
        let (count, names) = (agents.len(), names.join(", "));
        format!("{count} agents connect again and again: {names}{more}. Their ossec.log has the reason.")
    };
    let since = agents.iter().filter_map(|agent| agent.history.newest_first().last()).map(|change| change.at).min();
    Some(ClusterProblem {
        agent: Some(first.id.to_string()),
        count: Some(agents.len()),
        ..ClusterProblem::new(ProblemKind::FlappingAgent, Severity::Warning, since, detail)
    })
}

/// Returns the retention policies that wait for a confirmation.
fn paused_policies<'a>(control: &'a Control, scopes: &'a ReadScopes) -> impl Iterator<Item = ClusterProblem> + 'a {
    let paused = control.retention().states().filter(|state| state.paused_since.is_some());
    paused.filter(|state| is_visible(&state.policy, &scopes.agents)).map(|state| {
        let group = state.policy.group.as_ref().map(ToString::to_string);
        let detail = format!(
            "The retention policy for {} is paused: it would remove too many agents, or the cluster was down for a day. Confirm or change it.",
            group.as_deref().unwrap_or("all agents")
        );
        ClusterProblem { group, ..ClusterProblem::new(ProblemKind::PausedRetention, Severity::Warning, state.paused_since, detail) }
    })
}

#[cfg(test)]
mod tests;
