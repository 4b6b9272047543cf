//! `GET /v1/cluster`

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_control::{Action, Control, LogIndex, Node, NodeId, Resource};
use muster_raft::{Member as MemberStatus, Role};
use serde::Serialize;

use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::{NoParams, Params};
use crate::response::api_response::ApiResponse;
use crate::response::problem::Problem;

/// The Raft group, as this node knows it. Ids, terms and indexes are numbers, durations are in milliseconds.
#[derive(Serialize)]
struct Cluster<'a> {
    name: &'a str,
    /// Log index of the state that contains the nodes.
    index: u64,
    clock: ApiTimestamp,
    /// Feature level of the log: see `muster_control::FeatureLevel`.
    feature_level: u32,
    leader: Option<u64>,
    term: u64,
    /// The node that handles the request.
    local: Local,
    members: Vec<Member<'a>>,
}

#[derive(Serialize)]
struct Local {
    node_id: u64,
    generation: u64,
    role: &'static str,
    last_log_index: u64,
    committed_index: u64,
    applied_index: u64,
    snapshot_index: u64,
    purged_index: u64,
    /// Free space of the file system with the data directory.
    free_disk_bytes: u64,
    ready: bool,
    not_ready: Vec<String>,
}

/// A member, with its data from the state.
#[derive(Serialize)]
pub(crate) struct Member<'a> {
    node_id: u64,
    /// Address for requests between nodes.
    peer_address: &'a str,
    voter: bool,
    leader: bool,
    /// Last log index that is known to be on its disk. Only the leader knows it.
    matched_index: Option<u64>,
    /// Number of entries that it is behind the leader. Only the leader knows it.
    lag: Option<u64>,
    last_contact_ms: Option<u64>,
    /// Whether it prevents a higher feature level, because it runs an earlier version or does not respond. Only the
    /// leader knows it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    outdated: bool,
    /// Data from the state. Missing before the node has registered.
    #[serde(flatten)]
    registered: Option<Registered<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    active_agents: Option<u32>,
    /// Agents with an open session. Some of them are pending, because they have not reported their system.
    #[serde(skip_serializing_if = "Option::is_none")]
    connected_agents: Option<usize>,
    /// Agents above the share of the node, which a rebalance would move.
    #[serde(skip_serializing_if = "Option::is_none")]
    surplus_agents: Option<usize>,
}

impl<'a> Member<'a> {
    pub(crate) fn new(control: &'a Control, member: &'a MemberStatus, leader: Option<NodeId>) -> Self {
        let node = control.node(member.node_id);
        Self {
            node_id: member.node_id.get(),
            peer_address: &member.address,
            voter: member.is_voter,
            leader: leader == Some(member.node_id),
            matched_index: member.matched.map(LogIndex::get),
            lag: member.lag,
            last_contact_ms: member.last_contact.map(|span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX)),
            outdated: member.is_outdated,
            registered: node.map(Registered::from),
            active_agents: node.map(|node| control.agents().counters().active_on(node.id)),
            connected_agents: node.map(|node| control.agents().session_count(node.id)),
            surplus_agents: node.map(|node| control.surplus_agents(node.id)),
        }
    }
}

/// Data of a node in the state.
#[derive(Serialize)]
pub(crate) struct Registered<'a> {
    name: &'a str,
    address: &'a str,
    version: &'a str,
    generation: u64,
    started_at: ApiTimestamp,
    /// End of the lease. When the cluster time passes it, the node's sessions end. `null` without a lease.
    lease_until: Option<ApiTimestamp>,
    /// Start of the draining.
    #[serde(skip_serializing_if = "Option::is_none")]
    draining_since: Option<ApiTimestamp>,
    /// Whether the node will restart, or restarts now.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    restarting: bool,
    /// Whether the node moves agents to other nodes, because it had too many.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    rebalancing: bool,
}

impl<'a> From<&'a Node> for Registered<'a> {
    fn from(node: &'a Node) -> Self {
        Self {
            name: node.name.as_str(),
            address: node.address.as_str(),
            version: node.version.as_str(),
            generation: node.generation.get(),
            started_at: ApiTimestamp::millis(node.started_at),
            lease_until: node.lease_until.map(ApiTimestamp::millis),
            draining_since: node.draining_since.map(ApiTimestamp::millis),
            restarting: node.restart.is_some(),
            rebalancing: node.keeps.is_some(),
        }
    }
}

/// Returns the members, the leader, the term, the log indexes and the lag of the nodes.
pub(in crate::routes) async fn cluster(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    _: Params<NoParams>,
) -> Result<ApiResponse, Problem> {
    caller.authorize(Action::ClusterRead, Resource::Node(&app.config().node_name))?;
    let scope = caller.scope(Action::ClusterRead);
    let control = &caller.view.control;
    let status = app.replica().status();
    // A member that has not registered has no name, so no permission applies to it.
    let is_readable = |member: &&MemberStatus| {
        control.node(member.node_id).is_none_or(|node| scope.allows(Resource::Node(&node.name)))
    };
    let members = status.members.iter().filter(is_readable);
    let members = members.map(|member| Member::new(control, member, status.leader));
    let body = Cluster {
        name: &app.config().cluster_name,
        index: caller.view.index.get(),
        clock: ApiTimestamp::millis(control.clock()),
        feature_level: control.feature_level().get(),
        leader: status.leader.map(|leader| leader.get()),
        term: status.term,
        local: Local {
            node_id: status.node_id.get(),
            generation: status.generation.get(),
            role: role(status.role),
            last_log_index: status.last_log.get(),
            committed_index: status.committed.get(),
            applied_index: status.applied.get(),
            snapshot_index: status.snapshot.get(),
            purged_index: status.purged.get(),
            free_disk_bytes: status.free_disk_bytes,
            ready: status.is_ready(),
            not_ready: status.not_ready.iter().map(ToString::to_string).collect(),
        },
        members: members.collect(),
    };
    ApiResponse::json(caller.view.index, &body)
}

const fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Stopped => "stopped",
    }
}
