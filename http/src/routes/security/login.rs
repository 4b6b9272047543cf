//! `/security/user/authenticate`: login, login with an authorization context, and logout.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::Extension;
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::http::request::Parts;
use muster_api::wazuh::login::Token;
use muster_api::{Confirmation, Object};
use muster_control::{
    AuditKind, AuditReport, AuditResult, Change, Control, Rehash, ReplacementCause, SecurityChange, ShortText, User,
    UserName,
};
use muster_raft::View;
use serde_json::{Map, Value};

use crate::app::App;
use crate::auth::header::basic;
use crate::auth::password::{ImportedWork, PasswordCheck, PasswordClient};
use crate::auth::role_mapping::roles_for;
use crate::auth::signing_key::{replacement, with_lasting_key};
use crate::auth::token::RunAs;
use crate::extract::audit;
use crate::extract::body::{NoBody, read_json};
use crate::extract::write_context::WriteContext;
use crate::limits::login_throttle::Login;
use crate::openapi::{AuthRequirement, DescribeOperation, Operation, schema};
use crate::request::consistency::{Consistency, consistency};
use crate::request::params::{Common, FromQuery, Params, parse};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::{Problem, ProblemKind};
use crate::server::open_request::OpenRequest;

/// Maximum size of an authorization context, in bytes.
const CONTEXT_LIMIT: usize = 64 << 10;

struct LoginParams {
    raw: bool,
}

impl FromQuery for LoginParams {
    const COMMON: Common = Common::None;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { raw: query.flag("raw")? })
    }
}

pub(crate) struct NoneAtAll;

impl FromQuery for NoneAtAll {
    const COMMON: Common = Common::None;

    fn take(_: &mut Query) -> Result<Self, Problem> {
        Ok(Self)
    }
}

/// A login request. Its parameters are parsed after the user name and the password were checked.
pub(crate) struct LogIn {
    address: IpAddr,
    parts: Parts,
}

impl LogIn {
    fn report(&self, kind: AuditKind, user: UserName, target: &str) -> AuditReport {
        let mut report = AuditReport::new(kind, user, "login", target);
        report.facts.address = audit::address(&self.parts.extensions);
        report
    }

    /// Returns the report of a failed login. It has no unknown name, because this may be a password in the wrong field.
    fn failure(&self, control: &Control, problem: &Problem) -> AuditReport {
        let name = basic(&self.parts.headers).and_then(|(name, _)| name.parse::<UserName>().ok());
        let user = name.filter(|name| control.user(name).is_some()).unwrap_or_else(UserName::of_unknown_user);
        self.report(AuditKind::FailedLogin, user, "").with_result(AuditResult::Refused, problem.detail())
    }
}

impl FromRequestParts<Arc<App>> for LogIn {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Problem> {
        let open = Extension::<OpenRequest>::from_request_parts(parts, app).await;
        let Extension(open) = open.map_err(|error| Problem::internal(&error))?;
        Ok(Self { address: open.connection().address(), parts: parts.clone() })
    }
}

impl DescribeOperation for LogIn {
    fn document(operation: &mut Operation) {
        operation.is_for(AuthRequirement::Password);
        operation.may_fail(&[ProblemKind::Unauthorized, ProblemKind::Denied]);
        Params::<LoginParams>::document(operation);
    }
}

/// The unread authorization context of a `run_as` login. It describes the person who logs in.
pub(crate) struct Context(Request);

impl FromRequest<Arc<App>> for Context {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &Arc<App>) -> Result<Self, Problem> {
        Ok(Self(request))
    }
}

impl DescribeOperation for Context {
    fn document(operation: &mut Operation) {
        operation.takes_body("application/json", schema::of::<Map<String, Value>>());
        operation.may_fail(&[ProblemKind::MediaType]);
    }
}

/// Returns a token for a user name and a password.
pub(crate) async fn log_in(State(app): State<Arc<App>>, log_in: LogIn) -> Result<ApiResponse<Object<Token>>, Problem> {
    let (view, user) = identify(&app, &log_in).await?;
    // An error has a record too, because it reveals that the password is right.
    let response = parse(log_in.parts.uri.query()).and_then(|params| issue(&app, &view, &user, None, &params));
    app.audited(log_in.report(AuditKind::Login, user.name, ""), response).await
}

/// Returns a token, like [`log_in`]. Older Wazuh clients use this operation.
pub(crate) async fn log_in_deprecated(
    app: State<Arc<App>>,
    request: LogIn,
) -> Result<ApiResponse<Object<Token>>, Problem> {
    Ok(log_in(app, request).await?.deprecated("</security/user/authenticate>; rel=\"Deprecated\""))
}

/// Returns a token with the roles that the rules give for the authorization context.
pub(crate) async fn run_as(
    State(app): State<Arc<App>>,
    log_in: LogIn,
    Context(request): Context,
) -> Result<ApiResponse<Object<Token>>, Problem> {
    let (view, user) = identify(&app, &log_in).await?;
    let (response, person) = match issue_run_as(&app, &view, &user, &log_in, request).await {
        Ok((response, person)) => (Ok(response), person),
        Err(problem) => (Err(problem), String::new()),
    };
    app.audited(AuditReport { is_run_as: true, ..log_in.report(AuditKind::Login, user.name, &person) }, response).await
}

/// Returns a response with a new token for an authorization context, and the name of the person in it.
async fn issue_run_as(
    app: &App,
    view: &View,
    user: &User,
    log_in: &LogIn,
    request: Request,
) -> Result<(ApiResponse<Object<Token>>, String), Problem> {
    let params: LoginParams = parse(log_in.parts.uri.query())?;
    let context: Map<String, Value> = read_json(request, CONTEXT_LIMIT, Problem::context_too_large).await?;
    if !user.access.allow_run_as {
        return Err(Problem::run_as_refused().at(view.index));
    }
    let until = Instant::now() + app.settings().request_timeout;
    // The context can contain secrets. Only the name of the person is recorded, as the Wazuh dashboard sends it.
    let person = context.get("user_name").and_then(Value::as_str).unwrap_or_default().to_owned();
    let (owned_user, owned_context) = (user.clone(), context.clone());
    // Runs outside the connection's thread, because the authors of the rules determine how long they take.
    let read = move |view: &View| {
        roles_for(view.control.security(), &owned_user, &owned_context, until)
            .map_err(|error| Problem::from(error).at(view.index))
    };
    let roles = app.scan(view.clone(), usize::MAX, read).await?;
    Ok((issue(app, view, user, Some(RunAs::new(roles, context)), &params)?, person))
}

/// Revokes all tokens of the caller.
pub(crate) async fn log_out(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoneAtAll>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let user = writer.user().clone();
    let index = app.propose_whole(writer, Change::RevokeTokens(user.clone())).await?;
    ApiResponse::new(index, &Confirmation::new(format!("User {user} was successfully logged out")))
}

/// Revokes all tokens of all users. Also replaces the signing key, because it may be known to others.
pub(crate) async fn revoke_all(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoneAtAll>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let change = replacement(ReplacementCause::Revocation)?;
    let writer = writer.identified_by([]); // the new key is random
    let index = app.propose_whole(writer, change).await?;
    ApiResponse::new(index, &Confirmation::new("Tokens were successfully revoked"))
}

/// Checks the user name and the password. Returns the user, and the state view that contains it.
async fn identify(app: &App, log_in @ LogIn { address, parts }: &LogIn) -> Result<(View, User), Problem> {
    if consistency(&parts.headers, &parts.method)? != Consistency::Linearizable {
        return Err(Problem::schema("a login requires a linearizable read"));
    }
    let view = with_lasting_key(app.replica(), app.read(Consistency::Linearizable).await?).await;
    view.control.signing_key().ok_or_else(Problem::not_initialized)?; // until then, every password would seem wrong
    let user = check_password(app, *address, basic(&parts.headers), &view.control).await.cloned();
    app.metrics.login(user.is_ok());
    if let Err(problem) = &user {
        app.audit.record(log_in.failure(&view.control, problem)).await;
    }
    let user = user.map_err(|problem| problem.at(view.index))?;
    Ok((view, user))
}

/// Returns a response with a new token.
fn issue(
    app: &App,
    view: &View,
    user: &User,
    on_behalf: Option<RunAs>,
    params: &LoginParams,
) -> Result<ApiResponse<Object<Token>>, Problem> {
    let security = view.control.security();
    // Uses the cluster clock. The clock of this node could be ahead of the timestamp of a later revocation.
    let carried = on_behalf.as_ref().map(|run_as| &*run_as.roles);
    let first = security.first_second(user, carried, view.control.clock());
    let token = app.tokens.issue(&view.control, user, on_behalf, first)?;
    if let Some(host) = app.config().host.as_ref().filter(|_| user.name.as_str() == "wazuh-wui") {
        host.note_dashboard_login();
    }
    if params.raw {
        return Ok(ApiResponse::text(Some(view.index), "text/plain", token).described_as());
    }
    ApiResponse::new(view.index, &Object::new(Token { token }))
}

/// Checks the user name and the password. The check takes the same time for unknown users and wrong passwords.
pub(super) async fn check_password<'a>(
    app: &App,
    address: IpAddr,
    credentials: Option<(String, String)>,
    control: &'a Control,
) -> Result<&'a User, Problem> {
    let name = credentials.as_ref().and_then(|(name, _)| name.parse::<UserName>().ok());
    let login = Login::new(address, name.clone());
    app.throttle.attempt(&login, Instant::now())?;
    let wrong = || {
        app.throttle.failed(&login, Instant::now());
        Problem::invalid_credentials()
    };
    let (_, password) = credentials.ok_or_else(wrong)?;
    let client =
        PasswordClient::Login(login.address(), name.clone().filter(|_| app.throttle.knows(&login, Instant::now())));
    let user = name.and_then(|name| control.user(&name)).filter(|user| may_use_password(app, user));
    let imported = ImportedWork::of_all(control.users().map(|user| &user.password_hash));
    match app.passwords.verify(client, password, user.map(|user| &user.password_hash), imported).await {
        Ok(PasswordCheck::Wrong) => Err(wrong()),
        Ok(right) => {
            let user = user.ok_or_else(wrong)?;
            app.throttle.succeeded(&login, Instant::now());
            if let PasswordCheck::CorrectWith(better) = right {
                keep_better_hash(app, user, better);
            }
            Ok(user)
        }
        Err(problem) => {
            app.throttle.take_back(&login); // not a failed login
            Err(problem)
        }
    }
}

/// Returns whether the user may log in with a password. Others count as unknown, so a response does not confirm their
/// password.
fn may_use_password(app: &App, user: &User) -> bool {
    let listed = app.config().oidc.as_ref().and_then(|oidc| oidc.settings.password_users.as_ref());
    user.sso_subject.is_none() && listed.is_none_or(|names| names.contains(&user.name))
}

/// Proposes a stronger hash of the same password, without waiting for the result. If the change is lost, the next login
/// repeats it.
fn keep_better_hash(app: &App, user: &User, better: ShortText) {
    let rehash = Rehash { user: user.name.clone(), from: user.password_hash.clone(), to: better };
    let replica = app.replica().clone();
    tokio::spawn(async move {
        if let Err(error) = replica.propose(Change::Security(SecurityChange::Rehash(rehash))).await {
            tracing::debug!(%error, "storing a stronger password hash failed");
        }
    });
}
