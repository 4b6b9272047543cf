//! `/v1/audit/retention`: how long the cluster keeps audit records, and their size.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::audit::{self as api, NewAuditRetention};
use muster_control::{Action, AuditChange, AuditRetention, Change, Resource};

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Returns the settings and the usage.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    _: Params<NoParams>,
) -> Result<ApiResponse<api::AuditRetention>, Problem> {
    caller.authorize(Action::SecurityReadConfig, Resource::Nothing)?;
    let (index, chain) = (caller.view.index, caller.view.control.audit_chain());
    let AuditRetention { days, mebibytes: size_mib } = chain.head().retention;
    let (used_bytes, removed_early) = (chain.bytes(), chain.head().removed_early);
    ApiResponse::new(index, &api::AuditRetention { days, size_mib, used_bytes, removed_early, index: index.get() })
}

/// Changes the settings.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewAuditRetention { days, size_mib }): Json<NewAuditRetention>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let retention = AuditRetention { days, mebibytes: size_mib };
    if !retention.is_valid() {
        return Err(Problem::schema("'days' must be 1 to 3650, and 'size_mib' must be 8 to 2048"));
    }
    let index = app.propose_whole(writer, Change::Audit(AuditChange::Keep(retention))).await?;
    ApiResponse::new(index, &Confirmation::new(format!("Audit records are kept for {days} days, up to {size_mib} MiB")))
}
