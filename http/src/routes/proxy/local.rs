//! Responses of this node about its settings, its statistics and the analysis of events.
//!
//! If the node has an upstream manager, the manager responds, except for the daemons that muster replaces. Otherwise,
//! muster responds with its own settings and statistics. It has no analysis engine, so there are no rules, scan results
//! and other results of one. These lists are empty, and the message says why.

use std::sync::Arc;

use axum::http::{HeaderValue, Method};
use axum::response::{IntoResponse as _, Response};
use muster_api::Items;
use muster_api::wazuh::Anything;
use muster_control::{LogIndex, Node};
use muster_raft::View;
use serde::Serialize;
use serde_json::json;

use super::{daemon_statistics, scan_results, secrets};
use crate::app::App;
use crate::openapi::schema;
use crate::request::format;
use crate::request::format::Format;
use crate::request::params::{FromQuery, NoParams, parse};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::runtime_info::manager_section;
use crate::routes::cluster::node_config::{API_CONFIG, api_settings};
use crate::routes::cluster::{manager_config, node_statistics, shared_settings};
use crate::routes::relay::manager_scan;
use crate::routes::relay::node_request::NodeRequest;
use crate::routes::{cluster, diagnostics};
use crate::upstream::{Upstream, UpstreamRequest};

const CONFIGURATION: ResultMessages = ResultMessages {
    all: "Active configuration was successfully read",
    some: "Could not read some of the configuration",
    none: "Could not read or change the configuration",
};

pub(super) const STATISTICS: ResultMessages = ResultMessages {
    all: "Statistical information was returned",
    some: "Some statistical information was not returned",
    none: "No statistical information was returned",
};

const ANALYSIS: ResultMessages = ResultMessages {
    all: "The last scan was returned",
    some: "Some results were not returned",
    none: "No results: muster does not analyze events. For the results of a Wazuh manager, set upstream.url",
};

const RELOAD: ResultMessages = ResultMessages {
    all: "The ruleset was reloaded",
    some: "The ruleset was not reloaded",
    none: "The ruleset was not reloaded: muster does not analyze events",
};

/// Lets a node handle a request: this one, or another one.
///
/// # Errors
/// If the request is invalid, or if the upstream manager does not respond.
pub(super) async fn handle_at(
    app: &Arc<App>,
    node: &Node,
    request: NodeRequest,
    index: LogIndex,
) -> Result<Response, Problem> {
    if node.id == app.replica().node_id() {
        return handle_locally(app, request).await;
    }
    let forwarded = request.forward(app, node, index).await?;
    forwarded.or_else(|code| cluster::failed(index, code, node.name.as_str()).map(ApiResponse::into_response))
}

/// Handles a request, after its permissions were checked.
///
/// # Errors
/// If the request is invalid, or if the upstream manager does not respond.
pub(super) async fn handle_locally(app: &Arc<App>, request: NodeRequest) -> Result<Response, Problem> {
    let view = app.replica().view();
    if request.path == API_CONFIG {
        let settings = vec![api_settings(app.config())];
        return ApiResponse::items(view.index, settings, &FailedItems::default(), CONFIGURATION)
            .map(ApiResponse::into_response);
    }
    if request.path == shared_settings::certificate::PATH {
        return ApiResponse::plain_json(&shared_settings::certificate::own(app, &request.body))
            .map(ApiResponse::into_response);
    }
    if request.path == diagnostics::PATH {
        return ApiResponse::plain_json(&diagnostics::own_files(app).await).map(ApiResponse::into_response);
    }
    if request.path == shared_settings::PATH {
        return ApiResponse::plain_json(&shared_settings::own(app).await).map(ApiResponse::into_response);
    }
    if request.path == manager_scan::PATH {
        return manager_scan::start_here(app).await.map(ApiResponse::into_response);
    }
    let path = request.path.to_ascii_lowercase();
    if let Err(reason) = check_setup(app, &path, &request).await {
        let mut failures = FailedItems::default();
        failures.add_because(ErrorCode::InvalidConfiguration, &reason, app.config().node_name.as_str());
        let response = ApiResponse::items(view.index, Vec::<Anything>::new(), &failures, CONFIGURATION);
        return response.map(ApiResponse::into_response);
    }
    match (&app.upstream, &path.split('/').skip(1).collect::<Vec<_>>()[..]) {
        (_, [scan_results::STORED, agent, results]) => scan_results::stored_here(app, agent, results).await,
        (_, ["manager", "daemons", "stats"]) => {
            daemon_statistics::read(app, &request).await.map(ApiResponse::into_response)
        }
        (None, _)
        | (_, ["manager", "stats", "remoted"])
        | (_, ["manager", "configuration", "request" | "auth", _] | ["manager", "configuration", "com", "cluster"]) => {
            own(app, &view, &request).map(ApiResponse::into_response)
        }
        (Some(upstream), ["manager", "configuration", ..]) if !request.sees_secrets => {
            secrets::masked(forward(upstream, request).await?).await
        }
        (Some(upstream), _) => forward(upstream, request).await,
    }
}

/// Checks the `ossec.conf` that a request writes or validates. The manager accepts a file that undoes the setup, but
/// cannot start with it beside the node.
async fn check_setup(app: &App, path: &str, request: &NodeRequest) -> Result<(), String> {
    let new = match (path, request.is_safe()) {
        ("/manager/configuration", false) => Some(request.body.clone()),
        ("/manager/configuration/validation", true) => None,
        _ => return Ok(()),
    };
    let Some(host) = app.config().host.clone() else { return Ok(()) };
    tokio::task::spawn_blocking(move || host.check_setup(new.as_deref())).await.map_err(|error| error.to_string())?
}

/// Sends the request to the upstream manager.
async fn forward(upstream: &Upstream, request: NodeRequest) -> Result<Response, Problem> {
    let NodeRequest { method, path, query, media_type, user, body, .. } = request;
    let method = Method::from_bytes(method.as_bytes()).map_err(|_| Problem::method())?;
    let media_type = media_type.and_then(|media_type| HeaderValue::from_str(&media_type).ok());
    Ok(upstream.forward(&UpstreamRequest { user, method, path, query, media_type, body }).await?)
}

/// Source of the responses of a node without an upstream manager.
struct Responder<'a> {
    app: &'a App,
    view: &'a View,
    query: Option<&'a str>,
    sees_secrets: bool,
}

fn own(app: &App, view: &View, request: &NodeRequest) -> Result<ApiResponse<Items<Anything>>, Problem> {
    let responder = Responder { app, view, query: request.query.as_deref(), sees_secrets: request.sees_secrets };
    let segments: Vec<&str> = request.path.trim_start_matches('/').split('/').collect();
    match (request.method == "PUT", &segments[..]) {
        (true, ["manager", "configuration"]) => responder.fail(ErrorCode::NotWritable, CONFIGURATION),
        (true, _) => responder.fail(ErrorCode::NotReloaded, RELOAD),
        (false, ["manager", "configuration"]) => responder.configuration(),
        (false, ["manager", "configuration", component, section]) => responder.section(component, section),
        (false, ["manager", "stats", rest @ ..]) => responder.statistics(rest),
        (false, rest) => responder.analysis(rest),
    }
}

impl Responder<'_> {
    fn items(
        &self,
        items: &[impl Serialize],
        messages: ResultMessages,
    ) -> Result<ApiResponse<Items<Anything>>, Problem> {
        ApiResponse::rows(self.view.index, items.iter().collect(), items.len(), &FailedItems::default(), messages)
    }

    /// Returns a response without items, and this node as a failure.
    fn fail(&self, code: ErrorCode, messages: ResultMessages) -> Result<ApiResponse<Items<Anything>>, Problem> {
        self.fail_for(code, self.app.config().node_name.as_str(), messages)
    }

    fn fail_for(
        &self,
        code: ErrorCode,
        id: &str,
        messages: ResultMessages,
    ) -> Result<ApiResponse<Items<Anything>>, Problem> {
        let mut failures = FailedItems::default();
        failures.add(code, id);
        ApiResponse::items(self.view.index, Vec::new(), &failures, messages)
    }

    fn configuration(&self) -> Result<ApiResponse<Items<Anything>>, Problem> {
        let ConfigurationParams { section, field, raw } = parse(self.query)?;
        let selected = (section.as_deref(), field.as_deref());
        match manager_config::whole(self.app, &self.view.control, selected) {
            Ok(settings) if raw => {
                let text = manager_config::file(&settings);
                Ok(ApiResponse::text(Some(self.view.index), "application/xml; charset=utf-8", text).described_as())
            }
            Ok(settings) => self.items(&[settings], CONFIGURATION),
            Err(code) => self.fail(code, CONFIGURATION),
        }
    }

    fn section(&self, component: &str, section: &str) -> Result<ApiResponse<Items<Anything>>, Problem> {
        let _: NoParams = parse(self.query)?;
        let place = manager_section(component, section)?;
        match manager_config::section(self.app, &self.view.control, place, self.sees_secrets) {
            Some(settings) => self.items(&[settings], CONFIGURATION),
            None if self.has_analysis() => self.fail(ErrorCode::NoUpstream, CONFIGURATION),
            None => self.fail(ErrorCode::ComponentUnreachable, CONFIGURATION),
        }
    }

    /// Returns whether a Wazuh manager analyzes the events of this node's agents. Then there can be results, although
    /// this node cannot read them.
    fn has_analysis(&self) -> bool {
        self.app.config().manager.has_analysis
    }

    fn statistics(&self, of: &[&str]) -> Result<ApiResponse<Items<Anything>>, Problem> {
        match of {
            [] => _ = parse::<DateParams>(self.query)?,
            _ => _ = parse::<NoParams>(self.query)?,
        }
        match of {
            ["remoted"] => self.items(&[node_statistics::receiver_counts(self.app)?], STATISTICS),
            _ if self.has_analysis() => self.fail(ErrorCode::NoUpstream, STATISTICS),
            ["analysisd"] => self.items(&[node_statistics::no_analysis_counts()], STATISTICS),
            ["hourly"] => self.items(&[node_statistics::no_events_per_hour()], STATISTICS),
            ["weekly"] => self.items(&node_statistics::no_events_per_day(), STATISTICS),
            _ => self.items(&[0_u8; 0], ANALYSIS),
        }
    }

    /// Returns the results of an analysis that does not exist: nothing. All parameters are accepted, because none of them
    /// changes this.
    fn analysis(&self, segments: &[&str]) -> Result<ApiResponse<Items<Anything>>, Problem> {
        let agent = segments.get(1).filter(|segment| (format::AGENT_ID.accepts)(segment));
        match segments {
            _ if self.has_analysis() => {
                let id = agent.copied().unwrap_or(self.app.config().node_name.as_str());
                self.fail_for(ErrorCode::NoUpstream, id, ANALYSIS)
            }
            [_, "files", name] => self.fail_for(ErrorCode::UnknownFile, name, ANALYSIS),
            [_, _, "last_scan"] => self.items(&[json!({"start": null, "end": null})], ANALYSIS),
            _ => self.items(&[0_u8; 0], ANALYSIS),
        }
    }
}

struct ConfigurationParams {
    section: Option<String>,
    field: Option<String>,
    raw: bool,
}

impl FromQuery for ConfigurationParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let section = query.lower_case("section", format::NAMES)?;
        Ok(Self { section, field: query.text("field", format::NAMES)?, raw: query.flag("raw")? })
    }
}

/// Day of the statistics. It has no effect, because there are none.
struct DateParams;

impl FromQuery for DateParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        const DATE: Format = Format {
            name: "date such as 2024-03-09",
            accepts: |text| {
                let sizes: Vec<usize> = text.split('-').map(str::len).collect();
                sizes == [4, 2, 2] && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
            },
            schema: schema::text,
        };
        query.text("date", DATE).map(|_| Self)
    }
}
