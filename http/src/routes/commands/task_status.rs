//! `GET /tasks/status`

use std::sync::Arc;

use axum::extract::State;
use muster_api::Items;
use muster_api::wazuh::upgrades as api;
use muster_control::{Action, Resource};

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{FromQuery, Params};
use crate::request::query::Query;
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::commands::task::Task;
use crate::routes::commands::task_list::TaskParams;

impl FromQuery for TaskParams {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Self::take(query)
    }
}

/// Lists upgrade tasks, one for each agent.
pub(crate) async fn status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(params): Params<TaskParams>,
) -> Result<ApiResponse<Items<api::Task>>, Problem> {
    caller.authorize(Action::TaskStatus, Resource::Nothing)?;
    let cost = Task::count(&caller.view.control);
    app.scan(caller.view, cost, move |view| crate::routes::commands::task_list::list(view, &params)).await
}
