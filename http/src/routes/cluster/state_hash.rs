//! `GET /v1/cluster/state`

use std::sync::Arc;

use axum::extract::State;
use muster_api::cluster::StateHash;
use muster_control::{Action, Resource};
use muster_raft::View;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Returns a hash of the state of this node, to compare nodes. It reads the whole state.
pub(in crate::routes) async fn state(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<StateHash>, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let (view, node_id) = (app.replica().view(), app.replica().node_id().get());
    let agents = view.control.agents().len();
    let hash = move |view: &View| {
        let (index, sha256) = (view.index, hex::encode(view.state_hash()));
        ApiResponse::new(index, &StateHash { node_id, index: index.get(), sha256 })
    };
    app.scan(view, agents, hash).await
}
