//! `POST /v1/commands`, and `POST /v1/commands/{id}/` with `pause`, `resume`, `cancel` or `override-windows`.

mod deadline;
mod dry_run;
pub(crate) mod request;
mod restage;
pub(crate) mod retry;

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::commands::{CommandIssued, CreateCommand, CreateCommandResult, NewCommand};
use muster_control::{
    Action, Agent, AgentId, Change, CommandId, ControlRollout, Outcome, RollOut, RolloutAction, Selector,
};
use muster_raft::{Proposed, View};
use serde_json::Value;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::propose::unexpected;
use crate::extract::write_context::WriteContext;
use crate::openapi::schema;
use crate::request::declared::QueryOf;
use crate::request::params::{NoParams, Params, PathParams, Segment};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::problem::Problem;
use crate::routes::agents;
use crate::routes::agents::filter::Filter;
use crate::routes::agents::selection::possible;
use crate::routes::commands::{migration, packages, windows};
use request::{TargetSpec, to_change};

/// Issues a command with a rollout plan, or returns its dry run.
///
/// The node evaluates a query before it proposes the change. The query is not evaluated again when the change is
/// applied, so agents that change in between stay selected or unselected. Permissions, and whether an agent can receive
/// the command, are checked when the change is applied.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<CreateCommand>,
    Json(body): Json<NewCommand>,
) -> Result<ApiResponse<CreateCommandResult>, Problem> {
    let request = serde_json::to_vec(&body).map_err(|error| Problem::internal(&error))?;
    let has_deadline = body.deadline.is_some();
    let mode = windows::mode(body.override_windows, has_deadline);
    let (mut roll_out, selection) = to_change(body, writer.user(), app.manager_version(), app.replica().now())?;
    roll_out.plan.windows = mode;
    let action = roll_out.issue.kind.action();
    let writer = if let TargetSpec::Query(_, query) = &selection { writer.selected_by(query) } else { writer };
    let writer = if query.dry_run { writer.without_key() } else { writer };
    let mut failures = FailedItems::default();
    roll_out.issue.selector = match selection {
        TargetSpec::Selector(selector) => selector,
        TargetSpec::Listed(agents) => {
            let list = writer.resolve_all(&app, agents).await?;
            Selector::Agents(possible(&app, &writer, list, action, &mut failures).await?)
        }
        TargetSpec::Query(filter, _) => Selector::Among(matching_agents(&app, &writer, action, *filter).await?),
    };
    start(&app, writer, &request, roll_out, has_deadline, failures, query.dry_run).await
}

/// Checks an upgrade, and issues the command or returns its dry run. `request` identifies it for an idempotency key.
/// `has_deadline` says that the client has chosen the deadline.
async fn start(
    app: &App,
    writer: WriteContext,
    request: &[u8],
    mut roll_out: RollOut,
    has_deadline: bool,
    mut failures: FailedItems,
    dry_run: bool,
) -> Result<ApiResponse<CreateCommandResult>, Problem> {
    let requested = roll_out.issue.selector.clone();
    let checked = migration::check(app, &writer, &roll_out.issue, roll_out.plan.offline).await?;
    let obstacles = checked.map(|checked| checked.narrow(&mut roll_out.issue.selector, &mut failures).into());
    let warnings = packages::check(app, &writer, &mut roll_out, &mut failures).await?;
    if !has_deadline {
        deadline::fit_to_targets(app, &writer, &mut roll_out).await?;
    }
    if dry_run {
        let caller = writer.read(app).await?;
        let permissions = caller.permissions().clone();
        let agents = caller.view.control.agents().len();
        let result = move |view: &View| {
            let result = dry_run::result(view, &roll_out, &permissions, failures, &warnings, obstacles)?;
            ApiResponse::new(view.index, &CreateCommandResult::DryRun(result))
        };
        return app.scan(caller.view, agents, result).await;
    }
    super::count_selected(app, &writer, &mut roll_out.issue, requested, Some(roll_out.plan)).await?;
    let Proposed { index, outcome } = app.propose_for(writer, request, Change::RollOut(roll_out)).await?;
    let (command, targets, refused) = match outcome {
        Outcome::Issued(issued) => (issued.command, issued.targets.len(), issued.refused),
        Outcome::IssuedUnderKey(issued) => (issued.command, issued.targets as usize, issued.refused),
        other => return Err(unexpected(other, index)),
    };
    failures.add_agents(&refused);
    let issued = CommandIssued {
        command: command.get(),
        targets,
        total_failed_items: failures.len(),
        failed_items: failures.to_vec(),
        obstacles,
        index: index.get(),
    };
    Ok(ApiResponse::new(index, &CreateCommandResult::Issued(issued))?.with_command(command))
}

/// Returns the agents that match the filter, from a linearizable read. Only agents that the caller may read and command
/// are tested, so a query reveals nothing about others.
///
/// # Errors
/// If the caller may read or command no agent. This is checked before any agent is read.
async fn matching_agents(
    app: &App,
    writer: &WriteContext,
    action: Action,
    filter: Filter,
) -> Result<Vec<AgentId>, Problem> {
    let caller = writer.read(app).await?;
    let scopes = [caller.scope(action), caller.scope(Action::AgentRead)];
    if let Some(empty) = scopes.iter().find(|scope| scope.has_no_agent()) {
        return Err(Problem::denied(empty.action()).at(caller.view.index).before_change());
    }
    let agents = caller.view.control.agents().len();
    let select = move |view: &View| {
        let is_allowed = |agent: &&Agent| scopes.iter().all(|scope| scope.allows(agent.as_resource()));
        let agents = view.control.agents().iter().map(|agent| &**agent).filter(is_allowed);
        Ok(agents::list::split(&view.control, agents, &filter).0)
    };
    app.scan(caller.view, agents, select).await.map_err(Problem::before_change)
}

/// Pauses, resumes or cancels a command, or lets it override maintenance windows.
pub(in crate::routes) async fn control(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams((command, action)): PathParams<(CommandId, RolloutAction)>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let index = app.propose_whole(writer, Change::ControlRollout(ControlRollout { command, action })).await?;
    let done = match action {
        RolloutAction::Pause => "paused",
        RolloutAction::Resume => "resumed",
        RolloutAction::Cancel => "cancelled",
        RolloutAction::OverrideWindows => "no longer bound to maintenance windows",
    };
    Ok(ApiResponse::new(index, &Confirmation::new(format!("Command {command} is {done}.")))?.with_command(command))
}

/// Unknown words return 404.
impl Segment for RolloutAction {
    fn parse(text: &str) -> Result<Self, Problem> {
        match text {
            "pause" => Ok(Self::Pause),
            "resume" => Ok(Self::Resume),
            "cancel" => Ok(Self::Cancel),
            "override-windows" => Ok(Self::OverrideWindows),
            _ => Err(Problem::no_route()),
        }
    }

    fn schema() -> Value {
        schema::words(["pause", "resume", "cancel", "override-windows"])
    }
}
