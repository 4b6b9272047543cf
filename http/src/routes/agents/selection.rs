//! Resolves the agents that a change applies to: a list, a filter, or both.

use muster_control::{Action, Agent, AgentId, AgentSet, Scope};
use muster_raft::View;

use crate::app::App;
use crate::extract::write_context::WriteContext;
use crate::request::params::AgentList;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents;
use crate::routes::agents::filter::Filter;

/// Returns the agents that match the filter: out of a list, or out of all agents. Listed agents that do not match
/// become failures.
///
/// Filters use information that agents reported or received, so they are evaluated here, on a linearizable read. The
/// state machine checks status and age when it applies the change.
///
/// # Errors
/// If the caller lacks the permission for all listed agents, or if the state cannot be read.
pub(crate) async fn select_agents(
    app: &App,
    writer: &WriteContext,
    list: Option<AgentList>,
    filter: Filter,
    action: Action,
) -> Result<(AgentSet, FailedItems), Problem> {
    let mut failures = FailedItems::default();
    let listed = match list {
        None => None,
        Some(list) => Some(possible(app, writer, list, action, &mut failures).await?),
    };
    if !filter.has_texts() {
        return Ok((listed.map_or(AgentSet::All, AgentSet::Only), failures));
    }
    let caller = writer.read(app).await?;
    let scope = caller.scope(action);
    let cost = if scope.has_no_agent() { 0 } else { caller.view.control.agents().len() };
    let narrow = move |view: &View| narrowed(view, listed, &scope, &filter, failures);
    app.scan(caller.view, cost, narrow).await.map_err(Problem::before_change)
}

/// Returns the agents that match the filter, and unknown ids. Other agents become failures.
///
/// Only callers with the permission for an agent see whether it matches. For other agents the failure is the missing
/// permission. When the change is applied, the permissions are checked again for the remaining agents.
///
/// # Errors
/// If the caller lacks the permission for all listed agents.
fn narrowed(
    view: &View,
    listed: Option<Vec<AgentId>>,
    scope: &Scope,
    filter: &Filter,
    mut failures: FailedItems,
) -> Result<(AgentSet, FailedItems), Problem> {
    let control = &view.control;
    let agents = control.agents();
    let Some(ids) = listed else {
        if scope.has_no_agent() {
            return Ok((AgentSet::Among(Vec::new()), failures));
        }
        let may = |agent: &&Agent| scope.allows(agent.as_resource());
        let (met, _) = agents::list::split(control, agents.iter().map(|agent| &**agent).filter(may), filter);
        return Ok((AgentSet::Among(met), failures));
    };
    let listed = AgentList { ids, beyond: Vec::new() }.permitted(control, scope, &mut failures);
    let listed = listed.map_err(|problem| problem.at(view.index))?.ids;
    let known = listed.iter().filter_map(|id| agents.get(*id)).map(|agent| &**agent);
    let (mut met, unmet) = agents::list::split(control, known, filter);
    met.extend(listed.iter().filter(|id| agents.get(**id).is_none()));
    unmet.iter().for_each(|id| failures.add(ErrorCode::NotEligible, id));
    Ok((AgentSet::Only(met), failures))
}

/// Returns the listed ids that an agent can have. A change cannot contain ids of more than 32 bits, so these become
/// failures. They need the same permission as other unknown agents.
///
/// # Errors
/// If the caller lacks the permission for all listed agents, or if the state cannot be read.
pub(crate) async fn possible(
    app: &App,
    writer: &WriteContext,
    list: AgentList,
    action: Action,
    failures: &mut FailedItems,
) -> Result<Vec<AgentId>, Problem> {
    if list.beyond.is_empty() {
        return Ok(list.ids);
    }
    let caller = writer.read(app).await?;
    let listed = list.permitted(&caller.view.control, &caller.scope(action), failures);
    let listed = listed.map_err(|problem| problem.at(caller.view.index))?;
    listed.beyond.iter().for_each(|id| failures.add(ErrorCode::UnknownAgent, id));
    Ok(listed.ids)
}
