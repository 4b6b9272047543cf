//! `POST /v1/commands/{id}/retry`: a new command for the agents for which an earlier one failed.

use std::sync::Arc;

use axum::extract::State;
use muster_api::commands::{self as api, CreateCommandResult, RetryCommand, RetryQuery};
use muster_control::{
    AgentId, CommandHead, CommandId, CommandKind, IssueCommand, Offline, RollOut, RolloutPlan, Selector, Stage,
    Timestamp,
};
use muster_raft::View;

use super::request::SEND_WITHIN;
use super::{restage, start};
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::params::PathParams;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::problem::Problem;
use crate::routes::commands::representation::ReadableCommand;
use crate::routes::commands::windows;
use crate::routes::read_scopes::ReadScopes;

/// Issues the command again for its failed deliveries, as far as the caller may read them. The earlier command does not
/// change.
pub(in crate::routes) async fn retry(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(id): PathParams<CommandId>,
    QueryOf(RetryQuery { dry_run, cancelled, offline, override_windows }): QueryOf<RetryCommand>,
    _: NoBody,
) -> Result<ApiResponse<CreateCommandResult>, Problem> {
    let offline = offline.map(|offline| if offline == api::Offline::Wait { Offline::Wait } else { Offline::Fail });
    let caller = writer.read(&app).await?;
    if caller.view.control.command(id).is_some_and(|command| command.head.configuration().is_some()) {
        return restage::restage(&app, writer, caller, id, dry_run, override_windows).await;
    }
    let (scopes, user, now) = (ReadScopes::of(caller.permissions()), writer.user().clone(), app.replica().now());
    let cost = caller.view.control.command(id).map_or(0, |command| command.deliveries.len());
    let repeat = move |view: &View| {
        let (control, unknown) = (&view.control, || Problem::unknown_command().at(view.index));
        let command = control.command(id).ok_or_else(unknown)?;
        let deliveries = ReadableCommand::of(command, control, &scopes).ok_or_else(unknown)?.deliveries(control);
        if command.head.kind() == CommandKind::ActiveResponse {
            return Err(Problem::conflict("an active response cannot be retried: send it again").at(view.index));
        }
        let is_repeated = |stage: Stage| stage.is_failure() || (cancelled && stage == Stage::Cancelled);
        let agents = deliveries.filter(|(_, delivery)| is_repeated(delivery.stage)).map(|(agent, _)| agent);
        let agents: Vec<AgentId> = agents.filter(|agent| control.agents().get(*agent).is_some()).collect();
        if agents.is_empty() {
            return Err(Problem::conflict(format!("command {id} has no failed agents to retry")).at(view.index));
        }
        let plan = plan(&command.head, offline, now);
        let issue =
            IssueCommand::new(command.head.kind(), Selector::Agents(agents), Some(user), plan.deadline.since(now));
        Ok(RollOut { issue: IssueCommand { upgrade: command.head.shared_upgrade(), ..issue }, plan })
    };
    let mut roll_out = app.scan(caller.view, cost, repeat).await.map_err(Problem::before_change)?;
    roll_out.plan.windows = windows::mode(override_windows, false);
    let request = format!("retry {id} {cancelled} {offline:?}{}", if override_windows { " override" } else { "" });
    start(&app, writer, request.as_bytes(), roll_out, false, FailedItems::default(), dry_run).await
}

/// Returns the plan of the earlier command for a start at `now`. The new command gets as much time, and at least the
/// default.
fn plan(earlier: &CommandHead, offline: Option<Offline>, now: Timestamp) -> RolloutPlan {
    let plan = earlier.rollout.as_ref().map(|rollout| rollout.plan);
    let began = plan.and_then(|plan| plan.not_before).map_or(earlier.issued_at, |begin| begin.max(earlier.issued_at));
    RolloutPlan {
        max_in_flight: plan.and_then(|plan| plan.max_in_flight),
        stop_after: plan.and_then(|plan| plan.stop_after),
        canaries: plan.map_or(0, |plan| plan.canaries),
        not_before: None,
        deadline: now.plus(earlier.send_before.since(began)).max(now.plus(SEND_WITHIN)),
        offline: offline.or(plan.map(|plan| plan.offline)).unwrap_or(Offline::Fail),
        windows: None,
    }
}
