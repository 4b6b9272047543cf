//! Retry of a command that rolled out group files: its version is staged again.

use muster_api::commands::{CommandDryRun, CommandIssued, CreateCommandResult};
use muster_control::{AgentId, Change, ChangeGroupFiles, CommandId, NewFiles, Outcome, StagingRequest, VersionState};
use muster_raft::{Proposed, View};

use super::dry_run;
use crate::app::App;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::commands::affected::planned_canaries;
use crate::routes::commands::representation::ReadableCommand;
use crate::routes::commands::staged_version::Trial;
use crate::routes::commands::windows::waiting_in;
use crate::routes::read_scopes::ReadScopes;

/// Stages the files of a version that was rolled back, with its plan, for all members of the group. If the group now
/// requires stricter values, these apply.
///
/// # Errors
/// If the version was not rolled back, or if a later one has become current.
pub(super) async fn restage(
    app: &App,
    writer: WriteContext,
    caller: ReadContext,
    id: CommandId,
    is_dry_run: bool,
    ignores_windows: bool,
) -> Result<ApiResponse<CreateCommandResult>, Problem> {
    let (permissions, author, now) = (caller.permissions().clone(), writer.author(), app.replica().now());
    let control = &caller.view.control;
    let staged = control.command(id).and_then(|command| command.head.configuration());
    let cost = staged.map_or(0, |staged| Trial::cost(control, &staged.group));
    let prepare = move |view: &View| {
        let scopes = ReadScopes::of(&permissions);
        let change = repetition(view, &scopes, id, ignores_windows)?;
        let Trial { after, version } = Trial::run(view, change.clone(), author, now)?;
        let command = version.command.and_then(|command| after.command(command));
        let command = command.ok_or_else(|| no_rollout().at(view.index))?;
        let targets: Vec<AgentId> = command.deliveries.keys().copied().collect();
        let windows = waiting_in(&after, &scopes, command);
        let canaries = planned_canaries(&after, &scopes.agents, || {
            // The kinds quote filters of the group's `agent.conf`.
            if scopes.reads_staged_group(command) { after.planned_canaries(command) } else { Vec::new() }
        });
        Ok((change, CommandDryRun { windows, canaries, ..dry_run::of_targets(view, &targets, &permissions) }))
    };
    let (change, preview) = app.scan(caller.view.clone(), cost, prepare).await.map_err(Problem::before_change)?;
    if is_dry_run {
        return ApiResponse::new(caller.view.index, &CreateCommandResult::DryRun(preview));
    }
    let request = format!("stage again {id} {ignores_windows}");
    let Proposed { index, outcome } =
        app.propose_for(writer, request.as_bytes(), Change::ChangeGroupFiles(change)).await?;
    let Outcome::Version(version) = outcome else { return Err(unexpected(outcome, index)) };
    // The last member may have left the group since the trial.
    let Some(command) = version.command else {
        let applied = "the version was applied without a rollout, because the group has no members that can test it";
        return Err(if version.is_new { Problem::incomplete(applied) } else { no_rollout() }.at(index));
    };
    let issued = CommandIssued {
        command: command.get(),
        targets: preview.targets,
        total_failed_items: 0,
        failed_items: Vec::new(),
        obstacles: None,
        index: index.get(),
    };
    Ok(ApiResponse::new(index, &CreateCommandResult::Issued(issued))?.with_command(command))
}

fn no_rollout() -> Problem {
    Problem::conflict(
        "the version needs no rollout: the group has its files already, or has no members that can test it",
    )
}

/// Returns the change that stages the version of a command again.
fn repetition(
    view: &View,
    scopes: &ReadScopes,
    id: CommandId,
    ignores_windows: bool,
) -> Result<ChangeGroupFiles, Problem> {
    let control = &*view.control;
    let command = control.command(id).filter(|command| ReadableCommand::of(command, control, scopes).is_some());
    let staged = command.and_then(|command| command.head.configuration());
    let staged = staged.ok_or_else(|| Problem::unknown_command().at(view.index))?;
    let conflict = |reason: &str| Problem::conflict(format!("command {id} cannot be retried: {reason}")).at(view.index);
    let version = control.group_version(&staged.group, staged.version).filter(|version| version.command() == Some(id));
    let version = version.ok_or_else(|| conflict("its version is no longer stored"))?;
    let (VersionState::RolledBack(_), Some(rollout)) = (&version.state, &version.rollout) else {
        return Err(conflict("its version was not rolled back, so all members get it"));
    };
    let current = control.current_version(&staged.group);
    if current.get() > staged.version.get() {
        return Err(conflict("the group has changed since; to replace these changes, restore its version"));
    }
    let (earlier, members) = (rollout.request.plan, control.agents().group_len(&staged.group));
    let plan = control.required_staging(&staged.group).map_or(earlier, |required| earlier.at_least(&required, members));
    Ok(ChangeGroupFiles {
        group: staged.group.clone(),
        files: NewFiles::Version(staged.version),
        message: version.message.clone(),
        staging: Some(StagingRequest { ignores_windows, ..StagingRequest::from(plan) }),
        based_on: Some(current),
    })
}
