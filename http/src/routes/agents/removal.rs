//! `DELETE /agents`

use std::collections::HashSet;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{Action, AgentId, AgentSet, Change, Millis, OVERDUE_AFTER, RemoveAgents, Status};
use muster_raft::View;

use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::write_context::WriteContext;
use crate::request::params::{AgentList, FromQuery, Params};
use crate::request::query::{Query, required};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::ResultMessages;
use crate::response::envelope::agent_ids;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::filter::{Filter, STATUSES};
use crate::routes::agents::selection::select_agents;

/// Default for `older_than`: only agents that were last seen at least 7 days ago are removed.
const DEFAULT_AGE: Millis = Millis::from_secs(7 * 86_400);

/// Errors that are left out if the request selects all agents.
const SUPPRESSED: [ErrorCode; 3] = [ErrorCode::UnknownAgent, ErrorCode::Manager, ErrorCode::NotEligible];

const MESSAGES: ResultMessages = ResultMessages {
    all: "All selected agents were deleted",
    some: "Some agents were not deleted",
    none: "No agents were deleted",
};

pub(crate) struct RemoveParams {
    /// The listed agents. `None` selects all.
    agents: Option<AgentList>,
    filter: Filter,
    statuses: Option<Vec<Status>>,
    older_than: Millis,
}

impl FromQuery for RemoveParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        // muster never reuses an agent id, so `purge` has no effect.
        query.flag("purge")?;
        let agents = required("agents_list", AgentList::take_or_all(query, "agents_list")?)?;
        let words = STATUSES.map(|(word, status)| (word, Some(status)));
        let words: Vec<_> = words.into_iter().chain([("all", None)]).collect();
        let statuses = required("status", query.words("status", &words)?)?;
        Ok(Self {
            agents,
            filter: Filter::take(query)?,
            statuses: statuses.into_iter().collect(),
            older_than: query.timeframe("older_than")?.map_or(DEFAULT_AGE, Millis::from_secs),
        })
    }
}

/// Removes agents.
pub(crate) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(params): Params<RemoveParams>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    let RemoveParams { agents, filter, statuses, older_than } = params;
    let is_implicit = agents.is_none();
    let writer = writer.identified_by([]); // the state decides which agents match the filter
    let (agents, mut failures) = select_agents(&app, &writer, agents, filter, Action::AgentDelete).await?;
    let mut remove = RemoveAgents { agents, statuses, older_than, idle: None };
    remove.idle = idle_agents(&app, &writer, &remove).await?;
    let change = Change::RemoveAgents(remove);
    let (index, outcome) = app.propose_for_agents(writer, change).await?;
    failures.add_agents(&outcome.refused);
    let removed = outcome.done;
    if is_implicit {
        failures.suppress(&SUPPRESSED);
    }
    ApiResponse::items(index, agent_ids(&removed), &failures, MESSAGES)
}

/// Returns the selected agents that are old enough, although the log cannot tell because their keepalives are withheld.
async fn idle_agents(app: &App, writer: &WriteContext, remove: &RemoveAgents) -> Result<Option<Vec<AgentId>>, Problem> {
    let age = remove.older_than;
    // Every agent has the age zero, and the log has the last keepalive of an overdue agent.
    if age == Millis::new(0) || age > OVERDUE_AFTER {
        return Ok(None);
    }
    let listed: Option<HashSet<AgentId>> = match &remove.agents {
        AgentSet::All => None,
        AgentSet::Only(ids) | AgentSet::Among(ids) => Some(ids.iter().copied().collect()),
    };
    let caller = writer.read(app).await?;
    let (scope, statuses) = (caller.scope(Action::AgentDelete), remove.statuses.clone());
    if scope.has_no_agent() {
        return Ok(None);
    }
    let (here, now, cost) = (app.replica().node_id(), app.replica().now(), caller.view.control.agents().len());
    let find = move |view: &View| -> Result<Option<Vec<AgentId>>, Problem> {
        let level = view.control.feature_level();
        let selected = view.control.idle_agents(here, age, now).filter(|agent| {
            listed.as_ref().is_none_or(|ids| ids.contains(&agent.id))
                && statuses.as_ref().is_none_or(|statuses| statuses.contains(&agent.status_at(level)))
                && scope.allows(agent.as_resource())
        });
        let idle: Vec<AgentId> = selected.map(|agent| agent.id).collect();
        Ok((!idle.is_empty()).then_some(idle))
    };
    app.scan(caller.view, cost, find).await.map_err(Problem::before_change)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::params::parse;

    #[test]
    fn removal_requires_agents_and_status() {
        for raw in ["agents_list=001", "status=all", "agents_list=001&status=gone", "agents_list=001&status=all&q=id"] {
            assert!(parse::<RemoveParams>(Some(raw)).is_err(), "{raw}");
        }
        let params: RemoveParams = parse(Some("agents_list=001&status=all&purge=true")).unwrap();
        assert_eq!((params.older_than, params.statuses), (DEFAULT_AGE, None));
        let params: RemoveParams = parse(Some("agents_list=all&status=active&older_than=0s")).unwrap();
        assert_eq!((params.older_than, params.agents), (Millis::new(0), None));
        assert_eq!(params.statuses, Some(vec![Status::Active]));
    }
}
