//! `PUT /v1/agents/{agent_id}/name`

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::agents::NewName;
use muster_control::{Action, Change, RenameAgent};

use crate::app::App;
use crate::extract::body::Json;
use crate::extract::write_context::WriteContext;
use crate::request::params::{AgentRef, NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::agents::registration::agent_name;

/// Renames an agent. The agent itself does not know its new name. The path takes only an id, because a repeated request
/// would not find the old name.
pub(in crate::routes) async fn rename(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentRef>,
    _: Params<NoParams>,
    Json(NewName { name }): Json<NewName>,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let checked = match (agent, agent_name(&name)) {
        (AgentRef::Id(agent), Ok(name)) => Ok(RenameAgent { agent, name }),
        (AgentRef::Beyond(_), Ok(_)) => Err(Problem::not_found(ErrorCode::UnknownAgent)),
        (_, Err(problem)) => Err(problem),
    };
    let rename = match checked {
        Ok(rename) => rename,
        Err(problem) => return Err(writer.denied_or(&app, Action::AgentCreate, problem).await),
    };
    let done = format!("Agent {} is now {}", rename.agent, rename.name);
    let index = app.propose_whole(writer, Change::RenameAgent(rename)).await?;
    ApiResponse::new(index, &Confirmation::new(done))
}
