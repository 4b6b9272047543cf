//! `/v1/groups/{group_id}/versions` and below: the history of the files of a group.

use std::sync::Arc;

use axum::extract::State;
use muster_api::groups::versions::{self as api, GroupDiff, GroupVersionFiles, GroupVersions, VersionFile};
use muster_api::{ApiTimestamp, Confirmation, Raw};
use muster_control::{
    Action, Change, Control, FilePath, GroupName, GroupVersion, Resource, Timestamp, VersionNumber, VersionState,
};
use muster_raft::View;
use serde_json::Value;

use super::file_diff::{self, Files};
use super::staging::plan_to_api;
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::list::Page;
use crate::request::declared::QueryOf;
use crate::request::format;
use crate::request::params::{NoParams, Params, PathParams, Segment};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::commands::representation::stop_cause;
use crate::routes::secrets::{SecretAccess, without_secrets};

/// Lists the stored versions of a group, newest first.
pub(in crate::routes) async fn list(
    caller: ReadContext,
    PathParams(group): PathParams<GroupName>,
    QueryOf(page): QueryOf<api::ListGroupVersions>,
) -> Result<ApiResponse<GroupVersions>, Problem> {
    authorize(&caller, &group)?;
    let (control, index) = (&caller.view.control, caller.view.index);
    let stored = control.group_versions(&group);
    let versions = Page::from(page).of(stored.iter()).map(|version| to_api(version, control)).collect();
    ApiResponse::new(
        index,
        &GroupVersions { group: group.to_string(), versions, total: stored.len(), index: index.get() },
    )
}

/// Removes the former contents of the files of a group.
pub(in crate::routes) async fn purge(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let done = format!("The history of group '{group}' is purged. Data directories and backups may still contain it.");
    let index = app.propose_whole(writer, Change::PurgeGroupHistory(group)).await?;
    ApiResponse::new(index, &Confirmation::new(done))
}

/// Returns a version with the list of its files.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((group, number)): PathParams<(GroupName, VersionNumber)>,
    _: Params<NoParams>,
) -> Result<ApiResponse<GroupVersionFiles>, Problem> {
    authorize(&caller, &group)?;
    let cost = caller.view.control.files().len();
    let read = move |view: &View| {
        let version = view.control.group_version(&group, number).ok_or_else(|| unknown_version(view))?;
        let files = files_of(view, &group, number)?;
        let files = files.iter().map(|(path, content)| VersionFile { path: path.to_string(), bytes: content.len() });
        let (version, files) = (to_api(&version, &view.control), files.collect());
        ApiResponse::new(
            view.index,
            &GroupVersionFiles { group: group.to_string(), version, files, index: view.index.get() },
        )
    };
    app.scan(caller.view, cost, read).await
}

/// Returns the bytes of a file of a version.
pub(in crate::routes) async fn file(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((group, number, path)): PathParams<(GroupName, VersionNumber, FilePath)>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Raw>, Problem> {
    caller.require_linearizable()?;
    authorize(&caller, &group)?;
    let secrets = SecretAccess::of(&caller);
    let cost = if secrets.includes(&group) { caller.view.control.files().len() } else { usize::MAX };
    let read = move |view: &View| {
        let content = files_of(view, &group, number)?.remove(&path);
        let content =
            content.ok_or_else(|| Problem::not_found_without_code("the version has no such file").at(view.index))?;
        Ok(ApiResponse::files(view.index, "application/octet-stream", vec![secrets.show(&group, &path, &content)])
            .described_as())
    };
    app.scan(caller.view, cost, read).await
}

/// Returns how a version differs from the one that it replaced, or from the one in the request.
pub(in crate::routes) async fn diff(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams((group, number)): PathParams<(GroupName, VersionNumber)>,
    QueryOf(api::DiffQuery { against, mask }): QueryOf<api::GetGroupDiff>,
) -> Result<ApiResponse<GroupDiff>, Problem> {
    caller.require_linearizable()?;
    authorize(&caller, &group)?;
    let secrets = SecretAccess::of(&caller);
    let read = move |view: &View| {
        let files = files_of(view, &group, number)?;
        let (has_base, mut changes) = match against {
            Some(against) => (true, file_diff::between(files_of(view, &group, VersionNumber::new(against))?, files)),
            None => match view.control.version_diff(&group, number) {
                Some(changes) => (true, changes),
                None => (false, file_diff::between(Files::new(), files)),
            },
        };
        for change in &mut changes {
            for content in change.before.iter_mut().chain(&mut change.after) {
                let shown = secrets.show(&group, &change.path, content);
                *content = if mask { without_secrets(&shown) } else { shown };
            }
        }
        let diff = GroupDiff {
            group: group.to_string(),
            version: number.get(),
            against,
            has_base,
            changes: file_diff::to_api(&changes),
            index: view.index.get(),
        };
        ApiResponse::new(view.index, &diff)
    };
    app.scan(caller.view, file_diff::COST, read).await
}

fn authorize(caller: &ReadContext, group: &GroupName) -> Result<(), Problem> {
    caller.authorize(Action::GroupRead, Resource::Group(group))?;
    caller.require_group(group)
}

fn files_of(view: &View, group: &GroupName, number: VersionNumber) -> Result<Files, Problem> {
    view.control.version_files(group, number).ok_or_else(|| unknown_version(view))
}

fn unknown_version(view: &View) -> Problem {
    Problem::not_found_without_code("the group has no such version, or it is no longer stored").at(view.index)
}

fn to_api(version: &GroupVersion, control: &Control) -> api::GroupVersion {
    let (state, stopped_by) = match version.state {
        VersionState::Current => (api::VersionState::Current, None),
        VersionState::Staged => (api::VersionState::Staged, None),
        VersionState::Replaced => (api::VersionState::Superseded, None),
        VersionState::RolledBack(cause) => (api::VersionState::RolledBack, Some(stop_cause(cause))),
    };
    let rollout = version.rollout.as_ref();
    api::GroupVersion {
        version: version.number.get(),
        state,
        // Earlier releases did not store when the files of a group were written.
        at: (version.created_at != Timestamp::default()).then(|| ApiTimestamp::millis(version.created_at)),
        author: version.author.as_ref().map(ToString::to_string),
        message: version.message.as_ref().map(ToString::to_string),
        restores: version.restores.map(|restored| restored.get()),
        rollout: rollout.map(|rollout| plan_to_api(rollout.request.plan)),
        command: version.command().filter(|id| control.command(*id).is_some()).map(|id| id.get()),
        confirmed: rollout.filter(|rollout| rollout.ended_at.is_some()).map(|rollout| rollout.confirmed),
        ended_at: rollout.and_then(|rollout| rollout.ended_at).map(ApiTimestamp::millis),
        stopped_by,
    }
}

impl Segment for VersionNumber {
    fn parse(text: &str) -> Result<Self, Problem> {
        let number = u32::try_from(<u64 as Segment>::parse(text)?);
        number.map(Self::new).map_err(|_| Problem::schema("the version number is too large"))
    }

    fn schema() -> Value {
        (format::NUMBER.schema)()
    }
}
