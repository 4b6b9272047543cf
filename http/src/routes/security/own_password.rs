//! `/v1/password`: a user changes its own password.
//!
//! Someone who has stolen the password may have created API keys, but scripts may depend on the user's keys too. Only the
//! user knows which case applies, so a user with keys has to choose.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use muster_api::Confirmation;
use muster_api::security::OwnPassword;
use muster_control::{AuditResult, FeatureLevel, SecurityChange, User};

use super::{login, password_policy};
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::server::open_request::OpenRequest;

/// Changes the caller's password. A token is not enough, or a stolen token could take over the user.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Extension(open): Extension<OpenRequest>,
    _: Params<NoParams>,
    Json(OwnPassword { current_password, new_password, keep_api_keys }): Json<OwnPassword>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let caller = writer.read(&app).await?;
    let Some(user) = password_user(&caller) else {
        return Err(Problem::forbidden("only a login with a password can change this password"));
    };
    password_policy::check_password(&new_password)?;
    let credentials = Some((user.name.to_string(), current_password));
    let address = open.connection().address();
    match login::check_password(&app, address, credentials, &caller.view.control).await {
        Ok(_) => {}
        // Status 401 would tell the client that its token is invalid.
        Err(problem) if problem.status() == StatusCode::UNAUTHORIZED => {
            let (report, reason) = (writer.report("set_password", user.name.as_str()), "the current password is wrong");
            app.audit.record(report.with_result(AuditResult::Refused, reason)).await;
            return Err(Problem::forbidden(reason));
        }
        Err(problem) => return Err(problem.before_change()),
    }
    if keep_api_keys.is_none() {
        check_has_no_keys(&caller, user)?;
    }
    let change = SecurityChange::SetOwnPassword(user.id, app.hash(new_password).await?, keep_api_keys == Some(true));
    // The checksum of a request with an idempotency key would have to cover the password.
    let (index, result) = app.propose_for_objects(writer.without_key(), change).await?;
    result.map_err(|refusal| Problem::from_refusal(refusal, index))?;
    ApiResponse::new(index, &Confirmation::new("The password was changed"))
}

/// Returns the caller's user, if the caller has logged in as this user with a password.
fn password_user(caller: &ReadContext) -> Option<&User> {
    let author = caller.author();
    caller.view.control.user(&author.user).filter(|_| author.run_as.is_none() && author.api_key.is_none())
}

/// Checks that a user can change its own password without a choice about API keys.
///
/// # Errors
/// If the user has valid keys, and the cluster can take this choice.
fn check_has_no_keys(caller: &ReadContext, user: &User) -> Result<(), Problem> {
    let control = &caller.view.control;
    let keys = control.security().api_keys().filter(|key| key.owner_id == user.id && control.clock() < key.expires_at);
    let names: Vec<String> = keys.map(|key| key.label.name.to_string()).collect();
    if names.is_empty() || control.feature_level() < FeatureLevel::V0_8 {
        return Ok(());
    }
    let detail = format!(
        "the password was not changed, because you have to decide about your API keys: {}. Run `muster users \
         change-password` with --revoke-api-keys if the password may be stolen, or else with --keep-api-keys. In the API, \
         send keep_api_keys to PUT /v1/password",
        names.join(", ")
    );
    Err(Problem::conflict(detail).at(caller.view.index))
}
