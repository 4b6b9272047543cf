//! `GET /v1/agents/{agent_id}/group-files`: the files of one agent, and where each part comes from.

use std::sync::Arc;

use axum::extract::State;
use muster_api::groups::merged::{AgentConfPart, AgentGroupFile, AgentGroupFiles, AgentGroupVersion};
use muster_control::{Action, Agent, ConfigurationPart, Control, GroupName, Resource, Scope};
use muster_raft::View;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::agent_argument::AgentArgument;
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::secrets::SecretAccess;

/// Largest size of all texts in a response, in bytes.
const TEXT_BYTES_LIMIT: usize = 4 << 20;

/// Returns the merged configuration of an agent, as far as the caller may read its groups.
pub(in crate::routes) async fn files(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentArgument>,
    _: Params<NoParams>,
) -> Result<ApiResponse<AgentGroupFiles>, Problem> {
    caller.require_linearizable()?;
    let agent = caller.resolve(agent)?;
    caller.need_agent(Action::AgentRead, &agent)?;
    let (scope, control) = (caller.scope(Action::GroupRead), &caller.view.control);
    let bundle = caller.agent(&agent).and_then(|record| control.bundle_for(record));
    let cost = App::bytes_cost(bundle.map_or(0, |bundle| bundle.file_bytes())).saturating_add(control.files().len());
    let secrets = SecretAccess::of(&caller);
    let read = move |view: &View| {
        let unknown = || Problem::not_found(ErrorCode::UnknownAgent).at(view.index);
        let record = agent.record(&view.control).ok_or_else(unknown)?;
        ApiResponse::new(view.index, &merge(&view.control, record, &scope, &secrets, view.index.get()))
    };
    app.scan(caller.view, cost, read).await
}

fn merge(control: &Control, agent: &Agent, scope: &Scope, secrets: &SecretAccess, index: u64) -> AgentGroupFiles {
    let is_readable = |group: &GroupName| scope.allows(Resource::Group(group));
    let mut parts = control.configuration_of(agent);
    parts.retain(|part| is_readable(&part.group));
    let (configurations, others): (Vec<_>, Vec<_>) = parts.into_iter().partition(|part| part.path.is_agent_conf());
    let group = |name: &GroupName| {
        // Each group has an `agent.conf`.
        let part = configurations.iter().find(|part| part.group == *name);
        AgentGroupVersion {
            group: name.to_string(),
            version: part.map(|part| part.version.get()),
            staged: part.is_some_and(|part| part.is_staged),
            readable: is_readable(name),
        }
    };
    AgentGroupFiles {
        agent: agent.id.to_string(),
        checksum: control.bundle_for(agent).map(|bundle| bundle.checksum().to_string()),
        reported_checksum: agent.info.merged_sum.as_ref().map(ToString::to_string),
        groups: agent.groups.iter().map(group).collect(),
        agent_conf: texts(&configurations, secrets),
        files: others.chunk_by(|one, next| one.path == next.path).filter_map(used_file).collect(),
        index,
    }
}

fn texts(configurations: &[ConfigurationPart], secrets: &SecretAccess) -> Vec<AgentConfPart> {
    let mut bytes_left = TEXT_BYTES_LIMIT;
    let convert = |part: &ConfigurationPart| {
        let bytes = part.content.len();
        let text = bytes_left.checked_sub(bytes).map(|rest| {
            bytes_left = rest;
            String::from_utf8_lossy(&secrets.show(&part.group, &part.path, &part.content)).into_owned()
        });
        AgentConfPart { group: part.group.to_string(), version: part.version.get(), bytes, text }
    };
    configurations.iter().filter(|part| part.is_used).map(convert).collect()
}

/// Returns the file that the agent gets, from those of its groups that have one path.
fn used_file(candidates: &[ConfigurationPart]) -> Option<AgentGroupFile> {
    let used = candidates.iter().find(|part| part.is_used)?;
    Some(AgentGroupFile {
        path: used.path.to_string(),
        group: used.group.to_string(),
        version: used.version.get(),
        bytes: used.content.len(),
        overrides: candidates.iter().filter(|part| !part.is_used).map(|part| part.group.to_string()).collect(),
    })
}
