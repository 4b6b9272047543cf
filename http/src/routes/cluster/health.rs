//! Health of the nodes, in the format of Wazuh's file synchronization.

use std::sync::Arc;

use axum::extract::State;
use muster_api::ApiTimestamp;
use muster_control::{Action, Node, Resource, Timestamp};
use serde::Serialize;

use super::api_info::plain;
use super::node_info::is_up;
use super::{NODES, NodeType, NodesList, host, nodes_of, readable};
use crate::app::App;
use crate::extract::read_context::ReadContext;
use crate::request::params::Params;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::{FailedItems, ItemsResponse};
use crate::response::problem::Problem;

#[derive(Serialize)]
struct Health<'a> {
    info: HealthInfo<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<SyncStatus>,
}

#[derive(Serialize)]
struct HealthInfo<'a> {
    name: &'a str,
    #[serde(rename = "type")]
    kind: NodeType,
    version: String,
    ip: &'a str,
    n_active_agents: u32,
}

/// Wazuh's status of the file synchronization. muster replicates one log, so all dates are those at which the node was
/// last seen, and no file is missing or extra.
#[derive(Serialize)]
struct SyncStatus {
    sync_integrity_free: bool,
    last_check_integrity: MasterSpan,
    last_sync_integrity: FileSync,
    sync_agent_info_free: bool,
    last_sync_agentinfo: ChunkSync,
    last_sync_agentgroup: GroupSync,
    last_sync_full_agentgroup: GroupSync,
    last_keep_alive: ApiTimestamp,
}

#[derive(Clone, Copy, Serialize)]
struct MasterSpan {
    date_start_master: ApiTimestamp,
    date_end_master: ApiTimestamp,
}

#[derive(Serialize)]
struct FileSync {
    #[serde(flatten)]
    span: MasterSpan,
    total_extra_valid: u32,
    total_files: FileCounts,
}

#[derive(Serialize)]
struct FileCounts {
    missing: u32,
    extra: u32,
    shared: u32,
}

#[derive(Serialize)]
struct ChunkSync {
    #[serde(flatten)]
    span: MasterSpan,
    n_synced_chunks: u32,
}

#[derive(Clone, Copy, Serialize)]
struct GroupSync {
    date_start: ApiTimestamp,
    date_end: ApiTimestamp,
    n_synced_chunks: u32,
}

impl SyncStatus {
    fn at(moment: ApiTimestamp) -> Self {
        let span = MasterSpan { date_start_master: moment, date_end_master: moment };
        let groups = GroupSync { date_start: moment, date_end: moment, n_synced_chunks: 0 };
        Self {
            sync_integrity_free: true,
            last_check_integrity: span,
            last_sync_integrity: FileSync {
                span,
                total_extra_valid: 0,
                total_files: FileCounts { missing: 0, extra: 0, shared: 0 },
            },
            sync_agent_info_free: true,
            last_sync_agentinfo: ChunkSync { span, n_synced_chunks: 0 },
            last_sync_agentgroup: groups,
            last_sync_full_agentgroup: groups,
            last_keep_alive: moment,
        }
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
) -> Result<ApiResponse, Problem> {
    let control = &caller.view.control;
    let mut failures = FailedItems::default();
    let scope = caller.scope(Action::ClusterRead);
    let names = names.map(|names| readable(names, &scope, &mut failures)).transpose()?;
    let wanted = |node: &Node| {
        scope.allows(Resource::Node(&node.name))
            && names.as_ref().is_none_or(|names| names.iter().any(|name| name == node.name.as_str()))
    };
    let mut nodes = nodes_of(control, app.replica().status().leader);
    nodes.retain(|(node, _)| wanted(node));
    nodes.sort_by(|(left, _), (right, _)| left.name.cmp(&right.name));
    let health: Vec<Health<'_>> = nodes
        .into_iter()
        .map(|(node, kind)| Health {
            info: HealthInfo {
                name: node.name.as_str(),
                kind,
                version: plain(app.config().manager_version),
                ip: host(node),
                n_active_agents: control.agents().counters().active_on(node.id),
            },
            status: (kind == NodeType::Worker).then(|| SyncStatus::at(last_seen(node, control.clock()))),
        })
        .collect();
    let total = health.len();
    ApiResponse::json(caller.view.index, &ItemsResponse::new(health, total, &failures, NODES))
}
