//! Wazuh's operations for single rules, decoders and lists, such as `PUT /rules/files/{filename}`.
//!
//! If a node of the cluster runs beside a manager, changes go through the log. Otherwise the upstream manager gets them.
//! It also serves files that the cluster does not have, such as the default rules.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{FromRequest as _, Request, State};
use muster_api::Items;
use muster_api::ruleset::LoadState;
use muster_api::wazuh::ruleset::RulesetUpload;
use muster_control::{
    Action, Control, FileContent, FileKind, LogIndex, Outcome, ProposeRuleset, Refusal, Resource, RulesetEdit,
    RulesetFile, RulesetFiles, RulesetPath, RulesetRefusal, RulesetResult, ShortText,
};
use muster_raft::{Proposed, View};
use serde_json::Value;
use tokio::time::Instant;

use super::changes::{outline, propose, unnamed, wait};
use super::file_json;
use super::file_params::{Described, Folder, FolderParams, ReadParams, UploadParams, not_read};
use super::file_syntax;
use super::status::{self, hosts, load_state};
use crate::app::App;
use crate::extract::body::{NoBody, Raw};
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::params::{Params, parse};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::forwardable::Forwardable;
use crate::response::problem::Problem;
use crate::routes::proxy::routes::forward;
use crate::routes::relay::manager_node;

/// Time for which a request waits for the verdict. A reload usually takes some seconds.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(60);

/// Time for which it then waits until the other running hosts have loaded the change.
const HOSTS_TIMEOUT: Duration = Duration::from_secs(10);

const READ: ResultMessages = messages("The file was returned", "No file was returned");
const UPLOAD: ResultMessages = messages("The file was uploaded", "The file was not uploaded");
const DELETE: ResultMessages = messages("The file was deleted", "The file was not deleted");

const fn messages(all: &'static str, none: &'static str) -> ResultMessages {
    ResultMessages { all, some: none, none }
}

/// Returns a file.
pub(super) async fn read<F: Folder>(
    State(app): State<Arc<App>>,
    caller: ReadContext,
    _: Described<Params<ReadParams<F>>>,
    request: Request,
) -> Result<Forwardable<Items<Value>>, Problem> {
    let (name, files) = (file_name(&request), caller.view.control.ruleset().files());
    let is_own = has_hosts(&caller.view.control) || manager_node(&app, &caller.view.control).is_none();
    let params = parse::<ReadParams<F>>(request.uri().query()).ok().filter(|_| is_own);
    let Some(ReadParams { raw, place }) = params else { return forward(&app, &caller, request).await };
    let path = place.locate(&name).ok().and_then(|(_, path)| path.ok());
    let in_any_folder = || named(files, F::KIND, &name).filter(|_| place.folder.is_none());
    let found = path.as_ref().and_then(|path| files.get(path)).or_else(in_any_folder);
    // Without a folder, the name of a rule or decoder can be that of a default file.
    let is_exact = F::KIND == FileKind::Lists || place.folder.is_some();
    if found.is_none() && !(is_exact && path.is_some_and(|path| files.governs(&path))) {
        return forward(&app, &caller, request).await;
    }
    caller.require_linearizable()?;
    caller.authorize(F::KIND.read_action(), Resource::File(F::KIND, &name))?;
    let (missing, unreadable, media_type) = match F::KIND {
        FileKind::Rules => (ErrorCode::UnknownRuleFile, ErrorCode::RuleFileNotXml, "application/xml; charset=utf-8"),
        FileKind::Decoders => {
            (ErrorCode::UnknownDecoderFile, ErrorCode::DecoderFileNotXml, "application/xml; charset=utf-8")
        }
        FileKind::Lists => (ErrorCode::UnknownList, ErrorCode::MalformedList, "text/plain; charset=utf-8"),
    };
    let index = caller.view.index;
    let content = match found {
        Some(file) => Some(status::shown(&app, &caller, file).await?),
        None => None,
    };
    let response = match content {
        None => ApiResponse::new(index, &failure(missing, None, &name, READ)),
        Some(content) if raw => Ok(ApiResponse::files(index, media_type, vec![content]).described_as()),
        Some(content) => {
            let cost = App::bytes_cost(content.len());
            let convert = move |_: &View| {
                let text = String::from_utf8_lossy(&content);
                let parsed =
                    if F::KIND == FileKind::Lists { file_json::of_list(&text) } else { file_json::of_xml(&text) };
                match parsed {
                    Some(json) => {
                        ApiResponse::<Items<Value>>::rows(index, vec![json], 1, &FailedItems::default(), READ)
                    }
                    None => ApiResponse::new(index, &failure(unreadable, None, &name, READ)),
                }
            };
            app.scan(caller.view.clone(), cost, convert).await
        }
    };
    response.map(Forwardable::from)
}

/// Adds or replaces a file.
pub(super) async fn upload<F: Folder>(
    State(app): State<Arc<App>>,
    writer: WriteContext,
    _: Described<Params<UploadParams<F>>>,
    _: Described<Raw>,
    request: Request,
) -> Result<Forwardable<RulesetUpload>, Problem> {
    let caller = writer.read(&app).await?;
    if !has_hosts(&caller.view.control) {
        return forward(&app, &caller, request).await;
    }
    let UploadParams::<F> { overwrite, place } = parse(request.uri().query())?;
    let (name, index) = (file_name(&request), caller.view.index);
    let (shown, path) = place.locate(&name)?;
    let edit = |path, content| {
        if overwrite { RulesetEdit::Replace(path, content) } else { RulesetEdit::Create(path, content) }
    };
    let named = path.clone().or_else(|_| unnamed(F::KIND))?;
    let Raw(body) = Upload::new(request).read(&app, &writer, outline(edit(named, FileContent::default()))).await?;
    let checked = match (path, std::str::from_utf8(&body)) {
        (_, Ok("")) => return Err(Problem::refused(ErrorCode::BodyMissing)),
        (_, Err(_)) => return Err(Problem::refused(ErrorCode::BodyNotText)),
        (Err(code), _) => Err((code, None)),
        (Ok(path), Ok(text)) => {
            let edit = edit(path.clone(), FileContent::new(text.as_bytes()));
            // The log refuses and records a change without the permission. Other errors must not reveal files.
            let mut wrong = None;
            if edit.authorize(caller.permissions()).is_ok() {
                let (cost, text) = (App::bytes_cost(text.len()), text.to_owned());
                let check = move |View { control, .. }: &View| {
                    check_name(control.ruleset().files(), &path)?;
                    Ok(check_upload(control.ruleset().files(), &path, &text))
                };
                wrong = app.scan(caller.view.clone(), cost, check).await.map_err(Problem::before_change)?;
            }
            wrong.map_or(Ok(edit), Err)
        }
    };
    let response = match checked {
        Ok(edit) => change(&app, writer, caller, edit, &shown).await,
        Err((code, reason)) => failed(index, code, reason, &shown, UPLOAD),
    };
    response.map(Forwardable::from)
}

/// Removes a file.
pub(super) async fn delete<F: Folder>(
    State(app): State<Arc<App>>,
    writer: WriteContext,
    _: Described<Params<FolderParams<F>>>,
    request: Request,
) -> Result<Forwardable<RulesetUpload>, Problem> {
    let caller = writer.read(&app).await?;
    if !has_hosts(&caller.view.control) {
        return forward(&app, &caller, request).await;
    }
    let (shown, path) = parse::<FolderParams<F>>(request.uri().query())?.locate(&file_name(&request))?;
    NoBody::from_request(request, &app).await?;
    let response = match path {
        Ok(path) => change(&app, writer, caller, RulesetEdit::Delete(path), &shown).await,
        Err(code) => failed(caller.view.index, code, None, &shown, DELETE),
    };
    response.map(Forwardable::from)
}

fn has_hosts(control: &Control) -> bool {
    control.ruleset_hosts().next().is_some()
}

fn file_name(request: &Request) -> String {
    request.uri().path().rsplit('/').next().unwrap_or_default().to_owned()
}

/// Returns the file with this name that has the shortest path.
fn named<'a>(files: &'a RulesetFiles, kind: FileKind, name: &str) -> Option<&'a RulesetFile> {
    let found = files.iter().filter(|file| (file.path.kind(), file.path.name()) == (kind, name));
    found.min_by_key(|file| file.path.as_str().len())
}

/// Refuses a new name with a dot, as the Wazuh API does. A stored file with such a name can still be replaced.
fn check_name(files: &RulesetFiles, path: &RulesetPath) -> Result<(), Problem> {
    let stem = path.name().strip_suffix(".xml").filter(|_| path.kind() != FileKind::Lists).unwrap_or(path.name());
    if stem.contains('.') && files.get(path).is_none() {
        return Err(Problem::schema(
            "the name of a new file may have no dot, except in the .xml of rules and decoders",
        ));
    }
    Ok(())
}

/// Returns what the Wazuh API refuses although the analysis daemon accepts it.
fn check_upload(files: &RulesetFiles, path: &RulesetPath, text: &str) -> Option<(ErrorCode, Option<String>)> {
    let is_list = path.kind() == FileKind::Lists;
    if let Some(at) = is_list.then(|| file_syntax::first_bad_line(text)).flatten() {
        Some((ErrorCode::MalformedList, Some(format!("Line {at} of the list {}", file_syntax::RULE))))
    } else if !is_list && !file_syntax::is_xml(text) {
        let reason =
            "The file is not well-formed XML. If only the analysis daemon has to read it, use `muster ruleset put`";
        Some((ErrorCode::MalformedXml, Some(reason.to_owned())))
    } else if is_list && named(files, FileKind::Lists, path.name()).is_some_and(|other| other.path != *path) {
        Some((ErrorCode::ListInSubfolder, None))
    } else {
        None
    }
}

/// Proposes an edit, and waits until the hosts have loaded it.
async fn change(
    app: &App,
    writer: WriteContext,
    mut caller: ReadContext,
    edit: RulesetEdit,
    shown: &str,
) -> Result<ApiResponse<RulesetUpload>, Problem> {
    let messages = if matches!(edit, RulesetEdit::Delete(_)) { DELETE } else { UPLOAD };
    let edits = ProposeRuleset { staged: None, edits: vec![edit.clone()], is_strict: true };
    let Proposed { index, outcome } = propose(app, writer, edits).await?;
    match outcome {
        Outcome::Done => {}
        Outcome::Refused(Refusal::Ruleset(refusal)) if refusal != RulesetRefusal::Busy => {
            let code = ErrorCode::from(refusal);
            return failed(
                index,
                code,
                (code == ErrorCode::FileNotWritable).then(|| refusal.to_string()),
                shown,
                messages,
            );
        }
        other => return Err(unexpected(other, index)),
    }
    let has_ended =
        |view: &View| view.index >= index && view.control.ruleset().trial().is_none_or(|trial| trial.change != index);
    let view = wait(app, Instant::now() + VERDICT_TIMEOUT, has_ended).await;
    let RulesetResult { refusal, host, messages: warnings, .. } =
        view.control.ruleset().result(index).ok_or_else(Problem::outcome_unknown)?;
    let mut warnings: Vec<_> = warnings.iter().map(ShortText::to_string).collect();
    if let Some(refusal) = refusal {
        let host = host.as_ref().filter(|host| caller.authorize(Action::ClusterRead, Resource::Node(host)).is_ok());
        let reason = format!(
            "{refusal}{}: {}",
            host.map(|host| format!(" on {host}")).unwrap_or_default(),
            warnings.join(" | ")
        );
        return match refusal {
            RulesetRefusal::NoHost => Err(Problem::withdrawn(reason).at(view.index)),
            _ => failed(view.index, code_of(*refusal, &edit), Some(reason), shown, messages),
        };
    }
    let has_spread = |View { control, .. }: &View| {
        let mut hosts = control.ruleset_hosts();
        hosts.all(|(node, host)| host.revision >= index || load_state(control, node, host) != LoadState::Loading)
    };
    caller.view = wait(app, Instant::now() + HOSTS_TIMEOUT, has_spread).await;
    let is_behind = |state: &LoadState, revision| {
        *state != LoadState::Loaded && (*state != LoadState::Loading || revision < index.get())
    };
    let behind = hosts(&caller).into_iter().filter(|host| is_behind(&host.state, host.revision));
    warnings.extend(
        behind.map(|host| format!("{} has not loaded the change: its state is {}", host.node, host.state.as_str())),
    );
    let items = messages.page(vec![shown.to_owned()], 1, &FailedItems::default());
    ApiResponse::new(view.index, &RulesetUpload { items, warnings })
}

/// Returns the code for the verdict of a host.
fn code_of(refusal: RulesetRefusal, edit: &RulesetEdit) -> ErrorCode {
    match (refusal, edit) {
        (RulesetRefusal::NotRead, _) => not_read(edit.kind()),
        (RulesetRefusal::Invalid, RulesetEdit::Delete(_)) => ErrorCode::NotDeleted,
        (RulesetRefusal::Invalid, _) if edit.kind() != FileKind::Lists => ErrorCode::MalformedXml,
        _ => refusal.into(),
    }
}

fn failed(
    index: LogIndex,
    code: ErrorCode,
    reason: Option<String>,
    id: &str,
    messages: ResultMessages,
) -> Result<ApiResponse<RulesetUpload>, Problem> {
    ApiResponse::new(index, &RulesetUpload { items: failure(code, reason, id, messages), warnings: Vec::new() })
}

/// Returns the body for a file that failed.
fn failure<T>(code: ErrorCode, reason: Option<String>, id: &str, messages: ResultMessages) -> Items<T> {
    let mut failures = FailedItems::default();
    match reason {
        Some(reason) => failures.add_because(code, &reason, id),
        None => failures.add(code, id),
    }
    messages.page(Vec::new(), 0, &failures)
}
