//! `GET /v1/cluster` and `GET /v1/cluster/history`

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_api::cluster::health::{
    ClusterHistory, ClusterPeriod, DutyState, FloatingAddress, MemberDisk, MemberFault, MemberHealth, MemberSync,
};
use muster_api::cluster::{
    Cluster, ClusterMember, LocalStatus, ManagerRestartInfo, ManagerRestartStage, RaftRole, RegisteredNode,
};
use muster_control::{
    Action, Control, DiskUse, Duty, FaultCause, LogIndex, ManagerRestart, ManagerRestartState, Millis, Node, NodeFault,
    NodeHealth, NodeId, Resource, Timestamp,
};
use muster_raft::{HealthPeriod, Member as MemberStatus, Role, View};
use tokio::time::Instant;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// Returns a member with its data from the state.
pub(super) fn member_info(control: &Control, member: &MemberStatus, leader: Option<NodeId>) -> ClusterMember {
    let node = control.node(member.node_id);
    ClusterMember {
        node_id: member.node_id.get(),
        peer_address: member.address.clone(),
        voter: member.is_voter,
        leader: leader == Some(member.node_id),
        matched_index: member.matched.map(LogIndex::get),
        lag: member.lag,
        last_contact_ms: member.last_contact.map(|elapsed| u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)),
        outdated: member.is_outdated,
        impairment: member.impairment().map(str::to_owned),
        health: Some(member_health(&member.health)),
        switched_off: node.is_some_and(|node| node.is_switched_off(control.clock())),
        registered: node.map(|node| registered_node(control, node)),
        active_agents: node.map(|node| control.agents().counters().active_on(node.id)),
        connected_agents: node.map(|node| control.agents().connection_count(node.id)),
        surplus_agents: node.map(|node| control.surplus_agents(node.id)),
    }
}

fn member_health(health: &NodeHealth) -> MemberHealth {
    let [voting, clients, alerts] = [Duty::Voting, Duty::Clients, Duty::Alerts].map(|duty| match duty {
        _ if !health.checked.contains(&duty) => DutyState::Unknown,
        _ if !health.can(duty) => DutyState::Failed,
        _ if health.faults.iter().any(|fault| fault.duty == duty) => DutyState::Degraded,
        _ => DutyState::Ok,
    });
    let fault = |NodeFault { duty, cause, detail, .. }| MemberFault {
        duty: duty.as_str().to_owned(),
        cause: cause.to_string(),
        detail,
    };
    let of_addresses = health
        .access
        .fault
        .as_ref()
        .map(|detail| NodeFault::warning(Duty::Clients, FaultCause::FloatingAddress, detail));
    let faults = health.faults.iter().cloned().chain(of_addresses).map(fault).collect();
    let claims = health.access.claims.iter();
    let addresses = claims.map(|claim| FloatingAddress {
        address: claim.address.to_string(),
        held: claim.is_held,
        standby: claim.offer > 0 && !claim.is_held,
    });
    let disk =
        health.disk.map(|DiskUse { free_bytes, total_bytes, sync_ms }| MemberDisk { free_bytes, total_bytes, sync_ms });
    MemberHealth { voting, clients, alerts, faults, disk, floating_addresses: addresses.collect() }
}

/// Returns the data of a node in the state.
pub(in crate::routes) fn registered_node(control: &Control, node: &Node) -> RegisteredNode {
    RegisteredNode {
        name: node.name.to_string(),
        address: node.address.to_string(),
        version: node.version.to_string(),
        generation: node.generation.get(),
        started_at: ApiTimestamp::millis(node.started_at),
        lease_until: node.lease_until.map(ApiTimestamp::millis),
        draining_since: node.draining_since.map(ApiTimestamp::millis),
        witness: control.is_witness(node.id),
        standby: control.is_standby(node.id),
        restarting: node.restart.is_some(),
        rebalancing: node.keeps.is_some(),
        manager_restart: node.manager_restart.as_ref().map(manager_restart),
    }
}

fn manager_restart(restart: &ManagerRestart) -> ManagerRestartInfo {
    let (state, reason) = match &restart.state {
        ManagerRestartState::Ordered => (ManagerRestartStage::Ordered, None),
        ManagerRestartState::Begun(_) => (ManagerRestartStage::Restarting, None),
        ManagerRestartState::Restarted => (ManagerRestartStage::Restarted, None),
        ManagerRestartState::Refused(reason) => (ManagerRestartStage::Refused, Some(reason.to_string())),
        ManagerRestartState::Failed(reason) => (ManagerRestartStage::Failed, Some(reason.to_string())),
        ManagerRestartState::Cancelled => (ManagerRestartStage::Cancelled, None),
    };
    ManagerRestartInfo { state, since: ApiTimestamp::millis(restart.since), reason }
}

/// Returns the members, the leader, the term, the log indexes and the lag of the nodes.
pub(in crate::routes) async fn cluster(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<Cluster>, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let scope = caller.scope(Action::ClusterRead);
    ApiResponse::new(caller.view.index, &describe(&app, &caller.view, |node| scope.allows(Resource::Node(&node.name))))
}

/// Returns the leaders of the last hour, and the sync times of the members that the caller may read.
pub(in crate::routes) async fn history(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse<ClusterHistory>, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let (scope, control) = (caller.scope(Action::ClusterRead), &caller.view.control);
    let may_read = |id: NodeId| control.node(id).is_some_and(|node| scope.allows(Resource::Node(&node.name)));
    let (periods, now, clock) = (app.replica().health_history(), Instant::now(), app.replica().now().as_millis());
    let time =
        |at: Instant| ApiTimestamp::millis(Timestamp::from_millis(clock.saturating_sub(Millis::from(now - at).get())));
    let period = |HealthPeriod { start, end, leader, sync_ms }| {
        let readable = sync_ms.into_iter().filter(|(node, _)| may_read(*node));
        let members = readable.map(|(node, sync_ms)| MemberSync { node_id: node.get(), sync_ms }).collect();
        ClusterPeriod { at: time(start), until: time(end), leader: leader.map(NodeId::get), members }
    };
    ApiResponse::new(caller.view.index, &ClusterHistory { periods: periods.into_iter().map(period).collect() })
}

/// Returns the cluster as this node knows it, with the members that the caller may read.
pub(in crate::routes) fn describe(app: &App, view: &View, may_read: impl Fn(&Node) -> bool) -> Cluster {
    let control = &view.control;
    let status = app.replica().status();
    // A member that has not registered has no name, so no permission applies to it.
    let is_readable = |member: &&MemberStatus| control.node(member.node_id).is_none_or(&may_read);
    let members = status.members.iter().filter(is_readable);
    let members = members.map(|member| member_info(control, member, status.leader));
    let urls = &app.settings().console_nodes;
    Cluster {
        name: app.config().cluster_name.clone(),
        index: view.index.get(),
        clock: ApiTimestamp::millis(control.clock()),
        feature_level: control.feature_level().get(),
        leader: status.leader.map(|leader| leader.get()),
        term: status.term,
        local: LocalStatus {
            node_id: status.node_id.get(),
            generation: status.generation.get(),
            role: role(status.role),
            last_log_index: status.last_log.get(),
            committed_index: status.committed.get(),
            applied_index: status.applied.get(),
            snapshot_index: status.snapshot.get(),
            purged_index: status.purged.get(),
            free_disk_bytes: status.free_disk_bytes,
            forwards_events: app.config().manager.has_analysis || app.config().manager.has_engine,
            ready: status.is_ready(),
            not_ready_reasons: status.not_ready.iter().map(|reason| reason.as_str().to_owned()).collect(),
            not_ready: status.not_ready.iter().map(ToString::to_string).collect(),
        },
        members: members.collect(),
        api_urls: (!urls.is_empty()).then(|| urls.iter().map(ToString::to_string).collect()),
    }
}

const fn role(role: Role) -> RaftRole {
    match role {
        Role::Leader => RaftRole::Leader,
        Role::Follower => RaftRole::Follower,
        Role::Candidate => RaftRole::Candidate,
        Role::Learner => RaftRole::Learner,
        Role::Stopped => RaftRole::Stopped,
    }
}
