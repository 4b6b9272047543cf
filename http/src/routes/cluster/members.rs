//! `/v1/cluster/members` and `/v1/cluster/leader`: members and leader of the Raft group.
//!
//! All nodes forward these requests to the leader. A change that is already in effect succeeds, so clients can repeat a
//! request after a lost response. With `set_at` from an earlier response, a request fails if the members have changed
//! since then.

use std::sync::Arc;

use axum::extract::State;
use muster_api::Confirmation;
use muster_api::cluster::{
    AddMember, AddMemberQuery, Members, PromoteMember, PromotionQuery, RemovalQuery, RemoveMember, TransferLeadership,
};
use muster_control::{
    Action, Change, Control, DrainNode, InterfaceFault, LogIndex, MaintainNodes, MaintenanceStep, NodeId, Resource,
};
use muster_raft::{Group, MembersChange};
use tokio::time::Instant;

use super::membership_audit;
use super::node_config::settings_of;
use super::raft_status::member_info;
use crate::app::App;
use crate::extract::body::NoBody;
use crate::extract::read_context::ReadContext;
use crate::extract::write_context::WriteContext;
use crate::request::declared::{QueryOf, invalid};
use crate::request::params::{NoParams, Params, PathParams};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;

fn to_api(control: &Control, group: &Group) -> Members {
    let leader = Some(group.leader);
    Members {
        set_at: group.set_at.get(),
        leader: group.leader.get(),
        feature_level: control.feature_level().get(),
        changing: group.is_changing,
        returning_agents: None,
        members: group.members.iter().map(|member| member_info(control, member, leader)).collect(),
    }
}

/// Returns the members.
pub(in crate::routes) async fn members(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Members>, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let scope = caller.scope(Action::ClusterRead);
    let control = &caller.view.control;
    let mut group = app.replica().group(Instant::now() + app.settings().request_timeout).await?;
    // A member that has not registered has no name, so no permission applies to it.
    group
        .members
        .retain(|member| control.node(member.node_id).is_none_or(|node| scope.allows(Resource::Node(&node.name))));
    let returning_agents = Some(control.returning_agents());
    ApiResponse::new(caller.view.index, &Members { returning_agents, ..to_api(control, &group) })
}

fn is_peer_address(text: &str) -> bool {
    let has_port = |(host, port): (&str, &str)| !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0);
    text.len() <= 260 && text.rsplit_once(':').is_some_and(has_port)
}

/// Adds a node as a learner, or changes the address of a member.
pub(in crate::routes) async fn add(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(node): PathParams<u64>,
    QueryOf(AddMemberQuery { peer_address: address, set_at }): QueryOf<AddMember>,
    _: NoBody,
) -> Result<ApiResponse<Members>, Problem> {
    if node == 0 {
        return Err(Problem::schema("node ids start at 1"));
    }
    if !is_peer_address(&address) {
        return Err(invalid("peer_address", &address, &"expected host:port"));
    }
    let conditions = RemovalQuery { set_at, discard_events: false };
    change(&app, writer, MembersChange::Add { node: NodeId::new(node), address }, conditions).await
}

/// Makes a learner a voter, or replaces a voter with it.
pub(in crate::routes) async fn promote(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(node): PathParams<u64>,
    QueryOf(PromotionQuery { instead_of, conditions }): QueryOf<PromoteMember>,
    _: NoBody,
) -> Result<ApiResponse<Members>, Problem> {
    let new = NodeId::new(node);
    let promotion =
        instead_of.map_or(MembersChange::Promote(new), |old| MembersChange::Replace { old: NodeId::new(old), new });
    change(&app, writer, promotion, conditions).await
}

/// Removes a node permanently.
pub(in crate::routes) async fn remove(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(node): PathParams<u64>,
    QueryOf(conditions): QueryOf<RemoveMember>,
    _: NoBody,
) -> Result<ApiResponse<Members>, Problem> {
    change(&app, writer, MembersChange::Remove(NodeId::new(node)), conditions).await
}

/// Transfers the leadership to another node.
pub(in crate::routes) async fn transfer_leadership(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    QueryOf(query): QueryOf<TransferLeadership>,
    _: NoBody,
) -> Result<ApiResponse<Members>, Problem> {
    let [from, to] = [query.from, query.to].map(|node| node.map(NodeId::new));
    let from = match (from, to) {
        // Names the current leader, so that a retry inside the cluster does not also remove the next leader from its
        // role. A repeated request of the client would.
        (None, None) => {
            writer.refuse_key()?;
            Some(app.replica().group(Instant::now() + app.settings().request_timeout).await?.leader)
        }
        (from, _) => from,
    };
    change(&app, writer, MembersChange::TransferLeadership { from, to }, RemovalQuery::default()).await
}

/// Drains a node: its agents move to other nodes, and it accepts no new ones.
pub(in crate::routes) async fn drain(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(node): PathParams<u64>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    set_draining(&app, writer, node, true).await
}

/// Ends the draining of a node.
pub(in crate::routes) async fn end_draining(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    PathParams(node): PathParams<u64>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let control = app.replica().view().control;
    if let Some(witness) = control.node(NodeId::new(node)).filter(|known| control.is_witness(known.id)) {
        let why = format!(
            "{} is a witness, which takes no agents: remove node.witness if it is set, give it a manager or set \
             events.allow_no_receiver, and restart it",
            witness.name
        );
        return Err(writer
            .unless_denied_of(&app, Action::ClusterUpdateConfig, Resource::Node(&witness.name), Problem::conflict(why))
            .await);
    }
    set_draining(&app, writer, node, false).await
}

async fn set_draining(
    app: &App,
    writer: WriteContext,
    node: u64,
    drains: bool,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let index = app.propose_whole(writer, Change::DrainNode(DrainNode { node: NodeId::new(node), drains })).await?;
    let done = if drains { "is being drained of agents" } else { "accepts agents again" };
    let name = app.replica().view().control.node_label(NodeId::new(node));
    ApiResponse::new(index, &Confirmation::new(format!("{name} {done}.")))
}

/// Moves agents from nodes that have too many.
pub(in crate::routes) async fn rebalance(
    writer: WriteContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
    _: NoBody,
) -> Result<ApiResponse<Confirmation>, Problem> {
    let maintenance = MaintainNodes::new(Vec::new(), MaintenanceStep::Rebalance);
    let index = app.propose_whole(writer, Change::MaintainNodes(maintenance)).await?;
    ApiResponse::new(index, &Confirmation::new("Nodes with too many agents move some of them to the others."))
}

/// Changes the members. A membership change affects every node, so the caller needs `cluster:update_config` for all of
/// them. The state machine does not apply it, so the permission is checked here, on a linearizable read.
async fn change(
    app: &Arc<App>,
    writer: WriteContext,
    change: MembersChange,
    RemovalQuery { set_at, discard_events }: RemovalQuery,
) -> Result<ApiResponse<Members>, Problem> {
    let caller = writer.read(app).await?;
    let scope = caller.scope(Action::ClusterUpdateConfig);
    let names = caller.view.control.nodes().map(|node| &node.name).chain([&app.config().node_name]);
    let report = membership_audit::report(&writer, &caller.view.control, &app.replica().status().members, &change);
    if !names.into_iter().all(|name| scope.allows(Resource::Node(name))) {
        return app.audited(report, Err(Problem::denied(Action::ClusterUpdateConfig).at(caller.view.index))).await;
    }
    if !discard_events && let Some(refusal) = lost_spool(app, &caller.view.control, &change).await {
        return app.audited(report, Err(Problem::conflict(refusal).at(caller.view.index))).await;
    }
    tracing::info!(user = %writer.user(), ?change, "changing cluster members");
    // A task of its own, so that the change gets its record even if the client disconnects.
    let task =
        tokio::spawn(membership_audit::change(Arc::clone(app), caller.view, report, change, set_at.map(LogIndex::new)));
    let changed = async { task.await.unwrap_or_else(|error| Err(Problem::internal(&error).after_effect())) };
    let group = writer.submit().perform(changed).await?;
    let view = app.replica().view();
    ApiResponse::new(view.index, &to_api(&view.control, &group))
}

/// Returns a refusal if the change removes a node that may have events in its spool. The spool is not replicated. The last
/// report of a node that is down lacks the events that it received without a quorum, or while it stopped.
async fn lost_spool(app: &App, control: &Control, change: &MembersChange) -> Option<String> {
    let (MembersChange::Remove(node) | MembersChange::Replace { old: node, .. }) = *change else { return None };
    // A repeated request succeeds, although the node no longer responds.
    app.replica().status().members.iter().find(|member| member.node_id == node)?;
    let (facts, node) = (control.notifications().node(node)?, control.node(node)?);
    let name = &node.name;
    if facts.fault(InterfaceFault::WAITING_EVENTS).or(facts.fault(InterfaceFault::LATE_EVENTS)).is_some() {
        return Some(format!(
            "{name} has events that no manager has received yet, and its removal would lose them: drain the node, and let it \
             run beside its manager until the spool is empty; if its disk is gone, add --discard-events"
        ));
    }
    let has_manager = facts.analysis.is_some() || facts.fault(InterfaceFault::EVENTS).is_some();
    if !has_manager {
        return None;
    }
    // A crashed node keeps its lease for a while, so only a reply proves that the node runs.
    settings_of(app, node).await.err()?;
    let (state, advice) = if is_up(node) {
        ("does not respond", "try again")
    } else {
        ("is down", "start the node and its manager first")
    };
    Some(format!(
        "{name} {state}, so its disk may have events that no manager has received: {advice}, or add --discard-events"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_address_needs_a_host_and_a_port() {
        for (text, is_one) in [
            ("192.0.2.4:1516", true),
            ("[2001:db8::4]:1516", true),
            ("node4.example:1516", true),
            ("node4", false),
            (":1516", false),
            ("node4:0", false),
            ("node4:99999", false),
        ] {
            assert_eq!(is_peer_address(text), is_one, "{text}");
        }
    }
}
