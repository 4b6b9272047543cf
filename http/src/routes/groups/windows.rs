//! Maintenance windows of groups.

pub(crate) mod time_zone;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::groups::windows::{GroupWindows, MaintenanceWindows, NewWindows};
use muster_api::{ApiTimestamp, Confirmation};
use muster_control::{
    Action, Change, Control, GroupName, GroupSchedule, Resource, Schedule, Shared, Timestamp, WeeklyWindow,
    WindowChange,
};
use muster_raft::View;

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::read_scopes::ReadScopes;
pub(crate) use time_zone::zone_warning;

/// Converts windows as users write them to a schedule with the offsets of its zone from `now` on.
///
/// # Errors
/// Returns a message for the user if the zone or a window is invalid.
pub(crate) fn schedule(time_zone: &str, windows: &[String], now: Timestamp) -> Result<Schedule, String> {
    if windows.is_empty() {
        return Err("expected at least one window, such as 'Mon-Fri 22:00-02:00'; or remove the windows".to_owned());
    }
    if windows.len() > Schedule::WINDOWS_LIMIT {
        return Err(format!("a group may have at most {} windows", Schedule::WINDOWS_LIMIT));
    }
    let parsed = windows
        .iter()
        .enumerate()
        .map(|(place, text)| text.parse::<WeeklyWindow>().map_err(|error| format!("window {}: {error}", place + 1)));
    let windows = parsed.collect::<Result<Vec<_>, String>>()?;
    Ok(Schedule::new(time_zone::offsets(time_zone, now)?, windows))
}

/// Lists the groups that have windows.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<MaintenanceWindows>, Problem> {
    let (scopes, control) = (ReadScopes::of(caller.permissions()), &caller.view.control);
    let now = app.replica().now().max(control.clock());
    let cost = if control.maintenance_windows().is_empty() { 0 } else { control.agents().len() };
    let respond = move |view: &View| {
        let groups = readable(&view.control, &scopes, now);
        ApiResponse::new(view.index, &MaintenanceWindows { groups, index: view.index.get() })
    };
    app.scan(caller.view, cost, respond).await
}

fn readable(control: &Control, scopes: &ReadScopes, now: Timestamp) -> Vec<GroupWindows> {
    let conflicts = conflicts(control, scopes, now);
    let schedules = control.maintenance_windows().iter();
    let schedules = schedules.filter(|&(group, _)| scopes.groups.allows(Resource::Group(group)));
    let to_api = |(group, schedule): (&GroupName, &Schedule)| {
        let next = schedule.next_opening(now);
        let (opens_at, closes_at) = next.unwrap_or_default();
        GroupWindows {
            group: group.to_string(),
            time_zone: schedule.zone.name.to_string(),
            windows: schedule.windows.iter().map(ToString::to_string).collect(),
            open: next.is_some() && opens_at.is_none(),
            opens_at: opens_at.map(ApiTimestamp::millis),
            closes_at: closes_at.map(ApiTimestamp::millis),
            conflicting_agents: conflicts.get(group).copied().unwrap_or(0),
        }
    };
    schedules.map(to_api).collect()
}

/// Counts the readable members of each group whose groups are never open together.
fn conflicts(control: &Control, scopes: &ReadScopes, now: Timestamp) -> BTreeMap<GroupName, usize> {
    let mut counts = BTreeMap::new();
    for cohort in control.window_conflicts(now) {
        let agents = cohort.agents.iter().filter_map(|id| control.agents().get(*id));
        let readable = agents.filter(|agent| scopes.agents.allows(agent.as_resource())).count();
        for group in cohort.groups {
            *counts.entry(group.clone()).or_insert(0) += readable;
        }
    }
    counts
}

/// Sets the windows of a group.
pub(in crate::routes) async fn set(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    Json(body): Json<NewWindows>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let schedule = match schedule(&body.time_zone, &body.windows, app.replica().now()) {
        Ok(schedule) => schedule,
        Err(cause) => {
            writer.authorize(&app, Action::GroupUpdateConfig, Resource::Group(&group)).await?;
            return Err(Problem::schema(cause));
        }
    };
    let done = format!("The maintenance windows of {group} are set: {schedule}");
    let warnings = Vec::from_iter(zone_warning(schedule.zone.name.as_str()));
    // The offsets depend on the time and on the node, so they must not identify a repeated request.
    let writer = writer.identified_by(format!("windows of {group}: {schedule}"));
    let change = WindowChange::Set(GroupSchedule { group, schedule: Shared::new(schedule) });
    let index = app.propose_whole(writer, Change::MaintenanceWindows(change)).await?;
    ApiResponse::new(index, &Confirmation::new(done).with_warnings(warnings))
}

/// Removes the windows of a group.
pub(in crate::routes) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let done = format!("The maintenance windows of {group} are removed");
    let index = app.propose_whole(writer, Change::MaintenanceWindows(WindowChange::Remove(group))).await?;
    ApiResponse::new(index, &Confirmation::new(done))
}
