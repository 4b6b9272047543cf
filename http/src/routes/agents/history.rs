//! `GET /v1/agents/{agent_id}/history`

use muster_api::ApiTimestamp;
use muster_control::{Action, Control, History, StatusCode, Timestamp, Transition};
use serde::Serialize;

use crate::extract::read_context::ReadContext;
use crate::request::params::{AgentRef, FromQuery, Params, PathParams};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::Id;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::response::timestamp;
use crate::routes::agents::warnings::AgentWarnings;

pub(in crate::routes) struct HistoryParams {
    /// Return only the entry that was valid at this time.
    at: Option<Timestamp>,
}

impl FromQuery for HistoryParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { at: query.parsed_maybe_empty("at", timestamp::read)? })
    }
}

/// Lists the changes of an agent's owner and status, oldest first. The state stores a limited number of them.
pub(in crate::routes) async fn history(
    caller: ReadContext,
    PathParams(agent): PathParams<AgentRef>,
    Params(HistoryParams { at }): Params<HistoryParams>,
) -> Result<ApiResponse, Problem> {
    #[derive(Serialize)]
    struct Body<'a> {
        agent: Id,
        history: Vec<Told<'a>>,
        /// Whether the list starts with the registration of the agent.
        complete: bool,
        #[serde(flatten)]
        warnings: AgentWarnings<'a>,
        /// Name in the agent's own key file, if it differs.
        #[serde(skip_serializing_if = "Option::is_none")]
        own_name: Option<&'a str>,
        /// Time until which the agent may enroll again and keep its registration.
        #[serde(skip_serializing_if = "Option::is_none")]
        may_enroll_until: Option<ApiTimestamp>,
        index: u64,
    }
    caller.need_agent(Action::AgentRead, &agent)?;
    let index = caller.view.index;
    let record = caller.agent(&agent).ok_or_else(|| Problem::not_found(ErrorCode::UnknownAgent).at(index))?;
    let told = |transition: Transition| Told::of(transition, &caller.view.control);
    let history = match at {
        None => record.history.iter().map(told).collect(),
        Some(at) => record.history.iter().rfind(|transition| transition.at <= at).map(told).into_iter().collect(),
    };
    let complete = record.history.iter().len() < History::LIMIT;
    let (agent, warnings) = (Id(record.id), AgentWarnings::of(record));
    let own_name = Some(record.own_name().as_str()).filter(|own| *own != record.name.as_str());
    let approved = record.approved_until().filter(|until| *until > caller.view.control.clock());
    let may_enroll_until = approved.map(ApiTimestamp::millis);
    let body = Body { agent, history, complete, warnings, own_name, may_enroll_until, index: index.get() };
    ApiResponse::json(index, &body)
}

/// Owner and status of the agent from a log index on.
#[derive(Serialize)]
struct Told<'a> {
    index: u64,
    at: ApiTimestamp,
    status: &'static str,
    node: Option<&'a str>,
    epoch: u64,
    /// Reason for the end of a session.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
}

impl<'a> Told<'a> {
    fn of(transition: Transition, control: &'a Control) -> Self {
        let node = transition.owner.and_then(|owner| control.node(owner)).map(|node| node.name.as_str());
        Self {
            index: transition.index.get(),
            at: ApiTimestamp::millis(transition.at),
            status: transition.status.as_str(),
            node,
            epoch: transition.epoch.get(),
            reason: transition.reason.map(StatusCode::as_str),
        }
    }
}
