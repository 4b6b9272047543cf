//! Adds agents to groups and removes them.

use std::sync::Arc;

use axum::extract::State;
use muster_api::{Confirmation, Items};
use muster_control::{
    Action, AgentId, AgentSet, AssignGroup, Change, GroupName, LeaveGroups, RefusedAgent, UnassignGroup,
};

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::format;
use crate::request::params::{AgentList, AgentRef, FromQuery, NoParams, Params, PathParams, group_name};
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::agent_ids;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::selection::possible;

const ASSIGN: ResultMessages = ResultMessages {
    all: "All selected agents were assigned to the group",
    some: "Some agents were not assigned to the group",
    none: "No agents were assigned to the group",
};

const UNASSIGN: ResultMessages = ResultMessages {
    all: "All selected agents were removed from the group",
    some: "Some agents were not removed from the group",
    none: "No agents were removed from the group",
};

const LEAVE: ResultMessages = ResultMessages {
    all: "Specified agent was removed from all selected groups",
    some: "Specified agent was not removed from some groups",
    none: "Specified agent was removed from no group",
};

pub(crate) struct AssignParams {
    group: GroupName,
    agents: Option<AgentList>,
    replace: bool,
}

impl FromQuery for AssignParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let group = required("group_id", query.text("group_id", format::GROUP_NAME)?)?;
        Ok(Self {
            group: group_name(&group)?,
            agents: AgentList::take(query, "agents_list")?,
            replace: query.flag("force_single_group")?,
        })
    }
}

/// Adds the listed agents, or all, to a group.
pub(crate) async fn assign(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(params): Params<AssignParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let AssignParams { group, agents, replace } = params;
    let hidden: &[ErrorCode] = match agents {
        None => &[ErrorCode::UnknownAgent, ErrorCode::Manager, ErrorCode::AlreadyMember, ErrorCode::GroupsProtected],
        Some(_) => &[],
    };
    let change = |agents| Change::AssignGroup(AssignGroup { agents, group, replace });
    for_agents(&app, writer, agents, change, hidden, ASSIGN).await
}

pub(crate) struct AssignOneParams {
    replace: bool,
}

impl FromQuery for AssignOneParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { replace: query.flag("force_single_group")? })
    }
}

/// Adds one agent to a group.
pub(crate) async fn assign_one(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams((agent, group)): PathParams<(AgentRef, GroupName)>,
    Params(AssignOneParams { replace }): Params<AssignOneParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let change = |agents| Change::AssignGroup(AssignGroup { agents, group, replace });
    for_agents(&app, writer, Some(AgentList::new([agent])), change, &[], ASSIGN).await
}

pub(crate) struct UnassignParams {
    group: GroupName,
    agents: Option<AgentList>,
}

impl FromQuery for UnassignParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let group = required("group_id", query.text("group_id", format::GROUP_NAME)?)?;
        let agents = required("agents_list", AgentList::take_or_all(query, "agents_list")?)?;
        Ok(Self { group: group_name(&group)?, agents })
    }
}

/// Removes the listed agents, or all, from a group.
pub(crate) async fn unassign(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(UnassignParams { group, agents }): Params<UnassignParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let hidden: &[ErrorCode] = match agents {
        None => &[ErrorCode::UnknownAgent, ErrorCode::Manager, ErrorCode::NotMember],
        Some(_) => &[],
    };
    let change = |agents| Change::UnassignGroup(UnassignGroup { agents, group });
    for_agents(&app, writer, agents, change, hidden, UNASSIGN).await
}

/// Proposes a change of the members of one group, and returns the result for each agent.
async fn for_agents(
    app: &App,
    writer: WriteContext,
    agents: Option<AgentList>,
    change: impl FnOnce(AgentSet) -> Change,
    hidden: &[ErrorCode],
    messages: ResultMessages,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let mut failures = FailedItems::default();
    let set = match agents {
        None => AgentSet::All,
        Some(list) => AgentSet::Only(possible(app, &writer, list, Action::AgentModifyGroup, &mut failures).await?),
    };
    let (index, outcome) = app.propose_for_agents(writer, change(set)).await?;
    failures.add_agents(&outcome.refused);
    failures.suppress(hidden);
    ApiResponse::items(index, agent_ids(&outcome.done), &failures, messages)
}

pub(crate) struct LeaveParams {
    groups: Option<Vec<GroupName>>,
}

impl FromQuery for LeaveParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        let Some(names) = query.list("groups_list", format::GROUP_NAME)? else { return Ok(Self { groups: None }) };
        let groups = names.iter().map(|name| group_name(name)).collect::<Result<_, _>>()?;
        Ok(Self { groups: Some(groups) })
    }
}

/// Removes an agent from the listed groups, or from all.
pub(crate) async fn leave(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentRef>,
    Params(LeaveParams { groups }): Params<LeaveParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let agent = existing(&app, &writer, agent).await?;
    let hidden: &[ErrorCode] = match groups {
        None => &[ErrorCode::UnknownGroup, ErrorCode::NotMember, ErrorCode::OnlyDefault],
        Some(_) => &[],
    };
    let (index, outcome) = app.propose_for_groups(writer, Change::LeaveGroups(LeaveGroups { agent, groups })).await?;
    let mut failures = FailedItems::default();
    outcome.refused.iter().for_each(|refused| failures.add(ErrorCode::from(refused.refusal), &refused.group));
    failures.suppress(hidden);
    let mut left: Vec<String> = outcome.done.iter().map(GroupName::to_string).collect();
    left.sort_unstable();
    ApiResponse::items(index, left, &failures, LEAVE)
}

/// Removes an agent from a group.
pub(crate) async fn unassign_one(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams((agent, group)): PathParams<(AgentRef, GroupName)>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let agent = existing(&app, &writer, agent).await?;
    let change = UnassignGroup { agents: AgentSet::Only(vec![agent]), group: group.clone() };
    let (index, outcome) = app.propose_for_agents(writer, Change::UnassignGroup(change)).await?;
    if let Some(RefusedAgent { refusal, .. }) = outcome.refused.first() {
        return Err(Problem::from_refusal(*refusal, index));
    }
    // Clients compare this text (`docs/internals/wazuh-api.md`, section 1.13).
    let fall_back = if outcome.fell_back.contains(&agent) { " Agent reassigned to group default." } else { "" };
    ApiResponse::new(index, &Confirmation::new(format!("Agent '{agent}' removed from '{group}'.{fall_back}")))
}

/// Returns the agent's id, if an agent can have it. Callers without any permission for agents cannot find out which ids
/// are possible.
async fn existing(app: &App, writer: &WriteContext, agent: AgentRef) -> Result<AgentId, Problem> {
    match agent {
        AgentRef::Id(id) => Ok(id),
        AgentRef::Beyond(_) => {
            writer.read(app).await?.need_agent(Action::AgentModifyGroup, &agent)?;
            Err(Problem::not_found(ErrorCode::UnknownAgent))
        }
    }
}
