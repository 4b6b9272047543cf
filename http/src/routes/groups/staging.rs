//! `/v1/groups/{group_id}/staging`: whether every change of the files of a group is staged, and by which plan.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::groups::staging::{self as api, GroupStaging, NewGroupStaging, NewStagingPlan};
use muster_control::{
    Action, Change, CommandId, GroupName, GroupVersion, LogIndex, Millis, Outcome, RequireStaging, Resource,
    StagingPlan,
};
use muster_raft::Proposed;

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::commands::representation;
use crate::routes::commands::rollout::request::failure_threshold;
use crate::routes::commands::staged_version::seconds;

/// Lists the versions and the setting of each group that the caller may read.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    _: Params<NoParams>,
) -> Result<ApiResponse<api::GroupStagingList>, Problem> {
    let (scope, control, index) = (caller.scope(Action::GroupRead), &caller.view.control, caller.view.index);
    let groups = control.groups().filter(|group| scope.allows(Resource::Group(&group.name))).map(|group| {
        let staged = control.staged_version(&group.name);
        api::GroupStagingSummary {
            group: group.name.to_string(),
            required: control.required_staging(&group.name).is_some(),
            current_version: control.current_version(&group.name).get(),
            staged_version: staged.map(|staged| staged.number.get()),
            command: staged.and_then(GroupVersion::command).map(|command| command.get()),
        }
    });
    ApiResponse::new(index, &api::GroupStagingList { groups: groups.collect(), index: index.get() })
}

/// Returns the setting of a group, and the version that is staged now.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
) -> Result<ApiResponse<GroupStaging>, Problem> {
    caller.authorize(Action::GroupRead, Resource::Group(&group))?;
    caller.require_group(&group)?;
    let (control, index) = (&caller.view.control, caller.view.index);
    let (required, staged) = (control.required_staging(&group), control.staged_version(&group));
    let staging = GroupStaging {
        group: group.to_string(),
        required: required.is_some(),
        rollout: plan_to_api(required.unwrap_or(StagingPlan::DEFAULT)),
        untested: control.has_untested_files(&group),
        expects_rollout: control.expects_rollout(&group),
        version: staged.map(|staged| staged.number.get()),
        command: staged.and_then(GroupVersion::command).map(|command| command.get()),
        index: index.get(),
    };
    ApiResponse::new(index, &staging)
}

/// Sets whether a group requires staging. A version that is staged keeps its plan.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    Json(body): Json<NewGroupStaging>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let request = serde_json::to_vec(&("staging", group.as_str(), &body)).map_err(|error| Problem::internal(&error))?;
    let known = writer.read(&app).await?.view.control.required_staging(&group);
    let plan = complete_plan(&body.rollout.unwrap_or_default(), known)?;
    let message = if body.required {
        format!("Every change of the files of group '{group}' is staged.")
    } else {
        format!("Group '{group}' does not require staging.")
    };
    let change = Change::RequireStaging(RequireStaging { group, plan: body.required.then_some(plan) });
    match app.propose_for(writer, &request, change).await? {
        Proposed { index, outcome: Outcome::Done } => ApiResponse::new(index, &Confirmation::new(message)),
        Proposed { index, outcome } => Err(unexpected(outcome, index)),
    }
}

/// Completes the plan of a request with the values that the group requires, or with the defaults. The state machine
/// checks the ranges.
///
/// # Errors
/// If the failure threshold is malformed.
pub(in crate::routes) fn complete_plan(
    plan: &NewStagingPlan,
    required: Option<StagingPlan>,
) -> Result<StagingPlan, Problem> {
    let base = required.unwrap_or(StagingPlan::DEFAULT);
    let duration = |seconds: u64| Millis::new(seconds.saturating_mul(1_000));
    Ok(StagingPlan {
        canaries: plan.canary.unwrap_or(base.canaries),
        max_in_flight: plan.max_in_flight.unwrap_or(base.max_in_flight),
        stop_after: plan.stop_after_failures.as_ref().map_or(Ok(base.stop_after), failure_threshold)?,
        soak: plan.soak_seconds.map_or(base.soak, duration),
        report_within: plan.report_within_seconds.map_or(base.report_within, duration),
        finish_within: plan.finish_within_seconds.map_or(base.finish_within, duration),
    })
}

/// Returns a plan with the field names of a request.
pub(in crate::routes) fn plan_to_api(plan: StagingPlan) -> api::StagingPlan {
    api::StagingPlan {
        canary: plan.canaries,
        max_in_flight: plan.max_in_flight,
        stop_after_failures: representation::failure_threshold(plan.stop_after),
        soak_seconds: seconds(plan.soak),
        report_within_seconds: seconds(plan.report_within),
        finish_within_seconds: seconds(plan.finish_within),
    }
}

/// Returns the command that rolls out the files which the entry at `index` has written. Older changes of files do not
/// name it in their outcome. Without `group`, all groups are searched.
///
/// The change is applied in any case, so a node that cannot read it in time returns `None`.
pub(super) async fn rollout_of(app: &App, index: LogIndex, group: Option<&GroupName>) -> Option<CommandId> {
    let control = app.view_after(index).await.ok()?.control;
    let Some(group) = group else {
        let staged = control.groups().filter_map(|group| control.staged_version(&group.name));
        return staged.filter(|version| version.index == index).find_map(GroupVersion::command);
    };
    // A write of the files that are already staged creates no version.
    let repeated = control.staged_version(group).filter(|staged| staged.index < index);
    control
        .group_versions(group)
        .iter()
        .find(|version| version.index == index)
        .or(repeated)
        .and_then(GroupVersion::command)
}

/// Returns the response to a write of files, with the command that rolls them out.
///
/// # Errors
/// If it cannot be serialized.
pub(super) fn confirm(
    index: LogIndex,
    confirmation: &Confirmation,
    command: Option<CommandId>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    Ok(command.into_iter().fold(ApiResponse::new(index, confirmation)?, ApiResponse::with_command))
}

/// Returns the message of an operation under `/v1` whose change is staged.
pub(super) fn staged_message(command: CommandId) -> String {
    format!("The change is staged: command {command} rolls it out.")
}
