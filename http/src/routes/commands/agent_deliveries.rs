//! `GET /v1/agents/{agent_id}/deliveries`

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_control::{Action, AgentId, Command, Delivery};
use muster_raft::View;
use serde::Serialize;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::list::{Overflow, Page};
use crate::request::params::{AgentRef, FromQuery, Params, PathParams};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::Id;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::commands::representation::{Life, Sight, issuer};

pub(in crate::routes) struct DeliveriesParams(Page);

impl FromQuery for DeliveriesParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Page::take(query, Overflow::Empty).map(Self)
    }
}

/// Lists what stored commands did to an agent, the newest command first.
pub(in crate::routes) async fn deliveries(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(agent): PathParams<AgentRef>,
    Params(DeliveriesParams(page)): Params<DeliveriesParams>,
) -> Result<ApiResponse, Problem> {
    #[derive(Serialize)]
    struct Body<'a> {
        agent: Id,
        deliveries: Vec<Told<'a>>,
        total: usize,
        index: u64,
    }
    caller.need_agent(Action::AgentRead, &agent)?;
    let index = caller.view.index;
    let id = caller.agent(&agent).ok_or_else(|| Problem::not_found(ErrorCode::UnknownAgent).at(index))?.id;
    let cost = caller.view.control.commands().count();
    let sight = Sight::of(caller.rights());
    let list = move |view: &View| {
        let commands = view.control.commands().rev();
        let found = commands.filter_map(|command| Some(Told::of(command, command.deliveries.get(&id)?, id, &sight)));
        let found: Vec<Told<'_>> = found.collect();
        let total = found.len();
        let deliveries = page.of(found.into_iter()).collect();
        ApiResponse::json(view.index, &Body { agent: Id(id), deliveries, total, index: view.index.get() })
    };
    app.scan(caller.view, cost, list).await
}

/// Delivery with its command.
#[derive(Serialize)]
struct Told<'a> {
    command: u64,
    kind: &'static str,
    issuer: Option<&'a str>,
    issued_at: ApiTimestamp,
    #[serde(flatten)]
    delivery: Life<'a>,
}

impl<'a> Told<'a> {
    fn of(command: &'a Command, delivery: &'a Delivery, agent: AgentId, sight: &Sight) -> Self {
        let head = &command.head;
        Self {
            command: head.id.get(),
            kind: head.kind.as_str(),
            issuer: issuer(command, sight),
            issued_at: ApiTimestamp::millis(head.issued_at),
            delivery: Life(agent, delivery),
        }
    }
}
