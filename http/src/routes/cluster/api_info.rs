//! `GET /`

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_control::AgentVersion;
use serde::Serialize;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{OnlyPretty, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::Object;
use crate::response::problem::Problem;
use crate::routes::agents::row::Manager;

/// Returns a version as three numbers, without a `v`.
pub(super) fn plain(version: AgentVersion) -> String {
    version.to_string().trim_start_matches('v').to_owned()
}

#[derive(Serialize)]
struct Info<'a> {
    title: &'static str,
    /// A plain 4.x.y version, because clients enable features by it.
    api_version: String,
    revision: &'static str,
    license_name: &'static str,
    license_url: &'static str,
    hostname: &'a str,
    timestamp: ApiTimestamp,
}

/// Returns the title and the version of this API.
pub(crate) async fn info(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<OnlyPretty>,
) -> Result<ApiResponse, Problem> {
    let version = app.config().manager_version;
    let manager = Manager::of(&caller.view.control, version);
    let info = Info {
        title: "Wazuh API REST",
        api_version: plain(version),
        revision: concat!("muster-", env!("CARGO_PKG_VERSION")),
        license_name: "Apache License 2.0",
        license_url: "https://www.apache.org/licenses/LICENSE-2.0",
        hostname: manager.as_ref().map_or("unknown", Manager::host_name),
        timestamp: ApiTimestamp::seconds(app.replica().now()),
    };
    ApiResponse::json(caller.view.index, &Object::new(info))
}
