//! `/security/roles`: creating and renaming roles.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::security::{ChangedRole, NewRole, Role};
use muster_control::{RoleId, SecurityChange};

use super::{change_one, named, object_name};
use crate::app::App;
use crate::extract::body::Json;
use crate::extract::write_context::WriteContext;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::security::object_kind::{ObjectKind, ObjectOperation};

/// Creates a role without policies and rules.
pub(in crate::routes) async fn create(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    Json(NewRole { name }): Json<NewRole>,
) -> Result<ApiResponse<Items<Role>>, Problem> {
    let change = SecurityChange::CreateRole(object_name(&name)?);
    change_one(&app, writer, change, name, ObjectOperation::Create).await
}

/// Renames a role.
pub(in crate::routes) async fn change(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(number): PathParams<u64>,
    _: Params<NoParams>,
    Json(ChangedRole { name }): Json<ChangedRole>,
) -> Result<ApiResponse<Items<Role>>, Problem> {
    let name = named(&app, &writer, name, ObjectKind::Role.id(number)).await?;
    let change = SecurityChange::RenameRole(RoleId::new(number), object_name(&name)?);
    change_one(&app, writer, change, number, ObjectOperation::Change).await
}
