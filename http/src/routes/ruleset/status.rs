//! `GET /v1/ruleset`: the files, and what each host has loaded.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Raw;
use muster_api::ruleset::{LoadState, RulesetFileInfo, RulesetHostInfo, RulesetStatus};
use muster_control::{
    Action, Control, FileContent, FileKind, HostState, InvalidRulesetPath, Node, Resource, RulesetFile, RulesetHost,
    RulesetPath,
};
use serde_json::Value;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::openapi::schema;
use crate::request::params::{NoParams, Params, PathParams, Segment};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::secrets::SecretAccess;

/// Returns the files and the hosts that the caller may read.
pub(in crate::routes) async fn status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<RulesetStatus>, Problem> {
    let hosts = hosts(&caller);
    let scopes = FileKind::ALL.map(|kind| (kind, caller.scope(kind.read_action())));
    let bytes = caller.view.control.ruleset().files().iter().map(|file| file.content.len()).sum();
    app.scan(caller.view, App::bytes_cost(bytes), move |view| {
        let ruleset = view.control.ruleset();
        let is_readable = |file: &&RulesetFile| {
            let resource = Resource::File(file.path.kind(), file.path.name());
            scopes.iter().any(|(kind, scope)| *kind == file.path.kind() && scope.allows(resource))
        };
        let files = ruleset.files().iter().filter(is_readable).map(|file| RulesetFileInfo {
            path: file.path.to_string(),
            size: file.content.len(),
            sha256: file.checksum().to_owned(),
            revision: file.revision.get(),
        });
        let taken_over = FileKind::ALL.into_iter().filter(|kind| ruleset.files().is_taken_over(*kind));
        let status = RulesetStatus {
            revision: ruleset.revision().get(),
            on_trial: ruleset.trial().map(|trial| trial.change.get()),
            taken_over: taken_over.map(|kind| kind.folder().to_owned()).collect(),
            files: files.collect(),
            hosts,
        };
        ApiResponse::new(view.index, &status)
    })
    .await
}

/// Returns the hosts that the caller may read. Their messages quote any file, so they need the permission for all.
pub(super) fn hosts(caller: &ReadContext) -> Vec<RulesetHostInfo> {
    let (control, nodes, has_messages) = (&caller.view.control, caller.scope(Action::ClusterRead), reads_all(caller));
    let readable = control.ruleset_hosts().filter(|(node, _)| nodes.allows(Resource::Node(&node.name)));
    let info = |(node, host): (&Node, &RulesetHost)| {
        let state = load_state(control, node, host);
        let is_current = has_messages && ![LoadState::Down, LoadState::Loading].contains(&state);
        let messages = host.messages.iter().filter(|_| is_current).map(ToString::to_string).collect();
        RulesetHostInfo { node: node.name.to_string(), state, revision: host.revision.get(), messages }
    };
    readable.map(info).collect()
}

pub(super) fn reads_all(caller: &ReadContext) -> bool {
    FileKind::ALL.into_iter().all(|kind| caller.scope(kind.read_action()).has_all_files(kind))
}

/// Returns what became of the current revision on a host.
pub(super) fn load_state(control: &Control, node: &Node, host: &RulesetHost) -> LoadState {
    match host.state {
        _ if node.lease_until.is_none() => LoadState::Down,
        _ if (host.generation, host.revision) != (node.generation, control.ruleset().revision()) => LoadState::Loading,
        HostState::Loaded => LoadState::Loaded,
        HostState::Stopped => LoadState::Stopped,
        HostState::Refused => LoadState::Refused,
        HostState::Failed => LoadState::Failed,
    }
}

impl Segment for RulesetPath {
    fn parse(text: &str) -> Result<Self, Problem> {
        text.parse().map_err(|error: InvalidRulesetPath| Problem::schema(error.to_string()))
    }

    fn schema() -> Value {
        schema::like("^(rules|decoders|lists)/.+$", "rules/local_rules.xml")
    }
}

/// Returns the bytes of a file.
pub(in crate::routes) async fn file(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(path): PathParams<RulesetPath>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Raw>, Problem> {
    caller.authorize(path.kind().read_action(), Resource::File(path.kind(), path.name()))?;
    caller.require_linearizable()?;
    let missing = || Problem::not_found_without_code("the ruleset has no such file").at(caller.view.index);
    let file = caller.view.control.ruleset().files().get(&path).ok_or_else(missing)?;
    let content = shown(&app, &caller, file).await?;
    Ok(ApiResponse::files(caller.view.index, "application/octet-stream", vec![content]).described_as())
}

/// Returns the content of a file as the caller may see it.
pub(super) async fn shown(app: &App, caller: &ReadContext, file: &RulesetFile) -> Result<FileContent, Problem> {
    let (access, kind, content) = (SecretAccess::of(caller), file.path.kind(), file.content.clone());
    let cost = if access.includes_ruleset(kind) { 0 } else { App::bytes_cost(content.len()) };
    app.scan(caller.view.clone(), cost, move |_| Ok(access.show_ruleset(kind, &content))).await
}
