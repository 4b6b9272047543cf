//! `/v1/token`: renews the token of a login, and ends a login.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use muster_api::Confirmation;
use muster_api::security::RenewedToken;
use muster_control::{Change, EndLogin, Millis};

use super::sso;
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::limits::login_throttle::Login;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::server::open_request::OpenRequest;

/// Returns a new token for the caller's login.
pub(in crate::routes) async fn renew(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Extension(open): Extension<OpenRequest>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<RenewedToken>, Problem> {
    caller.require_linearizable()?;
    let (control, index) = (&caller.view.control, caller.view.index);
    let (author, now) = (caller.author(), control.clock().as_secs());
    let subject = control.user(&author.user).and_then(|user| user.sso_subject.as_ref());
    let token = match (&app.config().oidc, subject, &author.run_as) {
        (Some(oidc), Some(subject), Some(roles)) => {
            let login = Login::new(open.connection().address(), Some(author.user.clone()));
            let ask_provider = |refresh_token| sso::confirm(&app, &caller.view, &login, subject, roles, refresh_token);
            app.tokens.renew_sso(control, caller.claims(), now, oidc.settings.login_lifetime, ask_provider).await
        }
        _ => app.tokens.renew(control, caller.claims(), now),
    };
    let token = token.map_err(|problem| problem.at(index))?;
    ApiResponse::new(index, &RenewedToken { token, index: index.get() })
}

/// Ends the caller's login, with its earlier and renewed tokens. Other logins of the user stay valid.
pub(in crate::routes) async fn end(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let claims = writer.claims();
    let token_lifetime = Millis::from_secs(claims.exp.saturating_sub(claims.nbf));
    let end = EndLogin { user: writer.user().clone(), login: claims.login(), token_lifetime };
    let index = app.propose_whole(writer, Change::EndLogin(end)).await?;
    ApiResponse::new(index, &Confirmation::new("The login has ended"))
}
