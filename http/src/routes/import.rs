//! `POST /v1/import/agents` and `GET /v1/export/client-keys`: import of agents from a Wazuh manager, and export back to
//! one.

mod agent_change;
pub(crate) mod security;
pub(super) mod security_change;
pub(crate) mod staging;

use std::fmt::Write as _;
use std::sync::Arc;

use axum::extract::State;
use muster_api::Raw;
use muster_api::import::{self as api, AgentImportResult, ImportBatch};
use muster_control::{
    Action, AgentId, AuditValue, Change, Control, ImportAgents, ImportPart, ImportVerdict, RefusedAgent, Resource,
};

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::read_context::ReadContext;
use crate::extract::upload::Upload;
use crate::extract::write_context::WriteContext;
use crate::request::declared::QueryOf;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use agent_change::{batch_change, conflict};
use staging::PartId;

/// Imports one batch of agents, or returns the dry run.
pub(in crate::routes) async fn import(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<api::ImportAgents>,
    upload: Upload<Json<ImportBatch>>,
) -> Result<ApiResponse<AgentImportResult>, Problem> {
    let part_id = PartId::of(query)?;
    let (through, groups, agents, removed) = (AgentId::MANAGER, Vec::new(), Vec::new(), Vec::new());
    let outline = Change::ImportAgents(ImportAgents { through, groups, agents, removed, skip_conflicts: false });
    let Json(batch) = upload.read(&app, &writer, outline).await?;
    if batch.compare && !batch.dry_run {
        let part_id = part_id.ok_or_else(|| Problem::schema("body: compare: allowed only in a multi-part import"))?;
        return compare_and_store(&app, writer, part_id, batch).await;
    }
    let mut import = change(&batch)?;
    if batch.dry_run {
        let caller = writer.read(&app).await?;
        caller.authorize(Action::AgentImport, Resource::Nothing)?;
        return ApiResponse::new(caller.view.index, &keep_new(&caller.view.control, &mut import));
    }
    if let Some(part_id) = part_id {
        let index = part_id.store(&app, writer, ImportPart::Agents(import)).await?;
        return ApiResponse::new(index, &AgentImportResult::default());
    }
    let agents = import.agents.len();
    let (index, result) = app.propose_for_agents(writer, Change::ImportAgents(import)).await?;
    let mut response = AgentImportResult {
        written: result.refused.is_empty() || batch.skip_conflicts,
        added: result.done.iter().map(AgentId::to_string).collect(),
        unchanged: 0,
        conflicts: result.refused.iter().map(conflict).collect(),
    };
    if response.written {
        response.unchanged = agents.saturating_sub(response.added.len() + response.conflicts.len());
    }
    ApiResponse::new(index, &response)
}

fn change(batch: &ImportBatch) -> Result<ImportAgents, Problem> {
    batch_change(batch).map_err(|error| Problem::schema(format!("body: {error}")))
}

/// Stores the new agents of a batch as a part, and returns the dry run. Only this node compares the batch with the state,
/// and agents that are registered already stay out of the log.
async fn compare_and_store(
    app: &App,
    writer: WriteContext,
    part_id: PartId,
    batch: ImportBatch,
) -> Result<ApiResponse<AgentImportResult>, Problem> {
    let caller = writer.read(app).await?;
    let agents = batch.agents.len();
    let compare = move |view: &muster_raft::View| {
        let mut import = change(&batch)?;
        Ok((keep_new(&view.control, &mut import), ImportPart::NewAgents(import.into())))
    };
    let (response, part) = app.scan(caller.view, agents, compare).await?;
    // This checks the permission, without which the caller does not get the result.
    let index = part_id.store(app, writer, part).await?;
    ApiResponse::new(index, &response)
}

/// Removes all agents from a batch that are not new. Returns the dry run of the whole batch.
fn keep_new(control: &Control, import: &mut ImportAgents) -> AgentImportResult {
    let (mut response, verdicts) = (AgentImportResult::default(), control.preview_import(import));
    for (agent, verdict) in std::mem::take(&mut import.agents).into_iter().zip(verdicts) {
        match verdict {
            ImportVerdict::New => {
                response.added.push(agent.id.to_string());
                import.agents.push(agent);
            }
            ImportVerdict::Known => response.unchanged += 1,
            ImportVerdict::Conflict(refusal) => {
                response.conflicts.push(conflict(&RefusedAgent { agent: agent.id, refusal }));
            }
        }
    }
    response
}

/// Returns all agents with their keys at one log index, in the format of `client.keys`.
pub(in crate::routes) async fn client_keys(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Raw>, Problem> {
    let allowed = caller.authorize(Action::AgentExport, Resource::Nothing).and_then(|()| caller.require_linearizable());
    let agents = caller.view.control.agents().len();
    let report = caller.report("export_keys", &format!("all {agents} agents"));
    app.audited(report.with_parameter("agent_count", AuditValue::Number(agents as u64)), allowed).await?;
    let write = |view: &muster_raft::View| {
        Ok(ApiResponse::text(Some(view.index), "text/plain; charset=utf-8", key_file(&view.control)).described_as())
    };
    app.scan(caller.view, agents, write).await
}

/// Returns the content of `client.keys`. A Wazuh manager assigns ids above the highest one in this file. If the agent
/// with the highest id was removed, the file contains a line for a removed agent with this id. Other removed agents are
/// left out.
fn key_file(control: &Control) -> String {
    let mut text = String::new();
    for agent in control.agents().iter() {
        let name = control.agents().name_in_key_file(agent);
        let _ = writeln!(text, "{} {name} {} {}", agent.id, agent.address, agent.key); // cannot fail
        if control.group_rules().withholds_default(agent) {
            let _ = writeln!(text, "{}{}", api::WAITING_COMMENT, agent.id);
        }
    }
    let last = control.last_agent();
    if last != AgentId::MANAGER && control.agents().get(last).is_none() {
        let _ = writeln!(text, "{last} !removed-{last} any {:064}", 0);
    }
    text
}
