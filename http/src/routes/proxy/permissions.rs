//! Permissions for operations that a node or its upstream manager handles.
//!
//! The manager knows only one user, which is muster. Therefore muster checks all permissions against the committed
//! state. A caller needs the permission for all objects that an operation can affect.

use muster_api::Items;
use muster_api::wazuh::Anything;
use muster_control::{Action, AgentId, FileKind, Node, Resource};

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{AgentRef, Segment as _};
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ResultMessages};
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::cluster;
use crate::routes::relay::{manager_name, stand_in};
use crate::routes::security::permission_catalog::Operation;

/// Node that has to handle an operation.
pub(super) enum Place<'a> {
    /// This node.
    Here,
    /// Another node: the one in the path, the owner of the agent in the path, or the one that stands in for a witness.
    There(&'a Node),
    /// None, because the node or the agent in the path is unknown.
    Nowhere(ApiResponse<Items<Anything>>),
}

/// Checks that the caller has the permission for all objects that the operation can affect. Returns the node that has to
/// handle it.
///
/// # Errors
/// If the caller lacks a permission.
pub(super) fn authorize<'a>(
    app: &App,
    caller: &'a ReadContext,
    operation: &Operation<'_>,
) -> Result<Place<'a>, Problem> {
    let control = &caller.view.control;
    let unnamed = || stand_in(control, app.replica().node_id()).map_or(Place::Here, Place::There);
    let mut place = unnamed();
    for &(word, kind) in &operation.needs {
        // In a cluster, permissions for the manager apply to the node that handles the request (`docs/internals/wazuh-api.md`,
        // section 2.0).
        let of_node = word.strip_prefix("manager:").map(|verb| format!("cluster:{verb}"));
        let unknown = || Problem::internal(&format_args!("unknown action {word}"));
        let action = Action::called(of_node.as_deref().unwrap_or(word)).ok_or_else(unknown)?;
        let all_denied = || Problem::denied(action).at(caller.view.index);
        match kind {
            _ if of_node.is_some() => caller.authorize(action, Resource::Node(manager_name(app, control)))?,
            "node:id" => {
                let name = operation.variable("node_id").ok_or_else(all_denied)?;
                place = match cluster::named(caller, app, action, name)? {
                    Some(node) if node.name == app.config().node_name => Place::Here,
                    Some(node) => Place::There(node),
                    None => Place::Nowhere(cluster::failed(caller.view.index, ErrorCode::UnknownNode, name)?),
                };
            }
            "agent:id" => {
                let agent = AgentRef::parse(operation.variable("agent_id").ok_or_else(all_denied)?)?;
                caller.need_agent(action, &agent)?;
                place = match caller.agent(&agent) {
                    None if agent == AgentRef::Id(AgentId::MANAGER) => unnamed(),
                    // A manager still has data of removed agents, for which no group permissions exist any more.
                    None => Place::Nowhere(unknown_agent(caller, operation.variable("agent_id").unwrap_or_default())?),
                    Some(agent) => {
                        let owner = agent.owner.and_then(|owner| control.node(owner));
                        owner.filter(|node| node.name != app.config().node_name).map_or_else(unnamed, Place::There)
                    }
                };
            }
            "decoder:file" => authorize_files(caller, action, FileKind::Decoders, operation)?,
            "list:file" => authorize_files(caller, action, FileKind::Lists, operation)?,
            "rule:file" => authorize_files(caller, action, FileKind::Rules, operation)?,
            _ => caller.authorize(action, Resource::Nothing)?,
        }
    }
    Ok(place)
}

fn unknown_agent(caller: &ReadContext, id: &str) -> Result<ApiResponse<Items<Anything>>, Problem> {
    const NONE: &str = "The agent does not exist";
    let mut failures = FailedItems::default();
    failures.add(ErrorCode::UnknownAgent, id);
    ApiResponse::items(caller.view.index, Vec::new(), &failures, ResultMessages { all: NONE, some: NONE, none: NONE })
}

/// Checks the permission for the file in the path. Without one, the operation is a listing, which
/// [`listings`](super::listings) limits to the permitted files.
fn authorize_files(
    caller: &ReadContext,
    action: Action,
    kind: FileKind,
    operation: &Operation<'_>,
) -> Result<(), Problem> {
    operation.variable("filename").map_or(Ok(()), |name| caller.authorize(action, Resource::File(kind, name)))
}
