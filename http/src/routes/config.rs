//! `/v1/config`: the configuration as a directory of files.
//!
//! `configuration` is the common form of the cluster and of a directory. `directory` reads it from a request, `export`
//! writes it, and `plan` compares the two.

mod configuration;
mod difference;
mod directory;
mod effect;
mod export;
mod file_check;
mod findings;
mod group;
mod objects;
mod plan;
mod table;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Raw;
use muster_api::config::{ConfigApplied, ConfigPlan, ConfigRequest, ExportConfig, ExportQuery};
use muster_control::{
    Action, AuditResult, Change, ConfigPart, ConfigRefusal, Control, FileKind, Outcome, Refusal, Resource, ShortText,
};
use muster_raft::Proposed;

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::secrets::SecretAccess;
use directory::Directory;
use plan::Plan;

/// Cost for [`App::scan`]. The work grows with all files and objects, so it never runs on the thread of a connection.
const COST: usize = usize::MAX;

/// Largest number of errors in the detail of a problem.
const SHOWN_ERRORS: usize = 10;

/// Returns the configuration as a tar archive.
pub(super) async fn export(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    QueryOf(ExportQuery { only, secrets }): QueryOf<ExportConfig>,
) -> Result<ApiResponse<Raw>, Problem> {
    let is_selected = |part: &ConfigPart| only.is_empty() || only.iter().any(|name| name == part.as_str());
    let parts: BTreeSet<ConfigPart> = ConfigPart::ALL.into_iter().filter(is_selected).collect();
    authorize(&caller, &parts)?;
    caller.require_linearizable()?;
    let names: Vec<&str> = parts.iter().map(|part| part.as_str()).chain(secrets.then_some("with secrets")).collect();
    let (report, index) = (caller.report("export_config", &names.join(" ")), caller.view.index);
    let access = SecretAccess::of(&caller);
    let pieces =
        app.scan(caller.view, COST, move |view| export::archive(&view.control, parts, secrets, &access)).await?;
    if secrets {
        app.record_secret_read(report).await?;
    } else {
        app.audit.record(report).await;
    }
    Ok(ApiResponse::files(index, "application/x-tar", pieces).described_as())
}

/// Returns the files of the groups as a tar archive. Unlike [`export()`], it has the current files during a staged change,
/// and leaves none out, so a manager can continue with them.
pub(super) async fn group_files(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Raw>, Problem> {
    caller.require_linearizable()?;
    let (readable, access, index) = (caller.scope(Action::GroupRead), SecretAccess::of(&caller), caller.view.index);
    let pieces =
        app.scan(caller.view, COST, move |view| export::group_files(&view.control, &readable, &access)).await?;
    Ok(ApiResponse::files(index, "application/x-tar", pieces).described_as())
}

/// Compares files with the cluster.
pub(super) async fn plan(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    upload: Upload<Json<ConfigRequest>>,
) -> Result<ApiResponse<ConfigPlan>, Problem> {
    caller.require_linearizable()?;
    let (index, request) = (caller.view.index, read(&app, &caller, upload).await?);
    ApiResponse::new(index, &compare(&app, caller, request).await?.into_response())
}

/// Applies a plan. It does not wait for a trial or for rollouts.
pub(super) async fn apply(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    upload: Upload<Json<ConfigRequest>>,
) -> Result<ApiResponse<ConfigApplied>, Problem> {
    let caller = writer.read(&app).await?;
    let read_at = caller.view.index;
    let planned = async {
        let request = read(&app, &caller, upload).await?;
        let reviewed = request.plan.clone();
        let reviewed =
            reviewed.ok_or_else(|| Problem::schema("body: plan is missing: get its id from /v1/config/plan"))?;
        Ok::<_, Problem>((reviewed, compare(&app, caller, request).await?))
    };
    let (reviewed, plan) = match planned.await {
        Ok(planned) => planned,
        Err(problem) if problem.status() == 403 => {
            app.audit
                .record(writer.report("apply_config", "").with_result(AuditResult::Refused, problem.detail()))
                .await;
            return Err(problem);
        }
        Err(problem) => return Err(problem.before_change()),
    };
    check_reviewed(&plan, &reviewed).map_err(|problem| problem.at(read_at))?;
    let Some(change) = plan.change.filter(|_| !plan.changes.is_empty()) else {
        return ApiResponse::new(read_at, &ConfigApplied::default());
    };
    let Proposed { index, outcome } = app.propose_for(writer, reviewed.as_bytes(), Change::ApplyConfig(change)).await?;
    if outcome != Outcome::Done {
        return Err(unexpected(outcome, index));
    }
    let view = app.view_after(index).await?;
    let trial = view.control.ruleset().has_trial(index).then_some(index.get());
    ApiResponse::new(index, &ConfigApplied { changes: plan.changes.len(), staged_groups: plan.staged_groups, trial })
}

/// Checks that a plan is the reviewed one, and can be applied. A plan without changes always passes, so that a request
/// can be repeated.
fn check_reviewed(plan: &Plan, reviewed: &str) -> Result<(), Problem> {
    let errors = || {
        let shown: Vec<String> = plan.findings.errors.iter().take(SHOWN_ERRORS).map(ToString::to_string).collect();
        format!("nothing was changed: {}", shown.join("; "))
    };
    let changed = || Problem::conflict(format!("nothing was changed: {}", ConfigRefusal::Changed));
    match &plan.id {
        _ if !plan.needs.is_empty() => Err(changed()),
        None => Err(Problem::schema(errors())),
        Some(_) if plan.changes.is_empty() => Ok(()),
        Some(id) if id.split('-').next() != reviewed.split('-').next() => Err(changed()),
        Some(id) if id != reviewed => Err(Problem::conflict(
            "nothing was changed: the files or the prune option have changed since the plan: review a new plan",
        )),
        Some(_) if !plan.findings.errors.is_empty() => Err(Problem::conflict(errors())),
        Some(_) => Ok(()),
    }
}

/// Reads the body. Only its manifest names the parts, so the caller must be able to read any one.
async fn read(
    app: &Arc<App>,
    caller: &ReadContext,
    upload: Upload<Json<ConfigRequest>>,
) -> Result<ConfigRequest, Problem> {
    if ConfigPart::ALL.into_iter().all(|part| missing_permission(caller, part).is_some()) {
        _ = upload.read_unchecked(app).await; // many clients read the response only after they have sent everything
        return Err(Problem::denied(Action::GroupRead).at(caller.view.index));
    }
    let Json(request) = upload.read_permitted(app).await?;
    if request.message.as_ref().is_some_and(|message| message.len() > ShortText::LIMIT) {
        return Err(Problem::schema(format!("body: message has more than {} bytes", ShortText::LIMIT)));
    }
    Ok(request)
}

async fn compare(app: &App, caller: ReadContext, request: ConfigRequest) -> Result<Plan, Problem> {
    app.scan(caller.view.clone(), COST, move |view| {
        let directory = Directory::new(&request.files)?;
        authorize(&caller, &directory.manifest.parts)?;
        Ok(Plan::new(&view.control, directory, &request, caller.permissions()))
    })
    .await
}

/// Checks that the caller may read all objects of these parts. With only some of them, the others would seem deleted.
fn authorize(caller: &ReadContext, parts: &BTreeSet<ConfigPart>) -> Result<(), Problem> {
    match parts.iter().find_map(|part| missing_permission(caller, *part)) {
        Some(action) => Err(Problem::from_refusal(Refusal::Denied(action), caller.view.index)),
        None => Ok(()),
    }
}

fn missing_permission(caller: &ReadContext, part: ConfigPart) -> Option<Action> {
    let control: &Control = &caller.view.control;
    let unless = |is_allowed: bool, action: Action| (!is_allowed).then_some(action);
    match part {
        ConfigPart::Groups => unless(caller.scope(Action::GroupRead).has_all_groups(), Action::GroupRead),
        ConfigPart::Policies | ConfigPart::Roles => {
            let (security, scope) = (control.security(), caller.scope(Action::SecurityRead));
            let policies = security.policies().map(|policy| Resource::Policy(policy.id));
            let roles = security.roles().filter(|_| part == ConfigPart::Roles).map(|role| Resource::Role(role.id));
            unless(policies.chain(roles).all(|resource| scope.allows(resource)), Action::SecurityRead)
        }
        ConfigPart::Retention => unless(caller.scope(Action::AgentRead).has_all_agents(), Action::AgentRead),
        ConfigPart::Ruleset => FileKind::ALL
            .into_iter()
            .find_map(|kind| unless(caller.scope(kind.read_action()).has_all_files(kind), kind.read_action())),
    }
}
