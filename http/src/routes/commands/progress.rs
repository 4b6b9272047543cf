//! `GET /v1/commands/{id}/progress`: all deliveries of a command, small enough to be read every second.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::commands::{CommandProgress, ReasonCount};
use muster_control::{CommandId, Delivery, Stage, Timestamp};
use muster_raft::View;

use super::representation::{ReadableCommand, delivery_reason};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::read_scopes::ReadScopes;

/// Returns the stage of each delivery that the caller may read, and counts the reasons.
pub(in crate::routes) async fn progress(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(id): PathParams<CommandId>,
    _: Params<NoParams>,
) -> Result<ApiResponse<CommandProgress>, Problem> {
    let scopes = ReadScopes::of(caller.permissions());
    let known = caller.view.control.command(id);
    let (agents, cost) = known.map_or((0, 0), |command| (command.deliveries.len(), super::wait::scan_cost(command)));
    let read = move |view: &View| {
        let command = view.control.command(id).and_then(|command| ReadableCommand::of(command, &view.control, &scopes));
        let command = command.ok_or_else(|| Problem::unknown_command().at(view.index))?;
        let has_kinds = view.control.command(id).is_some_and(|command| command.head.canaries().is_some());
        let (mut cells, mut reasons) = (Vec::with_capacity(agents), BTreeMap::new());
        for (agent, delivery) in command.deliveries(&view.control) {
            cells.push(((delivery.is_canary.is_none(), started_at(delivery)), agent.get(), delivery.stage.index()));
            if let Some(reason) = &delivery.reason {
                *reasons.entry((delivery.stage.as_str(), delivery_reason(reason))).or_insert(0) += 1;
            }
        }
        cells.sort_unstable_by_key(|&((follows, started), agent, _)| (follows, started.is_none(), started, agent));
        let count = |((stage, reason), agents): ((&str, _), usize)| ReasonCount { stage: stage.into(), reason, agents };
        let mut legend = Stage::ALL;
        legend.sort_by_key(|stage| stage.index());
        let progress = CommandProgress {
            command: command.to_api(),
            agents: cells.iter().map(|&(_, agent, _)| agent).collect(),
            canaries: has_kinds.then(|| cells.partition_point(|&((follows, _), ..)| !follows)),
            stages: cells.iter().map(|&(_, _, stage)| char::from(b'a' + stage as u8)).collect(),
            legend: legend.iter().map(|stage| stage.as_str().into()).collect(),
            reasons: reasons.into_iter().map(count).collect(),
            index: view.index.get(),
        };
        ApiResponse::new(view.index, &progress)
    };
    app.scan(caller.view, cost, read).await
}

/// Returns the time at which a delivery got its turn, as far as the state has it. `None` if it had no turn.
fn started_at(delivery: &Delivery) -> Option<Timestamp> {
    let had_turn = !matches!(delivery.stage, Stage::Held | Stage::Cancelled | Stage::Expired);
    delivery.sent_at.or(had_turn.then_some(delivery.since))
}
