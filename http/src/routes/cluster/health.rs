//! Health of the nodes, in the format of Wazuh's file synchronization.

use std::sync::Arc;

use axum::extract::State;
use muster_api::wazuh::cluster::NodeType;
use muster_api::wazuh::health::{
    ChunkSync, FileCounts, FileSync, GroupSync, HealthInfo, NodeHealth, SyncPeriod, SyncStatus,
};
use muster_api::{ApiTimestamp, Items};
use muster_control::{Action, Node, Resource, Timestamp};

use super::api_info::plain;
use super::{NODES, NodesList, host, nodes_of, readable};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::Params;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;

/// Returns the status of a worker that was last seen at this time.
fn sync_status(seen_at: ApiTimestamp) -> SyncStatus {
    let period = SyncPeriod { date_start_master: seen_at, date_end_master: seen_at };
    let groups = GroupSync { date_start: seen_at, date_end: seen_at, n_synced_chunks: 0 };
    SyncStatus {
        sync_integrity_free: true,
        last_check_integrity: period,
        last_sync_integrity: FileSync {
            period,
            total_extra_valid: 0,
            total_files: FileCounts { missing: 0, extra: 0, shared: 0 },
        },
        sync_agent_info_free: true,
        last_sync_agentinfo: ChunkSync { period, n_synced_chunks: 0 },
        last_sync_agentgroup: groups,
        last_sync_full_agentgroup: groups,
        last_keep_alive: seen_at,
    }
}

/// Returns the cluster time, or the time at which the node was lost.
fn last_seen(node: &Node, now: Timestamp) -> ApiTimestamp {
    let lost_at = node.lease_changed_at.unwrap_or(node.started_at);
    ApiTimestamp::micros(if is_up(node) { now } else { lost_at })
}

/// Returns the health of the nodes. Unknown names are left out.
pub(in crate::routes) async fn healthcheck(
    caller: ReadContext,
    State(app): State<Arc<App>>,
    Params(NodesList(names)): Params<NodesList>,
) -> Result<ApiResponse<Items<NodeHealth>>, Problem> {
    let control = &caller.view.control;
    let mut failures = FailedItems::default();
    let scope = caller.scope(Action::ClusterRead);
    let names = names.map(|names| readable(names, &scope, &mut failures)).transpose()?;
    let is_selected = |node: &Node| {
        scope.allows(Resource::Node(&node.name))
            && names.as_ref().is_none_or(|names| names.iter().any(|name| name == node.name.as_str()))
    };
    let mut nodes = nodes_of(control, app.replica().status().leader);
    nodes.retain(|(node, _)| is_selected(node));
    nodes.sort_by(|(left, _), (right, _)| left.name.cmp(&right.name));
    let health: Vec<_> = nodes
        .into_iter()
        .map(|(node, kind)| NodeHealth {
            info: HealthInfo {
                name: node.name.to_string(),
                kind,
                version: plain(app.manager_version()),
                ip: host(node).to_owned(),
                n_active_agents: control.agents().counters().active_on(node.id),
            },
            status: (kind == NodeType::Worker).then(|| sync_status(last_seen(node, control.clock()))),
        })
        .collect();
    ApiResponse::items(caller.view.index, health, &failures, NODES)
}
