//! `GET /manager/daemons/stats`: the statistics of this node as those of `wazuh-remoted`, and those of its manager.

use axum::http::Method;
use bytes::Bytes;
use muster_api::Items;
use muster_api::wazuh::Anything;

use super::local::STATISTICS;
use super::reply_memory::buffered;
use crate::app::App;
use crate::openapi::schema;
use crate::request::format::Format;
use crate::request::params::{FromQuery, parse};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::cluster::node_statistics;
use crate::routes::relay::manager_request::{ManagerError, ManagerReply};
use crate::routes::relay::node_request::NodeRequest;
use crate::upstream::{Upstream, UpstreamRequest};

/// Daemons of a Wazuh manager that have statistics. muster replaces the first one.
const DAEMONS: [&str; 3] = ["wazuh-remoted", "wazuh-analysisd", "wazuh-db"];

/// Returns the statistics of the selected daemons.
///
/// # Errors
/// If the query is invalid.
pub(super) async fn read(app: &App, request: &NodeRequest) -> Result<ApiResponse<Items<Anything>>, Problem> {
    let DaemonParams(selected) = parse(request.query.as_deref())?;
    let view = app.replica().view();
    let (mut items, mut failures) = (Vec::new(), FailedItems::default());
    for daemon in selected.iter().map(String::as_str) {
        match &app.upstream {
            _ if daemon == DAEMONS[0] => items.push(node_statistics::receiver(app, &view.control)?),
            Some(upstream) => match of_manager(upstream, request, daemon).await {
                Ok(reply) => items.extend(reply.items),
                Err(error) => error.add_to(&mut failures, daemon),
            },
            None => failures.add(ErrorCode::ComponentUnreachable, daemon),
        }
    }
    let total = items.len();
    ApiResponse::rows(view.index, items, total, &failures, STATISTICS)
}

async fn of_manager(upstream: &Upstream, request: &NodeRequest, daemon: &str) -> Result<ManagerReply, ManagerError> {
    let request = UpstreamRequest {
        user: request.user.clone(),
        method: Method::GET,
        path: request.path.clone(),
        query: Some(format!("daemons_list={daemon}")),
        media_type: None,
        body: Bytes::new(),
    };
    let read = async { buffered(upstream.forward(&request).await?).await };
    let (parts, body) = read.await.map_err(|problem| ManagerError::new(ErrorCode::ManagerFailed, problem.detail()))?;
    ManagerReply::parse(parts.status.as_u16(), true, &body)
}

struct DaemonParams(Vec<String>);

impl FromQuery for DaemonParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        const DAEMON: Format = Format {
            name: "daemon (wazuh-remoted, wazuh-analysisd or wazuh-db)",
            accepts: |text| DAEMONS.contains(&text),
            schema: || schema::words(DAEMONS),
        };
        let selected = query.list("daemons_list", DAEMON)?;
        Ok(Self(selected.unwrap_or_else(|| DAEMONS.map(str::to_owned).into())))
    }
}
