//! `PUT /syscheck` and `PUT /rootcheck`. Agents get the same message for both, and start both scans.
//!
//! The message takes the way of those that a manager writes for agents. The state machine does not check permissions for
//! them, so a linearizable read does.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_control::{
    Action, ActiveResponse, Agent, AgentId, AuditValue, Change, CommandKind, Control, IssueCommand, LogIndex, Outcome,
    RefusedAgent, Resource, Selector, Shared, TriggeredMessage, TriggeredResponse, UserName,
};
use muster_raft::Proposed;
use muster_wazuh::v4::SCAN_REQUEST;

use super::Targets;
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::propose::unexpected;
use crate::extract::read_context::ReadContext;
use crate::extract::submission::Submission;
use crate::extract::write_context::WriteContext;
use crate::request::params::{AgentList, Params};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::manager_scan;

/// Number of agents in one entry. Their ids stay below the smallest `raft.change_size`.
const AGENTS_AT_ONCE: usize = 8_000;

const MESSAGES: ResultMessages = ResultMessages {
    all: "The request for a scan was sent to all agents",
    some: "The request for a scan was not sent to some agents",
    none: "The request for a scan was not sent to any agent",
};

/// Starts a scan for changed files.
pub(in crate::routes) async fn syscheck(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(Targets(list)): Params<Targets>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    start(&app, writer, Action::SyscheckRun, list).await
}

/// Starts a scan for rootkits.
pub(in crate::routes) async fn rootcheck(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    Params(Targets(list)): Params<Targets>,
    _: NoBody,
) -> Result<ApiResponse<Items<String>>, Problem> {
    start(&app, writer, Action::RootcheckRun, list).await
}

async fn start(
    app: &App,
    writer: WriteContext,
    action: Action,
    list: Option<AgentList>,
) -> Result<ApiResponse<Items<String>>, Problem> {
    writer.refuse_key()?;
    let caller = writer.read(app).await?;
    let mut failures = FailedItems::default();
    let is_implicit = list.is_none();
    let mut targets = targets(app, &caller, action, list, &mut failures).await.map_err(Problem::before_change)?;
    let (mut index, mut sent) = (caller.view.index, Vec::new());
    let scan_of = |whom: &str| {
        let report = writer.report("start_scan", &format!("{}: {whom}", action.as_str()));
        report.with_parameter("permission", AuditValue::text(action.as_str()))
    };
    if targets.first() == Some(&AgentId::MANAGER) {
        let manager = targets.remove(0);
        match manager_scan::start(app, &caller.view.control, writer.user().as_str()).await {
            Ok(()) => {
                app.audit.record(scan_of("the manager").with_parameter("of_manager", AuditValue::Flag(true))).await;
                sent.push(manager);
            }
            Err(_) if is_implicit => {}
            Err(error) => error.add_to(&mut failures, manager),
        }
    }
    let report = |agents: &[AgentId]| {
        scan_of(&format!("{} agents", agents.len()))
            .with_parameter("agent_count", AuditValue::Number(agents.len() as u64))
    };
    let reports: Vec<_> = targets.chunks(AGENTS_AT_ONCE).map(report).collect();
    let (user, submission) = (writer.user().clone(), writer.submit());
    for (agents, report) in targets.chunks(AGENTS_AT_ONCE).zip(reports) {
        match app.audited(report, issue(app, &submission, &user, agents).await).await {
            Ok((at, refused)) => {
                failures.add_agents(&refused);
                let is_refused = |agent: &&AgentId| refused.binary_search_by_key(*agent, |it| it.agent).is_ok();
                sent.extend(agents.iter().filter(|agent| !is_refused(agent)));
                index = at;
            }
            Err(problem) if sent.is_empty() => return Err(problem),
            Err(problem) => {
                let code = if problem.is_outcome_unknown() { ErrorCode::TimedOut } else { ErrorCode::NotReady };
                agents.iter().for_each(|agent| failures.add_because(code, problem.detail(), agent));
            }
        }
    }
    ApiResponse::agents(index, &sent, &failures, MESSAGES)
}

/// Returns the agents that get the message, in order of their ids.
async fn targets(
    app: &App,
    caller: &ReadContext,
    action: Action,
    list: Option<AgentList>,
    failures: &mut FailedItems,
) -> Result<Vec<AgentId>, Problem> {
    let (control, scope) = (&caller.view.control, caller.scope(action));
    let Some(list) = list else {
        let all = app.scan(caller.view.clone(), control.agents().len(), move |view| {
            let is_target = |agent: &&Agent| {
                obstacle(agent, &view.control).is_none() && scope.allows(Resource::Agent(agent.id, &agent.groups))
            };
            let manager = Some(AgentId::MANAGER).filter(|id| scope.allows(Resource::Agent(*id, &[])));
            let agents = view.control.agents().iter().map(|agent| &**agent).filter(is_target).map(|agent| agent.id);
            Ok(manager.into_iter().chain(agents).collect())
        });
        return all.await;
    };
    let AgentList { mut ids, beyond } = list.permitted(control, &scope, failures)?;
    beyond.iter().for_each(|id| failures.add(ErrorCode::UnknownAgent, id));
    ids.retain(|id| {
        let unknown = (*id != AgentId::MANAGER).then_some(ErrorCode::UnknownAgent);
        let code = control.agents().get(*id).map_or(unknown, |agent| obstacle(agent, control));
        code.inspect(|code| failures.add(*code, id)).is_none()
    });
    Ok(ids)
}

/// Returns why an agent cannot get the message. Agents of Wazuh 5.x do not know it.
fn obstacle(agent: &Agent, control: &Control) -> Option<ErrorCode> {
    if control.takes_commands(agent) {
        agent.is_polling().then_some(ErrorCode::UnknownResponse)
    } else {
        Some(ErrorCode::NotActive)
    }
}

/// Proposes the message for these agents. Returns the index of the entry, and the agents that it has refused.
async fn issue(
    app: &App,
    submission: &Submission,
    user: &UserName,
    agents: &[AgentId],
) -> Result<(LogIndex, Vec<RefusedAgent>), Problem> {
    let command = "syscheck".parse().map_err(|error| Problem::internal(&error))?;
    let messages = vec![TriggeredMessage { agent: None, payload: SCAN_REQUEST.to_vec() }];
    let (selector, user) = (Selector::Agents(agents.to_vec()), Some(user.clone()));
    let issue = IssueCommand {
        active_response: Some(Shared::new(ActiveResponse { command, arguments: Vec::new(), alert: None })),
        triggered: Some(Shared::new(TriggeredResponse { format: None, messages })),
        ..IssueCommand::new(CommandKind::ActiveResponse, selector, user, app.settings().send_within.into())
    };
    let Proposed { index, outcome } = submission.propose(app, Change::IssueCommand(issue)).await?;
    match outcome {
        Outcome::IssuedUnderKey(issued) => Ok((index, issued.refused)),
        other => Err(unexpected(other, index)),
    }
}
