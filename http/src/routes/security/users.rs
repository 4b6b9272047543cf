//! `/security/users`: creating and changing users.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::security::{ChangedUser, NewUser, User};
use muster_control::{Action, Resource, SecurityChange, UserId, UserName};

use super::{change_one, named};
use crate::app::App;
use crate::extract::body::{Json, NoBody};
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{FromQuery, NoParams, Params, PathParams};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::security::object_kind::{ObjectKind, ObjectOperation};
use crate::routes::security::password_policy::check_password;

/// Minimum length of the name of a new user, in characters.
const NAME_AT_LEAST: usize = 4;

/// Creates a user without roles.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewUser { username, password }): Json<NewUser>,
) -> Result<ApiResponse<Items<User>>, Problem> {
    let name = user_name(&username)?;
    // Checks the permission first, because hashing a password is expensive.
    writer.authorize(&app, Action::SecurityCreateUser, Resource::Nothing).await?;
    check_password(&password)?;
    let change = SecurityChange::CreateUser(name, app.hash(password).await?);
    let writer = writer.identified_by(username.as_bytes()); // the hash contains random bytes
    change_one(&app, writer, change, username, ObjectOperation::Create).await
}

fn user_name(text: &str) -> Result<UserName, Problem> {
    let is_name = text.len() >= NAME_AT_LEAST && (format::NAMES.accepts)(text);
    let name = text.parse().ok().filter(|_| is_name);
    name.ok_or_else(|| Problem::schema("body: username: must be 4 to 64 of the characters A-Z a-z 0-9 _ . % -"))
}

/// Changes the password of a user.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(number): PathParams<u64>,
    _: Params<NoParams>,
    Json(ChangedUser { password }): Json<ChangedUser>,
) -> Result<ApiResponse<Items<User>>, Problem> {
    let user = UserId::new(number);
    let password = named(&app, &writer, password, ObjectKind::User.id(number)).await?;
    writer.authorize(&app, Action::SecurityUpdate, Resource::User(user)).await?;
    check_password(&password)?;
    let change = SecurityChange::SetPassword(user, app.hash(password).await?);
    // With an idempotency key, the log contains a checksum of the request. It must not reveal the password. Without the
    // password, a second change would look like a repetition of the first one, and have no effect.
    let writer = writer.without_key();
    change_one(&app, writer, change, number, ObjectOperation::Change).await
}

pub(in crate::routes) struct RunAsParams {
    allow_run_as: bool,
}

impl FromQuery for RunAsParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { allow_run_as: query.flag("allow_run_as")? })
    }
}

/// Allows or forbids a user to log in with an authorization context.
pub(in crate::routes) async fn run_as(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(number): PathParams<u64>,
    Params(RunAsParams { allow_run_as }): Params<RunAsParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<User>>, Problem> {
    let change = SecurityChange::SetRunAs(UserId::new(number), allow_run_as);
    change_one(&app, writer, change, number, ObjectOperation::Change).await
}
