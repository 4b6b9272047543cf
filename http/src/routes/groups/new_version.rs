//! `POST /v1/groups/{group_id}/versions`, and the restore of a version: changes of group files with a message, at once
//! or staged.

use std::sync::Arc;

use axum::extract::State;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_api::commands::AffectedAgents;
use muster_api::groups::versions::{
    CreateGroupVersion, GroupFileEdit, GroupVersionResult, NewGroupVersion, RestoreGroupVersion, VersionOptions,
};
use muster_api::query::DryRunQuery;
use muster_control::{
    Action, Change, ChangeGroupFiles, Control, FileContent, FileEdit, FilePath, GroupName, NewFiles, Outcome, Resource,
    Scope, ShortText, StagingRequest, VersionNumber,
};
use muster_raft::{Proposed, View};

use super::agent_conf::{
    ConfigurationBody, ConfigurationCheck, check_configuration, require_content, require_unmasked,
};
use super::file_diff;
use super::staging::{complete_plan, plan_to_api};
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::propose::unexpected;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::params::PathParams;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::commands::affected::{ChangedFiles, add_affected, planned_canaries};
use crate::routes::commands::staged_version::Trial;
use crate::routes::commands::windows::waiting_in;
use crate::routes::read_scopes::ReadScopes;

/// Largest number of files in one request.
const FILES_LIMIT: usize = 1_000;

/// A request whose files are checked.
struct VersionRequest {
    group: GroupName,
    files: NewFiles,
    options: VersionOptions,
    warnings: Vec<String>,
    dry_run: bool,
}

/// Writes and removes files of a group in one version.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(group): PathParams<GroupName>,
    QueryOf(DryRunQuery { dry_run }): QueryOf<CreateGroupVersion>,
    check: ConfigurationCheck,
    upload: Upload<Json<NewGroupVersion>>,
) -> Result<ApiResponse<GroupVersionResult>, Problem> {
    let outline = Change::ChangeGroupFiles(direct(group.clone(), NewFiles::Edits(Vec::new())));
    let Json(body) = upload.read_if_allowed(&app, &writer, vec![outline]).await?;
    let (files, options) = body.into_parts();
    if !(1..=FILES_LIMIT).contains(&files.len()) {
        return Err(Problem::schema(format!("body: files: must have 1 to {FILES_LIMIT} items")));
    }
    let mut edits: Vec<FileEdit> = files.into_iter().enumerate().map(to_edit).collect::<Result<_, _>>()?;
    let others = edits.iter().filter(|edit| !edit.path.is_agent_conf()).filter_map(|edit| edit.content.clone());
    require_unmasked(&app, others.collect()).await?;
    let mut warnings = Vec::new();
    // The state machine refuses a second file with this path.
    let configuration = edits.iter_mut().find(|edit| edit.path.is_agent_conf());
    if let Some(content) = configuration.and_then(|edit| edit.content.as_mut()) {
        require_content(content)?;
        let body = ConfigurationBody::File(content.clone());
        let checked = check_configuration(&writer, &app, &group, body, check, true).await?;
        (*content, warnings) = (checked.content, checked.warnings);
    }
    submit(&app, writer, VersionRequest { group, files: NewFiles::Edits(edits), options, warnings, dry_run }).await
}

/// Creates a version with the files of an earlier one. Its `agent.conf` is not checked again.
pub(in crate::routes) async fn restore(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams((group, number)): PathParams<(GroupName, VersionNumber)>,
    QueryOf(DryRunQuery { dry_run }): QueryOf<RestoreGroupVersion>,
    Json(options): Json<VersionOptions>,
) -> Result<ApiResponse<GroupVersionResult>, Problem> {
    let files = NewFiles::Version(number);
    submit(&app, writer, VersionRequest { group, files, options, warnings: Vec::new(), dry_run }).await
}

fn to_edit((position, edit): (usize, GroupFileEdit)) -> Result<FileEdit, Problem> {
    let invalid = |cause: &dyn std::fmt::Display| Problem::schema(format!("body: files[{position}]: {cause}"));
    let path = edit.path.parse::<FilePath>().map_err(|error| invalid(&error))?;
    let content = match (edit.text, edit.base64, edit.remove) {
        (Some(text), None, false) => Some(text.into_bytes()),
        (None, Some(encoded), false) => {
            Some(STANDARD.decode(encoded).map_err(|error| invalid(&format_args!("base64: {error}")))?)
        }
        (None, None, true) => None,
        _ => return Err(invalid(&"set exactly one of text, base64 and remove")),
    };
    Ok(FileEdit { path, content: content.map(FileContent::new) })
}

/// Returns a change without options.
fn direct(group: GroupName, files: NewFiles) -> ChangeGroupFiles {
    ChangeGroupFiles { group, files, message: None, staging: None, based_on: None }
}

/// Adds the options of a request to a change. Without a plan, it takes the one that the group requires, or else that of
/// the version which it supersedes.
fn with_options(
    change: ChangeGroupFiles,
    options: &VersionOptions,
    control: &Control,
) -> Result<ChangeGroupFiles, Problem> {
    let too_long = |_| Problem::schema(format!("body: message: must have at most {} bytes", ShortText::LIMIT));
    let message = options.message.as_deref().filter(|message| !message.is_empty());
    let required = control.required_staging(&change.group);
    let implied = required.or_else(|| Some(control.staged_version(&change.group)?.rollout?.request.plan));
    let plan = options.rollout.as_ref().map(|plan| complete_plan(plan, required)).transpose()?.or(implied);
    Ok(ChangeGroupFiles {
        message: message.map(str::parse::<ShortText>).transpose().map_err(too_long)?,
        staging: plan.map(|plan| StagingRequest { ignores_windows: options.override_windows, ..plan.into() }),
        based_on: options.based_on.map(VersionNumber::new),
        ..change
    })
}

/// Proposes the change, or returns its dry run.
async fn submit(
    app: &App,
    writer: WriteContext,
    VersionRequest { group, files, options, warnings, dry_run }: VersionRequest,
) -> Result<ApiResponse<GroupVersionResult>, Problem> {
    let caller = writer.read(app).await?;
    let control = &caller.view.control;
    let (change, current) = (direct(group.clone(), files), control.current_version(&group));
    // The plan depends on the state, so it can differ if a client repeats the request.
    let identity = match writer.key() {
        Some(_) => {
            let options = serde_json::to_vec(&options).map_err(|error| Problem::internal(&error))?;
            [Change::ChangeGroupFiles(change.clone()).to_bytes(), options].concat()
        }
        None => Vec::new(),
    };
    let change = with_options(change, &options, control)?;
    let plan = change.staging.map(|request| plan_to_api(request.plan));
    let mut result = GroupVersionResult {
        group: group.to_string(),
        dry_run,
        changed: false,
        staged: false,
        version: None,
        based_on: current.get(),
        command: None,
        targets: control.agents().group_len(&group),
        recipients: None,
        rollout: None,
        windows: None,
        canaries: Vec::new(),
        changes: Vec::new(),
        warnings,
        index: caller.view.index.get(),
    };
    if dry_run {
        // The differences show the content of the files.
        caller.authorize(Action::GroupRead, Resource::Group(&group)).map_err(Problem::before_change)?;
        let (author, now, scopes) = (writer.author(), app.replica().now(), ReadScopes::of(caller.permissions()));
        let preview = move |view: &View| {
            let Trial { after, version } = Trial::run(view, change, author, now)?;
            let old = view.control.version_files(&group, current).unwrap_or_default();
            let new = after.version_files(&group, version.number).unwrap_or_default();
            let mut changes = file_diff::between(old, new);
            // Previews end up in the logs of CI jobs.
            for content in changes.iter_mut().flat_map(|change| change.before.iter_mut().chain(&mut change.after)) {
                if let Some(masked) = muster_control::secrets::masked(content) {
                    *content = muster_control::FileContent::new(masked);
                }
            }
            result.changes = file_diff::to_api(&changes);
            (result.changed, result.staged) = (version.is_new, version.command.is_some());
            result.rollout = plan.filter(|_| result.changed && result.staged);
            let command = version.command.and_then(|command| after.command(command));
            result.windows = command.and_then(|command| waiting_in(&after, &scopes, command));
            if result.changed {
                let plan = || command.map(|command| after.planned_canaries(command)).unwrap_or_default();
                result.canaries = planned_canaries(&after, &scopes.agents, plan);
                add_recipients(&mut result, &group, &after, &scopes.agents);
                result.warnings.extend(superseded(&view.control, &group));
                result.based_on = view.control.staged_version(&group).map_or(current, |staged| staged.number).get();
            }
            ApiResponse::new(view.index, &result)
        };
        return app.scan(caller.view, file_diff::COST, preview).await.map_err(Problem::before_change);
    }
    drop(caller);
    let Proposed { index, outcome } = app.propose_for(writer, &identity, Change::ChangeGroupFiles(change)).await?;
    let Outcome::Version(version) = outcome else { return Err(unexpected(outcome, index)) };
    (result.changed, result.staged) = (version.is_new, version.command.is_some());
    result.rollout = plan.filter(|_| result.changed && result.staged);
    (result.version, result.command) = (Some(version.number.get()), version.command.map(|command| command.get()));
    result.index = index.get();
    Ok(version.command.into_iter().fold(ApiResponse::new(index, &result)?, ApiResponse::with_command))
}

/// Adds the members that get the changed files of a dry run.
fn add_recipients(result: &mut GroupVersionResult, group: &GroupName, after: &Control, readable: &Scope) {
    let paths = result.changes.iter().filter_map(|change| change.path.parse().ok()).collect();
    let (mut files, mut recipients, mut hidden) = (ChangedFiles::new(group, paths), AffectedAgents::default(), 0);
    for agent in after.agents().in_group(group).filter_map(|id| after.agents().get(id)) {
        if !readable.allows(agent.as_resource()) {
            hidden += 1;
        } else if files.reach(&agent.groups, after) {
            add_affected(&mut recipients, agent);
        }
    }
    if hidden > 0 {
        result.warnings.push(format!("the plan leaves out {hidden} of the members, which you may not read"));
    }
    result.recipients = Some(recipients);
}

/// Returns a warning if an accepted change of the group takes over its staged version.
fn superseded(control: &Control, group: &GroupName) -> Option<String> {
    let staged = control.staged_version(group)?;
    let (version, command) = (staged.number.get(), staged.command()?);
    Some(format!("this supersedes version {version}, whose command {command} still waits for offline members"))
}
