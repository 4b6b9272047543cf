//! `GET /v1/agents/{agent_id}/deliveries`

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_api::agents::ListAgentDeliveries;
use muster_api::commands::{AgentDeliveries, AgentDelivery};
use muster_control::{Action, AgentId, Command, Delivery};
use muster_raft::View;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::Page;
use crate::request::agent_argument::AgentArgument;
use crate::request::declared::QueryOf;
use crate::request::params::PathParams;
use crate::response::api_response::ApiResponse;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::commands::representation::{delivery_state, issuer};
use crate::routes::read_scopes::ReadScopes;

/// Lists what stored commands did to an agent, the newest command first.
pub(in crate::routes) async fn deliveries(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentArgument>,
    QueryOf(page): QueryOf<ListAgentDeliveries>,
) -> Result<ApiResponse<AgentDeliveries>, Problem> {
    let agent = caller.resolve(agent)?;
    caller.need_agent(Action::AgentRead, &agent)?;
    let index = caller.view.index;
    let id = caller.agent(&agent).ok_or_else(|| Problem::not_found(ErrorCode::UnknownAgent).at(index))?.id;
    let cost = caller.view.control.commands().count();
    let scopes = ReadScopes::of(caller.permissions());
    let list = move |view: &View| {
        let commands = view.control.commands().rev();
        let found: Vec<_> = commands.filter_map(|command| Some((command, command.deliveries.get(&id)?))).collect();
        let total = found.len();
        let deliveries = Page::from(page)
            .of(found.into_iter())
            .map(|(command, delivery)| with_command(command, delivery, id, &scopes))
            .collect();
        ApiResponse::new(
            view.index,
            &AgentDeliveries { agent: id.to_string(), deliveries, total, index: view.index.get() },
        )
    };
    app.scan(caller.view, cost, list).await
}

fn with_command(command: &Command, delivery: &Delivery, agent: AgentId, scopes: &ReadScopes) -> AgentDelivery {
    let head = &command.head;
    AgentDelivery {
        command: head.id.get(),
        kind: head.kind().as_str().into(),
        issuer: issuer(command, scopes).map(str::to_owned),
        issued_at: ApiTimestamp::millis(head.issued_at),
        delivery: delivery_state(agent, delivery),
    }
}
