//! `/v1/login`: the ways to log in, and single sign-on. [`crate::auth::sso`] describes the protocol.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::extract::{FromRequest, Request, State};
use muster_api::security::sso::{LoginMethods, SsoAuthorization, SsoFinish, SsoMethod, SsoStart, SsoToken};
use muster_control::{
    AuditKind, AuditReport, AuditResult, Change, Outcome, Refusal, RoleId, SecurityChange, ShortText, User, UserName,
};
use muster_raft::View;
use openidconnect::RedirectUrl;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::app::App;
use crate::auth::role_mapping::{keys_for_people, roles_for_person};
use crate::auth::signing_key::with_lasting_key;
use crate::auth::sso::{Person, Provider, SsoError};
use crate::auth::token::RunAs;
use crate::extract::audit;
use crate::extract::body::{Json, read_json};
use crate::extract::propose::unexpected;
use crate::limits::login_throttle::Login;
use crate::node_origin::NodeOrigin;
use crate::openapi::{DescribeOperation, Operation};
use crate::request::consistency::Consistency;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::{Problem, ProblemKind};
use crate::server::open_request::OpenRequest;

/// Largest request body, in bytes.
const BODY_LIMIT: usize = 16 << 10;

/// The JSON body of a request without a token, and the address of its client.
pub(in crate::routes) struct SsoRequest<T> {
    body: T,
    address: IpAddr,
    address_text: Option<ShortText>,
}

impl<T: DeserializeOwned> FromRequest<Arc<App>> for SsoRequest<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Arc<App>) -> Result<Self, Problem> {
        let address = request.extensions().get::<OpenRequest>().map(|open| open.connection().address());
        let address = address.ok_or_else(|| Problem::internal(&"the request has no connection"))?;
        let address_text = audit::address(request.extensions());
        Ok(Self { body: read_json(request, BODY_LIMIT, Problem::too_large).await?, address, address_text })
    }
}

impl<T: JsonSchema> DescribeOperation for SsoRequest<T> {
    fn document(operation: &mut Operation) {
        Json::<T>::document(operation);
        operation.may_fail(&[ProblemKind::Unauthorized, ProblemKind::Denied, ProblemKind::NotFound]);
        operation.may_fail(&[ProblemKind::Conflict, ProblemKind::Unavailable]);
    }
}

/// Returns the ways to log in. It needs neither the provider nor a leader.
pub(in crate::routes) async fn methods(
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<LoginMethods>, Problem> {
    let config = app.config().oidc.as_ref();
    ApiResponse::stateless(&LoginMethods {
        sso: config.map(|config| SsoMethod { name: config.settings.name.clone() }),
        password_is_restricted: config.is_some_and(|config| config.settings.password_users.is_some()),
    })
}

/// Returns the address at which the person logs in.
pub(in crate::routes) async fn start(
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    SsoRequest { body, .. }: SsoRequest<SsoStart>,
) -> Result<ApiResponse<SsoAuthorization>, Problem> {
    let provider = provider(&app)?;
    let redirect = redirect_url(body.redirect_uri, &app.console_origins())?;
    if body.code_challenge.len() != 43 || !is_unreserved(&body.code_challenge) {
        return Err(Problem::schema("body: code_challenge: expected a SHA-256 hash as 43 characters of base64url"));
    }
    let (authorization_url, state) = provider.start(&redirect, &body.code_challenge).await?;
    ApiResponse::stateless(&SsoAuthorization { authorization_url, state })
}

/// Returns a token for an authorization code.
pub(in crate::routes) async fn finish(
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    SsoRequest { body, address, address_text }: SsoRequest<SsoFinish>,
) -> Result<ApiResponse<SsoToken>, Problem> {
    let provider = provider(&app)?;
    let redirect = redirect_url(body.redirect_uri, &app.console_origins())?;
    if !(43..=128).contains(&body.code_verifier.len()) || !is_unreserved(&body.code_verifier) {
        return Err(Problem::schema("body: code_verifier: expected 43 to 128 of the characters A-Z a-z 0-9 - . _ ~"));
    }
    // The person is still unknown, so all logins of an address count as those of one user.
    let login = Login::new(address, UserName::of_sso(""));
    admit(&app, &login)?;
    let mut is_counted = true;
    let (user, subject, result) = match provider.finish(&redirect, &body.code, &body.code_verifier).await {
        Ok((person, refresh_token)) => {
            let result = issue(&app, &person, refresh_token).await;
            (recorded_name(&app, &person), person.subject, result)
        }
        Err(error) => {
            if matches!(error, SsoError::Unavailable(_)) {
                app.throttle.take_back(&login); // not the client's fault
                is_counted = false;
            }
            (UserName::of_unknown_user(), ShortText::truncated(""), Err(error.into()))
        }
    };
    app.metrics.login(result.is_ok());
    let kind = if result.is_ok() { AuditKind::Login } else { AuditKind::FailedLogin };
    let mut report = AuditReport::new(kind, user, "login", subject.as_str());
    (report.is_run_as, report.facts.address) = (true, address_text);
    match &result {
        Ok(_) => app.throttle.succeeded(&login, Instant::now()),
        Err(problem) => report = report.with_result(AuditResult::Refused, problem.detail()),
    }
    if result.is_err() && is_counted {
        app.throttle.failed(&login, Instant::now());
    }
    app.audit.record(report).await;
    result
}

fn provider(app: &App) -> Result<&Provider, Problem> {
    let missing = || Problem::not_found_without_code("single sign-on is not configured on this node: see [api.oidc]");
    app.sso.as_ref().ok_or_else(missing)
}

/// Checks the limits before a request to the provider. Clients at other addresses cannot use up the limit of an address
/// from which a person has logged in.
fn admit(app: &App, login: &Login) -> Result<(), Problem> {
    let now = Instant::now();
    app.throttle.attempt(login, now)?;
    if app.throttle.knows(login, now) {
        return Ok(());
    }
    app.provider_pace.count(now).inspect_err(|_| app.throttle.take_back(login))
}

/// Returns a token for a person. Adds the user at the first login.
async fn issue(app: &App, person: &Person, refresh_token: Option<String>) -> Result<ApiResponse<SsoToken>, Problem> {
    let (mut view, mut roles) = current_roles(app, person).await?;
    if view.control.security().sso_user(&person.subject).is_none() {
        add_user(app, person).await?;
        // Roles and time of issue must come from one state, so that each later change of the rules revokes the token.
        (view, roles) = current_roles(app, person).await?;
    }
    let security = view.control.security();
    let user = security.sso_user(&person.subject).filter(|user| user.access.allow_run_as);
    let user = user.ok_or_else(|| Problem::sso_denied("an administrator has blocked your account".to_owned()))?;
    let first = security.first_second(user, Some(&roles), view.control.clock());
    if refresh_token.is_none() {
        tracing::warn!("identity provider sent no refresh token, the login cannot be renewed");
    }
    let run_as = RunAs::new(roles, person.claims.clone()).with_refresh_token(refresh_token);
    let token = app.tokens.issue(&view.control, user, Some(run_as), first)?;
    ApiResponse::new(view.index, &SsoToken { token, user: user.name.to_string(), index: view.index.get() })
}

/// Asks the provider whether a person still gets the roles of a login. Returns the next refresh token.
///
/// A renewal has the limits of a login. The roles come from the caller's `view`, because the provider may accept a refresh
/// token only once, and a failure of a second read would lose the next one.
///
/// # Errors
/// If the provider does not confirm this. The status is 403, so that clients use their token until it expires. A refusal
/// without an error code is final.
pub(super) async fn confirm(
    app: &App,
    view: &View,
    login: &Login,
    subject: &ShortText,
    roles: &[RoleId],
    refresh_token: String,
) -> Result<String, Problem> {
    let provider = provider(app)?;
    admit(app, login)?;
    let result = match provider.refresh(refresh_token).await {
        Ok((None, next)) => Ok(next),
        Ok((Some(person), next)) => match roles_in(app, view, &person).await {
            Ok(current) if person.subject == *subject && current == roles => Ok(next),
            Ok(_) => Err(Problem::not_renewable("your roles have changed at the identity provider: log in again")),
            Err(problem) => Err(Problem::not_renewable(problem.detail().to_owned())),
        },
        Err(error @ SsoError::Unavailable(_)) => {
            app.throttle.take_back(login); // not the client's fault
            return Err(Problem::forbidden(error.to_string()));
        }
        Err(error) => Err(Problem::not_renewable(error.to_string())),
    };
    match &result {
        Ok(_) => app.throttle.succeeded(login, Instant::now()),
        Err(_) => app.throttle.failed(login, Instant::now()),
    }
    result
}

/// Returns the current state, and the roles of the person in it.
async fn current_roles(app: &App, person: &Person) -> Result<(View, Vec<RoleId>), Problem> {
    let view = with_lasting_key(app.replica(), app.read(Consistency::Linearizable).await?).await;
    let roles = roles_in(app, &view, person).await?;
    Ok((view, roles))
}

/// Returns the roles of a person. A person without roles is refused.
async fn roles_in(app: &App, view: &View, person: &Person) -> Result<Vec<RoleId>, Problem> {
    let (person, until) = (person.clone(), Instant::now() + app.settings().request_timeout);
    let read = move |view: &View| {
        let security = view.control.security();
        // If the time ends before all keys are read, the evaluation fails too.
        let keys = keys_for_people(security, until);
        person.check_claims(&keys).map_err(Problem::sso_denied)?;
        let roles = roles_for_person(security, &person.claims, until)?;
        if roles.is_empty() {
            return Err(Problem::sso_denied(format!(
                "no role mapping gives a role to {}. Ask an administrator for one. {}",
                person.name,
                person.describe_claims(&keys)
            )));
        }
        Ok(roles)
    };
    app.scan(view.clone(), usize::MAX, read).await
}

async fn add_user(app: &App, person: &Person) -> Result<(), Problem> {
    let change = SecurityChange::AddSsoUser(person.name.clone(), person.subject.clone());
    let proposed = app.replica().propose(Change::Security(change)).await?;
    match proposed.outcome {
        Outcome::Done => Ok(()),
        Outcome::Refused(Refusal::UserExists) => Err(Problem::sso_denied(format!(
            "the user {} belongs to another person or provider. Ask an administrator to remove it",
            person.name
        ))),
        Outcome::Refused(refusal) => Err(Problem::conflict(format!("cannot add the user {}: {refusal}", person.name))),
        other => Err(unexpected(other, proposed.index)),
    }
}

/// Returns the name in the audit record of a login. It is never that of the user of another person.
fn recorded_name(app: &App, person: &Person) -> UserName {
    let view = app.replica().view();
    let security = view.control.security();
    match security.sso_user(&person.subject) {
        Some(User { name, .. }) => name.clone(),
        None if security.user(&person.name).is_some() => UserName::of_unknown_user(),
        None => person.name.clone(),
    }
}

/// Checks that the address is that of a console, or that of the command line on the client's machine (RFC 8252, section
/// 7.3).
fn redirect_url(uri: String, consoles: &[NodeOrigin]) -> Result<RedirectUrl, Problem> {
    let is_console = consoles.iter().any(|origin| uri.strip_suffix('/') == Some(origin.as_str()));
    let port =
        ["http://127.0.0.1:", "http://[::1]:", "http://localhost:"].into_iter().find_map(|host| uri.strip_prefix(host));
    let is_loopback =
        port.and_then(|rest| rest.strip_suffix("/callback")).is_some_and(|port| port.parse::<u16>().is_ok());
    RedirectUrl::new(uri).ok().filter(|_| is_console || is_loopback).ok_or_else(|| {
        Problem::schema(
            "body: redirect_uri: expected http://127.0.0.1:PORT/callback, or an address of api.console_nodes and '/'. \
             Open the console at such an address, or add its address to this key",
        )
    })
}

fn is_unreserved(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_goes_only_to_a_console_or_to_loopback() {
        let is_allowed = |uri: &str| redirect_url(uri.to_owned(), &["https://node-1:55000".parse().unwrap()]).is_ok();
        for uri in [
            "https://node-1:55000/",
            "http://127.0.0.1:40000/callback",
            "http://[::1]:1/callback",
            "http://localhost:1/callback",
        ] {
            assert!(is_allowed(uri), "{uri}");
        }
        for uri in [
            "https://node-1:55000/other",
            "https://node-1:55001/",
            "http://node-1:55000/",
            "http://127.0.0.1:1@other.example/callback",
            "http://127.0.0.1.other.example:1/callback",
            "http://127.0.0.1:1/callback?next=x",
            "http://localhost.other.example:1/callback",
            "",
        ] {
            assert!(!is_allowed(uri), "{uri}");
        }
    }
}
