//! `GET /v1/commands`, `GET /v1/commands/{id}`

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_api::commands::{CommandDeliveries, CommandDelivery, Commands, GetCommand, ListCommands};
use muster_control::{AgentId, Command, CommandId, Control, Stage};
use muster_raft::View;

use super::representation::{ReadableCommand, delivery_state};
use super::rollback::Rollback;
use super::wait;
use super::windows::waiting_in;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::Page;
use crate::request::declared::{QueryOf, each};
use crate::request::params::PathParams;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::read_scopes::ReadScopes;

/// Lists the stored commands, newest first. Commands for which the caller may read no agent are left out.
pub(in crate::routes) async fn commands(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<ListCommands>,
) -> Result<ApiResponse<Commands>, Problem> {
    let scopes = ReadScopes::of(caller.permissions());
    let reads_all = scopes.agents.has_all_agents();
    let scanned = caller.view.control.commands().filter(|command| !reads_all || wait::is_idle(command));
    let cost = scanned.map(|command| wait::scan_cost(command)).sum();
    let list = move |view: &View| {
        let is_selected = |command: &&Arc<Command>| {
            query.kind.as_ref().is_none_or(|kind| command.head.kind().as_str() == kind.as_str())
                && query.finished.is_none_or(|finished| command.is_finished() == finished)
                && query.triggered.is_none_or(|triggered| command.head.triggered().is_some() == triggered)
        };
        let selected = view.control.commands().rev().filter(is_selected);
        let found: Vec<ReadableCommand<'_>> =
            selected.filter_map(|command| ReadableCommand::of(command, &view.control, &scopes)).collect();
        let commands = Page::from(query.page).of(found.iter()).map(ReadableCommand::to_api).collect();
        ApiResponse::new(view.index, &Commands { commands, total: found.len(), index: view.index.get() })
    };
    app.scan(caller.view, cost, list).await
}

/// Returns the end of the time for evidence. It is `None` if the agent's queue does not contain the command, or if it was
/// not sent.
fn prove_by(control: &Control, command: CommandId, agent: AgentId) -> Option<ApiTimestamp> {
    let head = control.delivery_queue(agent)?.head()?;
    let sent = head.sent().filter(|_| head.commands().any(|id| id == command))?;
    Some(ApiTimestamp::millis(sent.prove_by))
}

/// Returns a command with its deliveries, sorted by agent.
pub(in crate::routes) async fn command(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(id): PathParams<CommandId>,
    QueryOf(query): QueryOf<GetCommand>,
) -> Result<ApiResponse<CommandDeliveries>, Problem> {
    let agents = caller.resolve_all(each("agents_list", &query.agents_list)?)?;
    let (agents, page) = ((!query.agents_list.is_empty()).then_some(agents), Page::from(query.page));
    let stages: Vec<Stage> = Stage::ALL.into_iter().filter(|it| query.stage.contains(&it.as_str().into())).collect();
    let scopes = ReadScopes::of(caller.permissions());
    let unknown = |index| Problem::unknown_command().at(index);
    let control = &caller.view.control;
    let known = control.command(id).ok_or_else(|| unknown(caller.view.index))?;
    let checksums = Rollback::of(known, control).map_or(0, |_| App::bytes_cost(control.unsummed_bytes()));
    let cost = wait::scan_cost(known) + checksums;
    app.scan(caller.view, cost, move |view| {
        let Some(command) = view.control.command(id) else { return Err(Problem::internal(&"missing command")) };
        let Some(head) = ReadableCommand::of(command, &view.control, &scopes) else { return Err(unknown(view.index)) };
        let is_selected = |stage: Stage| stages.is_empty() || stages.contains(&stage);
        let listed: Option<BTreeSet<AgentId>> = agents.as_ref().map(|list| list.ids.iter().copied().collect());
        let found = || {
            head.deliveries(&view.control).filter(|(agent, delivery)| {
                is_selected(delivery.stage) && listed.as_ref().is_none_or(|listed| listed.contains(agent))
            })
        };
        let total = if listed.is_some() { found().count() } else { head.count(is_selected) };
        let rollback = Rollback::of(command, &view.control);
        let deliveries = page.of(found()).map(|(agent, delivery)| {
            let reports = rollback.and_then(|rollback| rollback.reports(agent, delivery));
            let test = view.control.staged_test(agent).filter(|test| test.command == id);
            let silent = test.iter().flat_map(|test| test.silent.iter());
            CommandDelivery {
                delivery: delivery_state(agent, delivery),
                name: view.control.agents().get(agent).map(|agent| agent.name.to_string()),
                prove_by: test
                    .map(|test| ApiTimestamp::millis(test.due))
                    .or_else(|| prove_by(&view.control, id, agent)),
                silent_daemons: silent.map(|daemon| daemon.as_str().to_owned()).collect(),
                received: reports.map(|reports| reports.has_received),
                restored: reports.and_then(|reports| reports.is_restored),
            }
        });
        let rollback = rollback.map(|rollback| rollback.progress(head.deliveries(&view.control)));
        let windows = waiting_in(&view.control, &scopes, command);
        let (weakly_confirmed, index) = (head.weakly_confirmed(), view.index.get());
        let (command, deliveries) = (head.to_api(), deliveries.collect());
        ApiResponse::new(
            view.index,
            &CommandDeliveries { command, deliveries, windows, rollback, weakly_confirmed, total, index },
        )
    })
    .await
}
