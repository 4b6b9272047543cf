//! Restart and reconnect commands. Each is one change, which resolves its targets when it is applied. The requests do
//! not wait for the agents.

pub(crate) mod active_response;
pub(crate) mod affected;
pub(crate) mod agent_deliveries;
mod migration;
pub(crate) mod packages;
pub(crate) mod progress;
pub(crate) mod representation;
mod rollback;
pub(crate) mod rollout;
pub(super) mod scans;
pub(crate) mod staged_version;
pub(crate) mod status;
pub(crate) mod task;
pub(crate) mod task_list;
pub(crate) mod task_status;
pub(crate) mod upgrades;
pub(crate) mod wait;
pub(crate) mod windows;

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{
    Action, ActiveResponse, Change, CommandKind, GroupName, IssueCommand, Issued, IssuedUnderKey, LogIndex, Outcome,
    Refusal, Selector, Shared,
};
use muster_raft::Proposed;

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::write_context::WriteContext;
use crate::request::params::{AgentList, AgentRef, FromQuery, NoParams, NodeRef, Params, PathParams};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::selection::possible;

const RESTART: ResultMessages = ResultMessages {
    all: "Restart command was sent to all agents",
    some: "Restart command was not sent to some agents",
    none: "Restart command was not sent to any agent",
};

const RECONNECT: ResultMessages = ResultMessages {
    all: "Force reconnect command was sent to all agents",
    some: "Force reconnect command was not sent to some agents",
    none: "Force reconnect command was not sent to any agent",
};

/// A command without its targets.
pub(super) struct CommandSpec {
    pub(super) kind: CommandKind,
    /// The program to run. Only active responses have it.
    pub(super) active_response: Option<Shared<ActiveResponse>>,
}

impl From<CommandKind> for CommandSpec {
    fn from(kind: CommandKind) -> Self {
        Self { kind, active_response: None }
    }
}

/// Targets of a command: the listed agents, or all without a list.
pub(super) struct Targets(pub(super) Option<AgentList>);

impl FromQuery for Targets {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        AgentList::take(query, "agents_list").map(Self)
    }
}

/// Restarts the listed agents, or all active ones.
pub(super) async fn restart(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(Targets(list)): Params<Targets>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    to_agents(&app, writer, (CommandKind::Restart.into(), RESTART), list).await
}

/// Restarts one agent.
pub(super) async fn restart_one(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentRef>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    to_agents(&app, writer, (CommandKind::Restart.into(), RESTART), Some(AgentList::new([agent]))).await
}

/// Restarts the active members of a group.
pub(super) async fn restart_group(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let Proposed { index, outcome } = issue(&app, writer, CommandKind::Restart.into(), Selector::Group(group)).await?;
    match with_targets(&app, index, outcome).await? {
        Outcome::Issued(issued) => respond(index, &issued, FailedItems::default(), RESTART),
        other => Err(unexpected(other, index)),
    }
}

/// Restarts the active agents of a node.
pub(super) async fn restart_node(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(NodeRef(name)): PathParams<NodeRef>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let unknown = |index| {
        let mut failures = FailedItems::default();
        failures.add(ErrorCode::UnknownNode, &name);
        ApiResponse::items(index, Vec::new(), &failures, RESTART)
    };
    let Ok(node) = name.parse() else {
        let caller = writer.read(&app).await?;
        if !caller.scope(Action::ClusterRead).allows_unknown_node() {
            return Err(Problem::denied(Action::ClusterRead).at(caller.view.index));
        }
        return unknown(caller.view.index);
    };
    let Proposed { index, outcome } = issue(&app, writer, CommandKind::Restart.into(), Selector::Node(node)).await?;
    match with_targets(&app, index, outcome).await? {
        Outcome::Issued(issued) => respond(index, &issued, FailedItems::default(), RESTART),
        Outcome::Refused(Refusal::UnknownNode) => unknown(index),
        other => Err(unexpected(other, index)),
    }
}

/// Makes the listed agents, or all active ones, close their connection and reconnect.
pub(super) async fn reconnect(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(Targets(list)): Params<Targets>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    to_agents(&app, writer, (CommandKind::Reconnect.into(), RECONNECT), list).await
}

/// Issues a command for the listed agents, or for all active ones, and returns the result for each agent.
pub(super) async fn to_agents(
    app: &App,
    writer: WriteContext,
    (spec, messages): (CommandSpec, ResultMessages),
    list: Option<AgentList>,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let mut failures = FailedItems::default();
    let action = spec.kind.action();
    let selector = match list {
        None => Selector::All,
        Some(list) if list.ids.is_empty() => {
            let caller = writer.read(app).await?;
            let listed = list.permitted(&caller.view.control, &caller.scope(action), &mut failures)?;
            listed.beyond.iter().for_each(|id| failures.add(ErrorCode::UnknownAgent, id));
            return ApiResponse::items(caller.view.index, Vec::new(), &failures, messages);
        }
        Some(list) => Selector::Agents(possible(app, &writer, list, action, &mut failures).await?),
    };
    let is_implicit = selector == Selector::All;
    let Proposed { index, outcome } = issue(app, writer, spec, selector).await?;
    match with_targets(app, index, outcome).await? {
        Outcome::Issued(issued) => respond(index, &issued, failures, messages),
        // The caller may command no agent, so "all" is an empty set.
        Outcome::Refused(Refusal::Denied(_)) if is_implicit => {
            ApiResponse::items(index, Vec::new(), &failures, messages)
        }
        other => Err(unexpected(other, index)),
    }
}

async fn issue(app: &App, writer: WriteContext, spec: CommandSpec, selector: Selector) -> Result<Proposed, Problem> {
    let CommandSpec { kind, active_response } = spec;
    let send_within = app.settings().send_within.into();
    let issue = IssueCommand::new(kind, selector, Some(writer.user().clone()), send_within);
    app.propose(writer, Change::IssueCommand(IssueCommand { active_response, ..issue })).await
}

/// Adds the targets of a command with an idempotency key. Its outcome does not list them, because it is stored for a day.
///
/// # Errors
/// Those of [`App::view_after`], or if the state no longer contains the command.
pub(super) async fn with_targets(app: &App, index: LogIndex, outcome: Outcome) -> Result<Outcome, Problem> {
    let Outcome::IssuedUnderKey(IssuedUnderKey { command, refused, .. }) = outcome else { return Ok(outcome) };
    let view = app.view_after(index).await?;
    let forgotten = || Problem::from_refusal(Refusal::OutcomeEvicted, view.index);
    let known = view.control.command(command).ok_or_else(forgotten)?;
    let targets = known.deliveries.keys().copied().collect();
    Ok(Outcome::Issued(Issued { command, targets, refused, first_task: known.head.first_task() }))
}

/// Returns the result for each agent, including those that failed before the command was issued.
fn respond(
    index: LogIndex,
    issued: &Issued,
    mut failures: FailedItems,
    messages: ResultMessages,
) -> Result<ApiResponse<Items<String>>, Problem> {
    failures.add_agents(&issued.refused);
    Ok(ApiResponse::agents(index, &issued.targets, &failures, messages)?.with_command(issued.command))
}

/// Notes how many agents the user has `requested`, if the checks of an upgrade have narrowed the selector since. The agents
/// that are left out then count as skipped.
async fn count_selected(
    app: &App,
    writer: &WriteContext,
    issue: &mut IssueCommand,
    requested: Selector,
    plan: Option<muster_control::RolloutPlan>,
) -> Result<(), Problem> {
    if issue.selector != requested {
        let caller = writer.read(app).await?;
        let (whole, permissions) =
            (IssueCommand { selector: requested, ..issue.clone() }, caller.permissions().clone());
        let agents = caller.view.control.agents().len();
        let count =
            move |view: &muster_raft::View| Ok(view.control.count_selected(&whole, plan.as_ref(), &permissions));
        issue.selected = app.scan(caller.view, agents, count).await.map_err(Problem::before_change)?;
    }
    Ok(())
}
