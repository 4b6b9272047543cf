//! `GET /`

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::about::Api;
use muster_api::{ApiTimestamp, Object};
use muster_control::AgentVersion;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{OnlyPretty, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::agents::row::Manager;

/// Returns a version as three numbers, without a `v`.
pub(super) fn plain(version: AgentVersion) -> String {
    version.to_string().trim_start_matches('v').to_owned()
}

/// Returns the title and the version of this API.
pub(crate) async fn info(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<OnlyPretty>,
) -> Result<ApiResponse<Object<Api>>, Problem> {
    let version = app.manager_version();
    let manager = Manager::of(&caller.view.control, version);
    let info = Api {
        title: "Wazuh API REST".to_owned(),
        api_version: plain(version),
        revision: concat!("muster-", env!("CARGO_PKG_VERSION")).to_owned(),
        license_name: "Apache License 2.0".to_owned(),
        license_url: "https://www.apache.org/licenses/LICENSE-2.0".to_owned(),
        hostname: manager.as_ref().map_or("unknown", Manager::host_name).to_owned(),
        timestamp: ApiTimestamp::seconds(app.replica().now()),
    };
    ApiResponse::new(caller.view.index, &Object::new(info))
}
