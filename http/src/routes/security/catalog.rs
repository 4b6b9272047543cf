//! `/security/actions` and `/security/resources`: actions and resources that policies can contain. Any valid token is
//! sufficient.

use muster_api::Object;
use muster_api::wazuh::catalog::{Actions, Resources};

use crate::extract::read_context::ReadContext;
use crate::request::format::ANY;
use crate::request::params::{Common, FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::security::permission_catalog;

pub(in crate::routes) struct ActionsParams(Option<String>);

impl FromQuery for ActionsParams {
    const COMMON: Common = Common::Pretty;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        query.text("endpoint", ANY).map(Self)
    }
}

/// Returns all actions, or those that one operation requires.
pub(in crate::routes) async fn actions(
    caller: ReadContext,
    Params(ActionsParams(endpoint)): Params<ActionsParams>,
) -> Result<ApiResponse<Object<Actions>>, Problem> {
    let index = caller.view.index;
    let actions = permission_catalog::actions(endpoint.as_deref());
    let actions = actions.ok_or_else(|| Problem::refused(ErrorCode::UnknownEndpoint).at(index))?;
    ApiResponse::new(index, &Object::new(Actions(actions)))
}

pub(in crate::routes) struct ResourcesParams(Option<String>);

impl FromQuery for ResourcesParams {
    const COMMON: Common = Common::Pretty;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        let resource = query.text("resource", ANY)?;
        Ok(Self(resource.map(|resource| resource.to_lowercase())))
    }
}

/// Returns all kinds of resources, or one.
pub(in crate::routes) async fn resources(
    caller: ReadContext,
    Params(ResourcesParams(resource)): Params<ResourcesParams>,
) -> Result<ApiResponse<Object<Resources>>, Problem> {
    let index = caller.view.index;
    let resources = permission_catalog::resources(resource.as_deref());
    let resources = resources.ok_or_else(|| Problem::refused(ErrorCode::UnknownResource).at(index))?;
    ApiResponse::new(index, &Object::new(Resources(resources)))
}
