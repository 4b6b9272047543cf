//! `GET /v1/agents/{agent_id}/history`

mod explanation;

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_api::agents::{
    AgentHistory, AgentStagedVersion, AgentTransition, AgentWarnings, GetAgentHistory, KeyConflict, OutstandingFiles,
    RefusedFiles,
};
use muster_control::{Action, Agent, Control, FILES_OVERDUE_AFTER, History, Status, Timestamp, Transition};
use muster_raft::View;

use super::row::absence::Absence;
use super::row::with_labels;
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::agent_argument::AgentArgument;
use crate::request::declared::QueryOf;
use crate::request::params::{AgentRef, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::response::timestamp;

/// Lists the changes of an agent's owner and status, oldest first. The state stores a limited number of them.
pub(in crate::routes) async fn history(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentArgument>,
    QueryOf(query): QueryOf<GetAgentHistory>,
) -> Result<ApiResponse<AgentHistory>, Problem> {
    let at = query.at.as_deref().map(timestamp::read).transpose()?;
    let agent = caller.resolve(agent)?;
    caller.need_agent(Action::AgentRead, &agent)?;
    let checksum_cost = App::bytes_cost(caller.view.control.unsummed_bytes());
    app.scan(caller.view, checksum_cost, move |view: &View| respond(view, &agent, at)).await
}

fn respond(view: &View, agent: &AgentRef, at: Option<Timestamp>) -> Result<ApiResponse<AgentHistory>, Problem> {
    let (index, control) = (view.index, &*view.control);
    let record = agent.record(control).ok_or_else(|| Problem::not_found(ErrorCode::UnknownAgent).at(index))?;
    let convert = |transition: Transition| to_api(transition, record, control);
    let history = match at {
        None => record.history.iter().map(convert).collect(),
        Some(at) => record.history.iter().rfind(|transition| transition.at <= at).map(convert).into_iter().collect(),
    };
    let complete = record.history.iter().len() < History::LIMIT;
    let (agent, warnings) = (record.id.to_string(), warnings(record, control));
    let own_name = Some(record.own_name().as_str()).filter(|own| *own != record.name.as_str()).map(str::to_owned);
    let approved = record.approved_until().filter(|until| *until > control.clock());
    let may_enroll_until = approved.map(ApiTimestamp::millis);
    let outstanding_files = control.files_outstanding_since(record).map(|since| OutstandingFiles {
        since: ApiTimestamp::millis(since),
        overdue: control.clock().since(since) >= FILES_OVERDUE_AFTER,
    });
    let staged_versions = staged_versions(record, control);
    let connection_closed = record.session.as_ref().and_then(|session| session.closed).map(|_| true);
    let (absence, is_heard) = (Absence::of(record), record.status == Status::Active);
    let record = with_labels(record, control);
    let explanation = Some(explanation::explain(&record, absence, is_heard));
    let body = AgentHistory {
        agent,
        record,
        explanation,
        history,
        complete,
        connection_closed,
        warnings,
        outstanding_files,
        staged_versions,
        own_name,
        may_enroll_until,
        index: index.get(),
    };
    ApiResponse::new(index, &body)
}

/// Returns the staged versions of an agent's groups, and how far they are for this agent.
fn staged_versions(agent: &Agent, control: &Control) -> Vec<AgentStagedVersion> {
    let staged = agent.groups.iter().filter_map(|group| {
        let version = control.staged_version(group)?;
        let command = control.command(version.command()?)?;
        Some(AgentStagedVersion {
            group: group.to_string(),
            version: version.number.get(),
            command: command.head.id.get(),
            stage: command.deliveries.get(&agent.id).map(|delivery| delivery.stage.as_str().into()),
        })
    });
    staged.collect()
}

fn to_api(transition: Transition, agent: &Agent, control: &Control) -> AgentTransition {
    // An agent that has not sent a keepalive yet was never shown as active.
    let shown = agent.shown_status();
    let differs = transition.status == agent.status && shown != agent.status;
    AgentTransition {
        index: transition.index.get(),
        at: ApiTimestamp::millis(transition.at),
        status: transition.status.as_str().to_owned(),
        shown_status: differs.then(|| shown.as_str().to_owned()),
        node: transition.owner.and_then(|owner| control.node(owner)).map(|node| node.name.to_string()),
        epoch: transition.epoch.get(),
        reason: transition.reason.map(|reason| reason.as_str().to_owned()),
    }
}

/// Returns the problems of an agent.
pub(in crate::routes) fn warnings(agent: &Agent, control: &Control) -> AgentWarnings {
    let key_conflict = agent.key_conflict.as_deref().map(|conflict| KeyConflict {
        since: ApiTimestamp::millis(conflict.since),
        last_refused_at: ApiTimestamp::millis(conflict.last_at),
        refused_peer: conflict.peer.to_string(),
    });
    let refused = agent.info.refused();
    let refused_files =
        refused.map(|files| RefusedFiles { part: files.part.to_string(), sum: files.checksum.to_string() });
    let stopped_collector = agent.has_stopped_collector().then_some(true);
    let stopped_by_command = control.stopping_restart(agent.id).map(|command| command.get());
    AgentWarnings { key_conflict, refused_files, stopped_collector, stopped_by_command }
}
