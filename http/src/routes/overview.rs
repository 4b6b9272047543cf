//! Numbers of agents for overviews.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::overview::{
    AgentCombination, AgentOverview, AgentStatusSummary, AgentSummary, ConnectionCounts, CountedOs, NodeCount, OsCount,
    StatusCounts, SyncCounts, VersionCount,
};
use muster_api::{Items, Object};
use muster_control::{Action, Control, Scope, Status};
use muster_raft::View;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{AgentList, FromQuery, NoParams, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::problem::Problem;
use crate::routes::agents;
use crate::routes::agents::counts::{AgentCounts, System};
use crate::routes::agents::distinct_values::CombinationParams;
use crate::routes::agents::row::{PLACEHOLDER, Row};
use crate::routes::groups;

const MESSAGES: ResultMessages = ResultMessages {
    all: "All selected agents information was returned",
    some: "Some agents information was not returned",
    none: "No agents information was returned",
};

/// Counts the agents that the caller may read, and calls `respond` with the counts. If the caller may read all agents,
/// the counts come from the state. `further` is the additional cost of the response, as a number of agents to scan.
async fn count<T: 'static, F>(
    caller: ReadContext,
    app: &App,
    further: usize,
    respond: F,
) -> Result<ApiResponse<T>, Problem>
where
    F: FnOnce(&View, &AgentCounts<'_>, &Scope) -> Result<ApiResponse<T>, Problem> + Send + 'static,
{
    let scope = caller.scope(Action::AgentRead);
    let cost = if scope.has_all_agents() { 0 } else { caller.view.control.agents().len() };
    let read = move |view: &View| {
        let control = &view.control;
        let counts = if scope.has_all_agents() {
            AgentCounts::of_all(control)
        } else {
            let readable = control.agents().iter().filter(|agent| scope.allows(agent.as_resource()));
            AgentCounts::of(control, readable.map(|agent| &**agent))
        };
        respond(view, &counts, &scope)
    };
    app.scan(caller.view, cost.saturating_add(further), read).await
}

pub(super) struct WholeParams(Option<AgentList>);

impl FromQuery for WholeParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        AgentList::take(query, "agents_list").map(Self)
    }
}

fn statuses(counts: &AgentCounts<'_>) -> StatusCounts {
    StatusCounts {
        active: counts.status(Status::Active),
        disconnected: counts.status(Status::Disconnected),
        never_connected: counts.status(Status::NeverConnected),
        pending: counts.status(Status::Pending),
    }
}

fn owned(counts: &BTreeMap<&str, u32>) -> BTreeMap<String, u32> {
    counts.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
}

/// Counts all agents, or the listed ones, by status, platform and group. Listed agents that are unknown or that the
/// caller may not read are left out without an error.
pub(super) async fn whole(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(WholeParams(listed)): Params<WholeParams>,
) -> Result<ApiResponse<Object<AgentSummary>>, Problem> {
    let respond = |view: &View, counts: &AgentCounts<'_>| {
        let whole =
            AgentSummary { status: statuses(counts), os: owned(&counts.platforms()), groups: owned(&counts.groups) };
        ApiResponse::new(view.index, &Object::new(whole))
    };
    let Some(listed) = listed else {
        return count(caller, &app, 0, move |view, counts, _| respond(view, counts)).await;
    };
    let scope = caller.scope(Action::AgentRead);
    let listed = listed.permitted(&caller.view.control, &scope, &mut FailedItems::default());
    let listed = listed.map_err(|problem| problem.at(caller.view.index))?;
    let read = move |view: &View| {
        let known = listed.ids.iter().filter_map(|id| view.control.agents().get(*id));
        respond(view, &AgentCounts::of(&view.control, known.map(|agent| &**agent)))
    };
    app.scan(caller.view, 0, read).await
}

fn status_summary(control: &Control, counts: &AgentCounts<'_>, scope: &Scope) -> AgentStatusSummary {
    let synced = if scope.has_all_agents() {
        control.synced()
    } else {
        let readable = control.agents().iter().filter(|agent| scope.allows(agent.as_resource()));
        u32::try_from(readable.filter(|agent| control.is_synced(agent)).count()).unwrap_or(u32::MAX)
    };
    let total = counts.total();
    AgentStatusSummary {
        connection: ConnectionCounts { statuses: statuses(counts), total },
        configuration: SyncCounts { synced, not_synced: total - synced, total },
    }
}

/// Counts agents by status, and by whether they have the current files of their groups.
pub(super) async fn status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Object<AgentStatusSummary>>, Problem> {
    let checksum_cost = App::bytes_cost(caller.view.control.unsummed_bytes());
    let respond = |view: &View, counts: &AgentCounts<'_>, scope: &Scope| {
        ApiResponse::new(view.index, &Object::new(status_summary(&view.control, counts, scope)))
    };
    count(caller, &app, checksum_cost, respond).await
}

/// Lists the platforms of agents.
pub(super) async fn os(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let respond = |view: &View, counts: &AgentCounts<'_>, _: &Scope| {
        let platforms: Vec<String> = counts.platforms().into_keys().map(str::to_owned).collect();
        ApiResponse::items(view.index, platforms, &FailedItems::default(), MESSAGES)
    };
    count(caller, &app, 0, respond).await
}

/// Returns the counts in descending order.
fn greatest_first<K: Copy>(counts: &BTreeMap<K, u32>) -> Vec<(K, u32)> {
    let mut counts: Vec<(K, u32)> = counts.iter().map(|(key, count)| (*key, *count)).collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    counts
}

/// Returns all counts, the groups that the caller may read, and the agent that was registered last.
pub(super) async fn overview(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Object<AgentOverview>>, Problem> {
    let group_scope = caller.scope(Action::GroupRead);
    let control = &caller.view.control;
    let checksum_cost = App::bytes_cost(control.unsummed_bytes()).saturating_add(groups::cost(control));
    let respond = move |view: &View, counts: &AgentCounts<'_>, scope: &Scope| {
        let text = |text: Option<&str>| text.unwrap_or(PLACEHOLDER).to_owned();
        let node =
            |(name, count): (Option<&str>, u32)| NodeCount { node_name: name.unwrap_or("unknown").to_owned(), count };
        let os = |(System { platform, name, version }, count)| OsCount {
            os: CountedOs { name: text(name), platform: text(platform), version: text(version) },
            count,
        };
        let version = |(version, count)| VersionCount { version: text(version), count };
        let overview = AgentOverview {
            nodes: greatest_first(&counts.nodes).into_iter().map(node).collect(),
            groups: groups::readable(&view.control, &group_scope),
            agent_os: greatest_first(&counts.systems).into_iter().map(os).collect(),
            agent_status: status_summary(&view.control, counts, scope),
            agent_version: greatest_first(&counts.versions).into_iter().map(version).collect(),
            last_registered_agent: counts.newest.iter().map(|agent| Row::Agent(agent, &view.control).into()).collect(),
        };
        ApiResponse::new(view.index, &Object::new(overview))
    };
    count(caller, &app, checksum_cost, respond).await
}

pub(super) struct DistinctParams(CombinationParams);

impl FromQuery for DistinctParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        CombinationParams::take(query).map(Self)
    }
}

/// Counts agents by combinations of their fields.
pub(super) async fn distinct(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(DistinctParams(params)): Params<DistinctParams>,
) -> Result<ApiResponse<Items<AgentCombination>>, Problem> {
    let scope = caller.scope(Action::AgentRead);
    let control = &caller.view.control;
    let cost = App::bytes_cost(control.unsummed_bytes()).saturating_add(control.agents().len());
    let version = app.manager_version();
    let read = move |view: &View| agents::distinct_values::combinations(view, version, &params, &scope, MESSAGES);
    app.scan(caller.view, cost, read).await
}
