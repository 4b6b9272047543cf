//! Lists of agents, agent keys, and the synchronization of group files.

mod column_search;
mod component_statistics;
pub(crate) mod counts;
pub(crate) mod distinct_row;
pub(crate) mod distinct_values;
pub(crate) mod enrollment_tokens;
pub(crate) mod field;
pub(crate) mod filter;
pub(crate) mod history;
pub(crate) mod labels;
pub(crate) mod list;
pub(crate) mod list_response;
mod message_statistics;
pub(crate) mod reenrollment;
pub(crate) mod registered_address;
pub(crate) mod registration;
pub(crate) mod removal;
pub(crate) mod rename;
pub(crate) mod retention;
pub(crate) mod row;
pub(crate) mod runtime_info;
pub(crate) mod search;
pub(crate) mod selection;
pub(crate) mod sort_key;
pub(crate) mod value_index;

use std::sync::Arc;

use axum::extract::State;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use muster_api::wazuh::agents as api;
use muster_api::wazuh::membership::AgentSync;
use muster_api::{Confirmation, Items};
use muster_control::{Action, Agent, AgentId, AuditSubject, Resource, SubjectKind};
use muster_raft::View;
use serde_json::Value;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::openapi::schema;
use crate::request::params::{AgentList, AgentRef, FromQuery, NoParams, Params, PathParams, Segment};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents;
use crate::routes::agents::filter::{Filter, Only};
use crate::routes::agents::list::{AgentParams, Source};

pub(super) struct ListParams {
    source: Source,
    params: AgentParams,
}

impl FromQuery for ListParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let listed = AgentList::take(query, "agents_list")?;
        let filter = Filter::take_for_list(query)?;
        Ok(Self { source: listed.map_or(Source::All, Source::Listed), params: AgentParams::take(query, filter)? })
    }
}

/// Lists agents.
pub(super) async fn list(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(ListParams { source, params }): Params<ListParams>,
) -> Result<ApiResponse<Items<api::Agent>>, Problem> {
    list_from(caller, &app, source, params).await
}

pub(super) struct WithoutGroup(AgentParams);

impl FromQuery for WithoutGroup {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        AgentParams::take_special(query).map(Self)
    }
}

/// Lists agents without a group.
pub(super) async fn no_group(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(WithoutGroup(params)): Params<WithoutGroup>,
) -> Result<ApiResponse<Items<api::Agent>>, Problem> {
    list_from(caller, &app, Source::All, params.only(Only::WithoutGroup)).await
}

pub(super) struct Outdated(AgentParams);

impl FromQuery for Outdated {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        AgentParams::take_special(query).map(Self)
    }
}

/// Lists agents with an earlier version than the manager.
pub(super) async fn outdated(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(Outdated(params)): Params<Outdated>,
) -> Result<ApiResponse<Items<api::Agent>>, Problem> {
    let version = app.manager_version();
    list_from(caller, &app, Source::All, params.only(Only::OlderThan(version))).await
}

/// Lists the agents that the caller may read.
pub(super) async fn list_from(
    caller: ReadContext,
    app: &App,
    source: Source,
    params: AgentParams,
) -> Result<ApiResponse<Items<api::Agent>>, Problem> {
    let scope = caller.scope(Action::AgentRead);
    let cost = params.cost(&source, &caller.view.control, &scope);
    let version = app.manager_version();
    let index = app.index_for_scan(cost);
    let list = move |view: &View| agents::list::list(view, version, &source, &params, &scope, index.as_deref());
    app.scan(caller.view, cost, list).await
}

/// Returns the key as the agent stores it: base64 of `<id> <name> <address> <key>`. The name is the one that belongs to
/// the key, also after the agent was renamed.
fn key_line(agent: &Agent) -> String {
    STANDARD.encode(format!("{} {} {} {}", agent.id, agent.own_name(), agent.address, agent.key))
}

/// Returns the key of one agent. With strict permissions, the caller also needs `agent:export`, because a client with
/// the key can act as the agent.
pub(super) async fn key(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentRef>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<api::AgentKey>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "Obtained keys for all selected agents",
        some: "Some agent keys were not obtained",
        none: "No agent keys were obtained",
    };
    let (mut keys, mut failures) = (Vec::new(), FailedItems::default());
    let mut allowed = caller.need_agent(Action::AgentRead, &agent);
    if caller.view.control.security().has_strict_permissions() {
        allowed = allowed.and_then(|()| caller.authorize(Action::AgentExport, Resource::Nothing));
    }
    let allowed = allowed.and_then(|()| caller.require_linearizable());
    match caller.agent(&agent) {
        Some(record) => {
            let object = AuditSubject::with_id(SubjectKind::Agent, record.id, Some(record.name.as_str()));
            app.audited(caller.report("read_key", &record.id.to_string()).with_object(object), allowed).await?;
        }
        None => allowed?,
    }
    match (&agent, caller.agent(&agent)) {
        (AgentRef::Id(AgentId::MANAGER), _) => failures.add(ErrorCode::Manager, AgentId::MANAGER),
        (_, Some(record)) => keys.push(api::AgentKey { id: record.id.to_string(), key: key_line(record) }),
        (_, None) => failures.add(ErrorCode::UnknownAgent, agent),
    }
    ApiResponse::items(caller.view.index, keys, &failures, MESSAGES)
}

/// Last segment of the path `/agents/{agent_id}/group/is_sync`. Other methods have a group in its place.
pub(super) struct IsSync;

impl Segment for IsSync {
    fn parse(text: &str) -> Result<Self, Problem> {
        if text == "is_sync" { Ok(Self) } else { Err(Problem::method_not_in("PUT,DELETE")) }
    }

    fn schema() -> Value {
        schema::words(["is_sync"])
    }
}

/// Checks whether an agent has the current files of its groups.
pub(super) async fn is_sync(
    PathParams((agent, IsSync)): PathParams<(AgentRef, IsSync)>,
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<AgentSync>>, Problem> {
    const MESSAGES: ResultMessages = ResultMessages {
        all: "Sync info was returned for all selected agents",
        some: "Sync info was not returned for some agents",
        none: "No sync info was returned",
    };
    caller.need_agent(Action::AgentRead, &agent)?;
    let checksum_cost = App::bytes_cost(caller.view.control.unsummed_bytes());
    let read = move |view: &View| {
        let (mut synced, mut failures) = (Vec::new(), FailedItems::default());
        match (&agent, agent.record(&view.control)) {
            (AgentRef::Id(AgentId::MANAGER), _) => failures.add(ErrorCode::Manager, &agent),
            (_, Some(record)) => {
                synced.push(AgentSync { id: record.id.to_string(), synced: view.control.is_synced(record) });
            }
            (_, None) => failures.add(ErrorCode::UnknownAgent, &agent),
        }

        let response = ApiResponse::items(view.index, synced, &failures, MESSAGES)?;
        Ok(response.deprecated("</agents>; rel=\"Deprecated\""))
    };
    app.scan(caller.view, checksum_cost, read).await
}

/// Checks whether the caller may uninstall agents. An agent sends this request before it is uninstalled from its host.
pub(super) async fn uninstall(caller: ReadContext, _: Params<NoParams>) -> Result<ApiResponse<Confirmation>, Problem> {
    caller.authorize(Action::AgentUninstall, Resource::Nothing)?;
    // Clients compare this text (`docs/internals/wazuh-api.md`, section 1.13).
    ApiResponse::new(caller.view.index, &Confirmation::new("User has permission to uninstall agents"))
}
