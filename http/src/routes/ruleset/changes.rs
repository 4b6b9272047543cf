//! `/v1/ruleset/changes`: changes of several files, which one host tries first.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::ruleset::{ChangeState, CreateRulesetChange, RulesetChangeInfo, RulesetEdits, StageRulesetEdits};
use muster_control::{
    Change, CommitImport, Control, FileContent, FileKind, ImportPart, LogIndex, Outcome, ProposeRuleset, Refusal,
    RulesetChange, RulesetEdit, RulesetPath, RulesetRefusal,
};
use muster_raft::{Proposed, View};
use tokio::time::{Instant, sleep};

use super::status::reads_all;
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::import::staging::{PartId, import_key};
use crate::routes::secrets::check_keeps_secrets;

/// Time for which a change waits for the trials of others.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(20);

/// Interval at which a waiting request checks the state of this node.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Stores edits as a part of a change or of an import.
pub(in crate::routes) async fn stage(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<StageRulesetEdits>,
    upload: Upload<Json<RulesetEdits>>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let part_id = PartId { import: import_key(&query.import)?, number: query.part };
    let body = read(&app, &writer, upload).await?;
    let edits = parse(&body, false)?;
    check_masks(&app, &edits).await?;
    let index = part_id.store(&app, writer, ImportPart::Ruleset(edits)).await?;
    ApiResponse::new(index, &Confirmation::new("The edits are stored until they are committed."))
}

/// Starts a change. It does not wait for the verdict.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<CreateRulesetChange>,
    upload: Upload<Json<RulesetEdits>>,
) -> Result<ApiResponse<RulesetChangeInfo>, Problem> {
    let staged = match (query.import, query.parts) {
        (Some(import), Some(parts)) => Some(CommitImport { import: import_key(&import)?, parts }),
        (None, None) => None,
        _ => return Err(Problem::schema("query parameters 'import' and 'parts' must be used together")),
    };
    let body = read(&app, &writer, upload).await?;
    let edits = parse(&body, staged.is_some_and(|staged| staged.parts > 0))?;
    let Proposed { index, outcome } = propose(&app, writer, ProposeRuleset { staged, edits, is_strict: false }).await?;
    if outcome != Outcome::Done {
        return Err(unexpected(outcome, index));
    }
    let view = app.view_after(index).await?;
    let forgotten = || Problem::from_refusal(Refusal::OutcomeEvicted, index);
    Ok(ApiResponse::new(index, &info(&view.control, index).ok_or_else(forgotten)?)?.accepted())
}

/// Returns a change to its author, or to a caller who may read all files.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    PathParams(change): PathParams<u64>,
    _: Params<NoParams>,
) -> Result<ApiResponse<RulesetChangeInfo>, Problem> {
    let (change, View { index, control }) = (LogIndex::new(change), &caller.view);
    let trial = control.ruleset().trial().filter(|trial| trial.change == change);
    let author = trial.map(|trial| (&trial.author, &trial.api_key));
    let author = author.or(control.ruleset().result(change).map(|result| (&result.author, &result.api_key)));
    let own = caller.author();
    // An API key is the author only of the changes that it has made itself.
    let is_author = author.is_some_and(|(user, api_key)| {
        user.as_ref() == Some(&own.user) && (own.api_key.is_none() || own.api_key == *api_key)
    });
    let is_readable = is_author || reads_all(&caller);
    let unknown = || Problem::not_found_without_code("none of the last 32 ruleset changes has this id").at(*index);
    ApiResponse::new(*index, &info(control, change).filter(|_| is_readable).ok_or_else(unknown)?)
}

/// Reads edits, if the caller may write or delete files of any kind. Only the body names the files, so the audit record
/// of a denial has a placeholder.
async fn read(
    app: &Arc<App>,
    writer: &WriteContext,
    upload: Upload<Json<RulesetEdits>>,
) -> Result<RulesetEdits, Problem> {
    let paths = FileKind::ALL.into_iter().filter_map(|kind| unnamed(kind).ok());
    let edits =
        paths.flat_map(|path| [RulesetEdit::Create(path.clone(), FileContent::default()), RulesetEdit::Delete(path)]);
    upload.read_for_any(app, writer, edits.map(outline).collect()).await.map(|Json(body)| body)
}

/// Returns the path that stands for an unknown file of this kind.
pub(super) fn unnamed(kind: FileKind) -> Result<RulesetPath, Problem> {
    format!("{}/unnamed.xml", kind.folder()).parse().map_err(|error| Problem::internal(&error))
}

/// Returns the change that has the permissions of an edit: see [`Upload::read`].
pub(super) fn outline(edit: RulesetEdit) -> Change {
    Change::Ruleset(RulesetChange::Propose(ProposeRuleset { staged: None, edits: vec![edit], is_strict: false }))
}

fn parse(body: &RulesetEdits, may_be_empty: bool) -> Result<Vec<RulesetEdit>, Problem> {
    if body.edits.is_empty() && !may_be_empty {
        return Err(Problem::schema("body: edits: the list is empty"));
    }
    let edits = body.edits.iter().enumerate();
    edits
        .map(|(at, edit)| edit.parse().map_err(|error| Problem::schema(format!("body: edits[{at}]: {error}"))))
        .collect()
}

/// Refuses a masked copy of a file that has secrets.
async fn check_masks(app: &App, edits: &[RulesetEdit]) -> Result<(), Problem> {
    let view = app.replica().view();
    let replacement = |edit: &RulesetEdit| {
        let RulesetEdit::Replace(path, new) = edit else { return None };
        Some((path.clone(), view.control.ruleset().files().get(path)?.content.clone(), new.clone()))
    };
    let replaced: Vec<_> = edits.iter().filter_map(replacement).collect();
    let cost = App::bytes_cost(replaced.iter().map(|(_, old, new)| old.len() + new.len()).sum());
    let check = move |_: &View| {
        replaced.iter().try_for_each(|(path, old, new)| {
            check_keeps_secrets(old, new).map_err(|error| Problem::schema(format!("{path}: {error}")))
        })
    };
    app.scan(view, cost, check).await.map_err(Problem::before_change)
}

fn info(control: &Control, change: LogIndex) -> Option<RulesetChangeInfo> {
    if let Some(trial) = control.ruleset().trial().filter(|trial| trial.change == change) {
        let host = trial.host().and_then(|host| control.node(host)).map(|node| node.name.to_string());
        let (change, state) = (change.get(), ChangeState::Trying);
        return Some(RulesetChangeInfo { change, state, host, reason: None, messages: Vec::new() });
    }
    let result = control.ruleset().result(change)?;
    Some(RulesetChangeInfo {
        change: change.get(),
        state: if result.refusal.is_some() { ChangeState::Refused } else { ChangeState::Accepted },
        host: result.host.as_ref().map(ToString::to_string),
        reason: result.refusal.map(|refusal| refusal.to_string()),
        messages: result.messages.iter().map(ToString::to_string).collect(),
    })
}

/// Proposes a change as soon as no other one is on trial.
///
/// # Errors
/// Those of [`App::propose`].
pub(super) async fn propose(app: &App, mut writer: WriteContext, edits: ProposeRuleset) -> Result<Proposed, Problem> {
    check_masks(app, &edits.edits).await?;
    let (change, deadline) = (Change::Ruleset(RulesetChange::Propose(edits)), Instant::now() + QUEUE_TIMEOUT);
    let mut refused_at = LogIndex::default();
    loop {
        wait(app, deadline, |view| view.index >= refused_at && view.control.ruleset().trial().is_none()).await;
        let (proposed, unused) = app.try_propose(writer, change.clone()).await?;
        let waits = proposed.outcome == Outcome::Refused(RulesetRefusal::Busy.into()) && Instant::now() < deadline;
        let Some(unused) = unused.filter(|_| waits) else { return Ok(proposed) };
        (writer, refused_at) = (unused, proposed.index);
    }
}

/// Returns the state of this node as soon as it meets a condition, or at the deadline.
pub(super) async fn wait(app: &App, deadline: Instant, is_reached: impl Fn(&View) -> bool) -> View {
    loop {
        let view = app.replica().view();
        if is_reached(&view) || Instant::now() >= deadline {
            return view;
        }
        sleep(POLL_INTERVAL).await;
    }
}
