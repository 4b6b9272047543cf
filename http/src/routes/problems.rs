//! `GET /v1/problems`: what needs the attention of an operator. The crate `muster-problems` defines the kinds.

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_api::problems::{AdviceStep, ClusterProblem, ListProblems, ProblemAdvice, Problems};
use muster_control::{Agent, Control, FilePath, Status as AgentStatus};
use muster_problems::{Candidates, Facts, Installation, Kind, Member, Reader, Step};
use muster_raft::{Status, View};

use crate::agent_index::{Facet, IndexCache};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::Page;
use crate::request::declared::QueryOf;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::groups::agent_conf;

/// Number of problems in the diagnostics of a node.
const MAX_WITHOUT_PAGE: usize = 1_000;

/// Lists the problems, the most serious first. Within a severity, those that can concern many agents come last.
pub(super) async fn problems(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(page): QueryOf<ListProblems>,
) -> Result<ApiResponse<Problems>, Problem> {
    let reader = Reader::new(caller.permissions(), Some(caller.author()));
    let may_be_stale = caller.require_linearizable().is_err();
    let index = caller.view.index;
    ApiResponse::new(index, &find(&app, caller.view, may_be_stale, reader, Some(page.into())).await?)
}

/// Returns the problems that a reader may see. Without a page, it returns at most [`MAX_WITHOUT_PAGE`].
pub(super) async fn find(
    app: &App,
    view: View,
    may_be_stale: bool,
    reader: Reader,
    page: Option<Page>,
) -> Result<Problems, Problem> {
    let config = app.config();
    let (limits, has_single_sign_on) = (config.problem_limits.clone(), config.oidc.is_some());
    let disconnects_first = limits.shortest_silence().is_some_and(|limit| limit >= config.manager.disconnection_time);
    let status = app.replica().status();
    let members = members(&status);
    let installation = config.host.as_ref().map_or(Installation::Packages, |host| host.installation());
    let cost = cost(&view.control);
    let index = app.index_for_scan(cost);
    app.scan(view, cost, move |view: &View| {
        let control = &*view.control;
        let mut facts = Facts::new(control, &members, &limits, control.clock());
        facts.reader = reader;
        facts.lacks_quorum = may_be_stale && status.leader.is_none();
        facts.has_single_sign_on = has_single_sign_on;
        facts.candidates = index.and_then(|index| candidates(control, &index, disconnects_first)).unwrap_or_default();
        let found = muster_problems::list(&facts);
        let listed: Vec<_> = match page {
            Some(page) => page.of(found.iter()).collect(),
            None => found.iter().take(MAX_WITHOUT_PAGE).collect(),
        };
        let convert =
            |(kind, problem): &(&Kind, _)| to_api(kind, problem, installation, peer_address(problem, control, &status));
        let problems = listed.into_iter().map(convert).collect();
        let complete = facts.reader.reads_everything(control);
        Ok(Problems { problems, total: found.len(), complete, index: view.index.get() })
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
        .saturating_add(control.security().api_keys().count())
        .saturating_add(agent_conf::cost(bytes))
        .saturating_add(App::bytes_cost(control.unsummed_bytes()))
}

fn members(status: &Status) -> Vec<Member> {
    let members = status.members.iter().map(|member| Member {
        node: member.node_id,
        is_voter: member.is_voter,
        health: member.health.clone(),
        is_restored: status.restored.contains(&member.node_id),
    });
    members.collect()
}

/// Selects the agents that the search has to read. With `disconnects_first`, no active agent can be silent.
fn candidates(control: &Control, index: &IndexCache, disconnects_first: bool) -> Option<Candidates> {
    let index = index.get(control)?;
    let active = index.by_class(Facet::Connection, |agent| agent.shown_status() == AgentStatus::Active);
    // While a version is staged, members of a class can have different files.
    let is_staged = |agent: &Agent| agent.groups.iter().any(|group| control.staged_version(group).is_some());
    let unsynced = active.and(index.by_class(Facet::Files, |agent| is_staged(agent) || !control.is_synced(agent)));
    let is_away = |agent: &Agent| !matches!(agent.shown_status(), AgentStatus::Active | AgentStatus::NeverConnected);
    let away = disconnects_first.then(|| index.by_class(Facet::Connection, is_away));
    Some(Candidates {
        troubled: Some(index.troubled().collect()),
        unsynced: Some(index.ids(&unsynced).collect()),
        quiet: away.map(|rows| index.ids(&rows).collect()),
    })
}

/// Returns the peer address of the node that has a problem.
fn peer_address<'a>(problem: &muster_problems::Problem, control: &Control, status: &'a Status) -> Option<&'a str> {
    let node = control.nodes().find(|node| Some(&node.name) == problem.node.as_ref())?;
    Some(&status.members.iter().find(|member| member.node_id == node.id)?.address)
}

fn to_api(
    kind: &Kind,
    problem: &muster_problems::Problem,
    installation: Installation,
    peer_address: Option<&str>,
) -> ClusterProblem {
    let advice = problem.advice.unwrap_or(&kind.advice);
    let step = |step: &Step| AdviceStep {
        text: step.text.to_owned(),
        command: installation.fill(&problem.fill(step.command), peer_address),
    };
    let mut steps: Vec<AdviceStep> = advice.steps_for(installation).map(step).collect();
    if let Some(last) = steps.last_mut() {
        last.text = format!("{} See {} for details.", last.text, kind.manual);
    }
    ClusterProblem {
        kind: kind.name.to_owned(),
        severity: problem.severity.as_str().into(),
        since: problem.since.map(ApiTimestamp::millis),
        count: problem.count,
        node: problem.node.as_ref().map(ToString::to_string),
        interface: problem.interface.as_ref().map(ToString::to_string),
        group: problem.group.as_ref().map(ToString::to_string),
        command: problem.command.map(|id| id.get()),
        agent: problem.agent.map(|id| id.to_string()),
        detail: problem.detail.clone(),
        advice: ProblemAdvice {
            action: advice.action.to_owned(),
            steps,
            page: advice.page.map(|page| problem.fill(page)),
        },
    }
}

#[cfg(test)]
mod tests;
