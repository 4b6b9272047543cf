//! `/security/config`: RBAC mode, which applies where no policy matches, and lifetime of tokens. Both are settings of
//! the cluster.

use std::ops::RangeInclusive;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::security::{NewConfig, SecurityConfiguration};
use muster_api::{Confirmation, Object};
use muster_control::{Action, Change, Configure, Millis, Mode, Reconfigure, Resource, SecurityChange};

use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Accepted lifetimes of tokens, in seconds. Wazuh has no upper limit, but the expiry time must be a valid number.
const LIFETIMES: RangeInclusive<u64> = 30..=i32::MAX as u64;

/// Returns the RBAC mode and the lifetime of tokens.
pub(in crate::routes) async fn show(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Object<SecurityConfiguration>>, Problem> {
    caller.authorize(Action::SecurityReadConfig, Resource::Nothing)?;
    let security = caller.view.control.security();
    let (auth_token_exp_timeout, rbac_mode) = (app.tokens.lifetime(security), security.mode().into());
    ApiResponse::new(caller.view.index, &Object::new(SecurityConfiguration { auth_token_exp_timeout, rbac_mode }))
}

/// Changes the settings in the request. The other setting stays unchanged.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewConfig { auth_token_exp_timeout, rbac_mode }): Json<NewConfig>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    if auth_token_exp_timeout.is_none() && rbac_mode.is_none() {
        return Err(Problem::schema("body: requires auth_token_exp_timeout or rbac_mode"));
    }
    if auth_token_exp_timeout.is_some_and(|secs| !LIFETIMES.contains(&secs)) {
        let (least, most) = LIFETIMES.into_inner();
        return Err(Problem::schema(format!("body: auth_token_exp_timeout must be {least} to {most} seconds")));
    }
    let token_lifetime = auth_token_exp_timeout.map(Millis::from_secs);
    let change = SecurityChange::Reconfigure(Reconfigure { mode: rbac_mode.map(Mode::from), token_lifetime });
    let index = app.propose_whole(writer, Change::Security(change)).await?;
    ApiResponse::new(index, &Confirmation::new("Configuration was successfully updated"))
}

/// Sets the RBAC mode to `white`, and the lifetime of tokens to the value in the configuration of the nodes.
pub(in crate::routes) async fn reset(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let change = SecurityChange::Configure(Configure { mode: Mode::White, token_lifetime: None });
    let index = app.propose_whole(writer, Change::Security(change)).await?;
    ApiResponse::new(index, &Confirmation::new("Configuration was successfully restored"))
}
