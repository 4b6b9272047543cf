//! State of a node and of its upstream manager, under the names of Wazuh's daemons (`docs/internals/wazuh-api.md`,
//! section 2.23).

use std::sync::Arc;

use axum::extract::State;
use indexmap::IndexMap;
use muster_api::Items;
use muster_api::wazuh::manager::{DaemonState, NodeDaemons};
use muster_control::{Action, Node};
use serde::Deserialize as _;
use serde_json::Value;

use super::{NODES, select_nodes};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, NodeRef, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::manager_request::{ManagerError, ask_manager};
use crate::routes::relay::node_request::NodeRequest;
use crate::routes::relay::{is_up, manager_name};

/// All daemons, in the order of Wazuh's response.
const DAEMONS: [&str; 16] = [
    "wazuh-agentlessd",
    "wazuh-analysisd",
    "wazuh-authd",
    "wazuh-csyslogd",
    "wazuh-monitord",
    "wazuh-execd",
    "wazuh-integratord",
    "wazuh-logcollector",
    "wazuh-maild",
    "wazuh-remoted",
    "wazuh-reportd",
    "wazuh-syscheckd",
    "wazuh-clusterd",
    "wazuh-modulesd",
    "wazuh-db",
    "wazuh-apid",
];

/// Daemons whose work the node does.
const REPLACED: [&str; 4] = ["wazuh-authd", "wazuh-remoted", "wazuh-clusterd", "wazuh-apid"];

/// Daemons without which the API of a manager refuses every request, and then names those that do not run.
const REQUIRED: [&str; 4] = ["wazuh-analysisd", "wazuh-execd", "wazuh-modulesd", "wazuh-db"];

/// Daemons that a manager runs only if its configuration asks for them.
const OPTIONAL: [&str; 7] = [
    "wazuh-agentlessd",
    "wazuh-csyslogd",
    "wazuh-integratord",
    "wazuh-logcollector",
    "wazuh-maild",
    "wazuh-reportd",
    "wazuh-syscheckd",
];

type States = IndexMap<String, DaemonState>;

/// Returns the state of the daemons of a node.
pub(in crate::routes) async fn node_status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    PathParams(NodeRef(name)): PathParams<NodeRef>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeDaemons>>, Problem> {
    status(&caller, &app, name).await
}

/// Returns the state of the daemons of this node.
pub(in crate::routes) async fn local_node_status(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Items<NodeDaemons>>, Problem> {
    status(&caller, &app, manager_name(&app, &caller.view.control).to_string()).await
}

async fn status(caller: &ReadContext, app: &App, name: String) -> Result<ApiResponse<Items<NodeDaemons>>, Problem> {
    let (mut items, mut failures, mut messages) = (Vec::new(), FailedItems::default(), NODES);
    for (node, _) in select_nodes(caller, app, Action::ClusterRead, Some(vec![name]), &mut failures)? {
        match states(app, node, caller.author().user.as_str()).await {
            Ok((states, all)) => {
                items.push(NodeDaemons(states));
                messages = ResultMessages { all, ..NODES };
            }
            Err(error) => error.add_to(&mut failures, &node.name),
        }
    }
    ApiResponse::items(caller.view.index, items, &failures, messages)
}

/// Returns the states, and a message that says where they come from.
async fn states(app: &App, node: &Node, user: &str) -> Result<(States, &'static str), ManagerError> {
    if !is_up(node) {
        return Ok((without_manager(DaemonState::Stopped), "The node is down, so its manager was not queried"));
    }
    let (mut states, message) = match ask_manager(app, node, NodeRequest::new("GET", "/manager/status", user)).await {
        Ok(reply) if reply.is_of_manager => {
            let states = reply.items.first().and_then(|item| States::deserialize(item).ok());
            (states.ok_or(ErrorCode::ManagerFailed)?, "The state of the node and of its manager was read")
        }
        Err(error) if error.code != ErrorCode::NoUpstream => {
            let states = (error.code == ErrorCode::NotReady).then(|| named_in(error.text())).flatten();
            (states.ok_or(error)?, "The manager is not ready, and reports only the daemons that its API needs")
        }
        Ok(_) | Err(_) => (
            without_manager(DaemonState::Running),
            "The node has no upstream manager to ask. It reports the daemons that dashboards require as running",
        ),
    };
    states.extend(all(REPLACED, DaemonState::Running));
    Ok((states, message))
}

fn all(
    names: impl IntoIterator<Item = &'static str>,
    state: DaemonState,
) -> impl Iterator<Item = (String, DaemonState)> {
    names.into_iter().map(move |name| (name.to_owned(), state))
}

/// Returns the state of the node for the daemons that clients require.
fn without_manager(state: DaemonState) -> States {
    all(DAEMONS, state).chain(all(OPTIONAL, DaemonState::Stopped)).collect()
}

/// Reads the refusal of a manager that is not ready. It ends like `(wazuh-analysisd->failed, wazuh-db->stopped)`.
fn named_in(refusal: &str) -> Option<States> {
    let state = |word: &str| {
        let (daemon, state) = word.split_once("->")?;
        Some((daemon.to_owned(), DaemonState::deserialize(Value::from(state)).ok()?))
    };
    let named: Vec<_> = refusal.split(['(', ')', ',', ' ']).filter_map(state).collect();
    (!named.is_empty()).then(|| all(REQUIRED, DaemonState::Running).chain(named).collect())
}
