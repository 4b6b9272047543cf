//! `POST /v1/import/security`: import of users, roles, policies and rules from a Wazuh manager.

use std::sync::Arc;

use axum::extract::State;
use muster_api::import::{self as api, SecurityImport, SecurityImportResult};
use muster_control::{Action, Change, ImportPart, ImportSecurity, Outcome, PerObject, Resource, SecurityChange};
use muster_raft::{Proposed, View};
use muster_wazuh::role_rule::is_readable_rule;

use super::security_change::{linked_rules, object_conflict, security_change};
use super::staging::PartId;
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::propose::unexpected;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Imports users, roles, policies and rules, or returns the dry run.
pub(in crate::routes) async fn import(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<api::ImportSecurity>,
    upload: Upload<Json<SecurityImport>>,
) -> Result<ApiResponse<SecurityImportResult>, Problem> {
    let part_id = PartId::of(query)?;
    let (users, roles, policies, rules) = Default::default();
    let empty = ImportSecurity { users, roles, policies, rules, skip_conflicts: false, reserved_passwords: false };
    let Json(body) = upload.read(&app, &writer, Change::Security(SecurityChange::Import(empty))).await?;
    let import = match security_change(&body) {
        Ok(import) => import,
        Err(error) => {
            let problem = Problem::schema(format!("body: {error}"));
            return Err(writer.denied_or(&app, Action::SecurityImport, problem).await);
        }
    };
    refuse_unreadable(&app, &writer, &body).await?;
    if body.dry_run {
        let caller = writer.read(&app).await?;
        caller.authorize(Action::SecurityImport, Resource::Nothing)?;
        let control = &caller.view.control;
        let (_, result) = control.security().imported(&import, control.clock(), control.index());
        return ApiResponse::new(caller.view.index, &response(&body, &result, false));
    }
    if let Some(part_id) = part_id {
        let index = part_id.store(&app, writer, ImportPart::Security(import)).await?;
        return ApiResponse::new(index, &SecurityImportResult::default());
    }
    let change = Change::Security(SecurityChange::Import(import));
    let Proposed { index, outcome } = app.propose(writer, change).await?;
    match outcome {
        Outcome::Security(result) => {
            let written = result.refused.iter().all(|refused| body.skip_conflicts && refused.is_conflict());
            ApiResponse::new(index, &response(&body, &result, written))
        }
        other => Err(unexpected(other, index)),
    }
}

/// Rejects an import if a rule that gives a role is unreadable. Such a rule would match no login, so users would miss
/// its role, and this role may be one that denies access.
async fn refuse_unreadable(app: &App, writer: &WriteContext, body: &SecurityImport) -> Result<(), Problem> {
    let linked = linked_rules(body);
    if linked.is_empty() {
        return Ok(());
    }
    let caller = writer.read(app).await?;
    caller.authorize(Action::SecurityImport, Resource::Nothing)?;
    // Runs outside the connection's thread, because the client determines the size of the rules.
    let check = move |view: &View| match linked.iter().find(|rule| !is_readable_rule(&rule.rule)) {
        None => Ok(()),
        Some(rule) => {
            let problem = format!("body: rule {}: this rule grants a role, but muster cannot parse it", rule.id);
            Err(Problem::schema(problem).at(view.index))
        }
    };
    app.scan(caller.view.clone(), usize::MAX, check).await
}

fn response(body: &SecurityImport, result: &PerObject, written: bool) -> SecurityImportResult {
    let conflicts: Vec<_> = result.refused.iter().map(object_conflict).collect();
    let added = result.count as usize;
    let unchanged = body.len().saturating_sub(added + conflicts.len());
    let unchanged = if written || body.dry_run { unchanged } else { 0 };
    SecurityImportResult { written, added, unchanged, conflicts }
}
