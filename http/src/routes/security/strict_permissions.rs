//! `/v1/security/config`: security settings of the cluster that Wazuh does not have. Clients of Wazuh compare the whole
//! response of `GET /security/config`, so these are not in it.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::security::{NewConfig, SecuritySettings};
use muster_control::{Action, Change, Resource, SecurityChange};

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Returns the settings.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    _: Params<NoParams>,
) -> Result<ApiResponse<SecuritySettings>, Problem> {
    caller.authorize(Action::SecurityReadConfig, Resource::Nothing)?;
    let (index, security) = (caller.view.index, caller.view.control.security());
    ApiResponse::new(
        index,
        &SecuritySettings { strict_permissions: security.has_strict_permissions(), index: index.get() },
    )
}

/// Changes the settings.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewConfig { strict_permissions }): Json<NewConfig>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let change = Change::Security(SecurityChange::SetStrictPermissions(strict_permissions));
    let index = app.propose_whole(writer, change).await?;
    let state = if strict_permissions { "on" } else { "off" };
    ApiResponse::new(index, &Confirmation::new(format!("Strict permissions are {state}")))
}
