//! `GET /manager/version/check`

use std::sync::Arc;

use axum::extract::State;
use muster_api::Object;
use muster_api::wazuh::Anything;
use muster_api::wazuh::manager::UpdateCheck;
use serde_json::json;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{Common, FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::cluster::cluster_uuid;

pub(crate) struct CheckParams;

impl FromQuery for CheckParams {
    const COMMON: Common = Common::Pretty;

    fn take(query: &mut Query) -> Result<Self, Problem> {
        query.flag("force_query").map(|_| Self) // muster does not check for updates
    }
}

/// Reports that the update check is off. muster sends no requests outside its cluster.
pub(crate) async fn check(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<CheckParams>,
) -> Result<ApiResponse<Object<UpdateCheck>>, Problem> {
    let check = UpdateCheck {
        uuid: cluster_uuid::uuid(&app.config().cluster_name),
        current_version: app.manager_version().to_string(),
        update_check: false,
        last_check_date: String::new(),
        last_available_major: Anything(json!({})),
        last_available_minor: Anything(json!({})),
        last_available_patch: Anything(json!({})),
    };
    ApiResponse::new(caller.view.index, &Object::new(check))
}
