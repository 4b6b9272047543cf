//! Selects the host whose manager has the best scan results of an agent (`docs/internals/wazuh-api.md`, section 6).
//!
//! A manager has only what the agent sent to its host. After a move, the new host needs up to two scans until it has
//! everything. Until then, a reader gets the results of the previous host, with a notice.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::join_all;
use muster_api::{ApiTimestamp, Items, ItemsData};
use muster_control::{Agent, AgentId, Control, Millis, Node, NodeId, Timestamp};
use muster_raft::View;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::local::handle_at;
use super::reply_memory::buffered;
use crate::app::App;
use crate::config::StoredScan;
use crate::response::api_response::ApiResponse;
use crate::response::envelope::FailedItems;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;
use crate::routes::relay::is_up;
use crate::routes::relay::node_request::NodeRequest;
use crate::upstream::Unmodified;

/// First segment of the request with which a node asks another one what its host has. Clients have no such route.
pub(super) const STORED: &str = "stored-results";

/// Timeout for that request.
const HOST_TIMEOUT: Duration = Duration::from_secs(3);

/// Time in which an agent sends all results to a new host: two scans with the default interval.
const RESCAN_TIME: Millis = Millis::from_secs(24 * 3_600);

/// One kind of results of one agent.
#[derive(Clone, Copy)]
pub(super) struct Results<'a> {
    agent: AgentId,
    name: &'a str,
}

impl<'a> Results<'a> {
    /// Returns the results that a path names. Those of agent 000 belong to one host, and never move.
    pub(super) fn of(segments: &[&'a str]) -> Option<Self> {
        let (agent, name) = match *segments {
            ["syscollector", agent, name] | [name @ ("syscheck" | "rootcheck" | "sca" | "ciscat"), agent, ..] => {
                (agent, name)
            }
            _ => return None,
        };
        let agent = AgentId::new(agent.parse().ok()?);
        (agent != AgentId::MANAGER).then_some(Self { agent, name })
    }
}

/// What the hosts have.
#[derive(Default)]
struct Survey {
    stored: Vec<(NodeId, StoredScan)>,
    /// Hosts that the agent has used lately, and that did not reply.
    silent: Vec<NodeId>,
    /// Whether the agent has lately used a host that the cluster has removed.
    has_lost_host: bool,
}

/// What a reader has to know about the results.
#[derive(Debug, PartialEq, Eq)]
enum Notice {
    /// They were complete at this time, but come from a host that the agent has left.
    Earlier(u64),
    /// They were complete, but a silent host may have newer ones.
    Unconfirmed,
    /// No host is known to have had all of them.
    Incomplete,
}

/// Response with a notice.
#[derive(Serialize)]
struct Annotated<'a> {
    data: ItemsData<&'a RawValue>,
    message: &'a str,
    error: u8,
    warnings: [&'a str; 1],
}

/// Returns what the manager on this host has, or `null` if there is none.
///
/// # Errors
/// If its database does not reply.
pub(super) async fn stored_here(app: &App, agent: &str, results: &str) -> Result<Response, Problem> {
    let agent = AgentId::new(agent.parse().map_err(|_| Problem::no_route())?);
    let stored = match &app.config().scans {
        Some(scans) => {
            Some(scans.stored(agent, results).await.map_err(|error| Problem::unavailable(error.to_string()))?)
        }
        None => None,
    };
    ApiResponse::plain_json(&stored).map(ApiResponse::into_response)
}

/// Reads results from the best host. `owner` is the node that has the agent's connection, or had it last.
///
/// # Errors
/// If the selected manager does not respond.
pub(super) async fn read(
    app: &Arc<App>,
    View { control, index, .. }: &View,
    (results, owner): (Results<'_>, &Node),
    request: NodeRequest,
) -> Result<Response, Problem> {
    let survey = Survey::of(app, control, results, false).await;
    let (source, mut notice) = survey.select(owner.id);
    let mut source = control.node(source).unwrap_or(owner);
    let mut response = handle_at(app, source, request.clone(), *index).await;
    // The database of a host may reply while the API of its manager does not.
    let is_read = |response: &Response| {
        response.status() == StatusCode::OK && response.extensions().get::<Unmodified>().is_some()
    };
    if source.id != owner.id && !response.as_ref().is_ok_and(is_read) {
        (source, notice) = (owner, Some(Notice::Incomplete));
        response = handle_at(app, source, request, *index).await;
    }
    let response = response?;
    let Some(notice) = notice.filter(|_| response.status() == StatusCode::OK) else { return Ok(response) };
    let silent: Vec<_> = survey.silent.iter().filter_map(|node| Some(control.node(*node)?.name.as_str())).collect();
    let text = notice.text(source, &silent);
    let (parts, body) = buffered(response).await?;
    let Items { mut data, mut error, .. } =
        serde_json::from_slice::<Items<&RawValue>>(&body).map_err(|error| Problem::internal(&error))?;
    if notice == Notice::Incomplete {
        let mut failures = FailedItems::default();
        failures.add_because(ErrorCode::IncompleteResults, &text, results.agent);
        data.failed_items.extend(failures.to_vec());
        data.total_failed_items += 1;
        error = if data.total_affected_items > 0 { 2 } else { 1 };
    }
    let body = serde_json::to_vec(&Annotated { data, message: &text, error, warnings: [&text] });
    Ok(Response::from_parts(parts, body.map_err(|error| Problem::internal(&error))?.into()))
}

/// Returns the hosts that have results, or may have some, except `owner`.
pub(super) async fn other_holders(app: &App, control: &Control, (results, owner): (Results<'_>, &Node)) -> Vec<Node> {
    let Survey { stored, silent, .. } = Survey::of(app, control, results, true).await;
    let holders = stored.into_iter().filter(|(_, stored)| stored.rows > 0).map(|(node, _)| node).chain(silent);
    holders.filter(|node| *node != owner.id).filter_map(|node| control.node(node).cloned()).collect()
}

impl Survey {
    /// Asks the hosts that the agent has used lately. It asks the others only with `asks_all`, or if none of those has
    /// complete results: they may have some from earlier times.
    async fn of(app: &App, control: &Control, Results { agent, name }: Results<'_>, asks_all: bool) -> Self {
        let Some(record) = control.agents().get(agent) else {
            return Self::default();
        };
        let has_used = |node: NodeId| {
            record.history.newest_first().any(|transition| transition.owner == Some(node))
                || record.departure.as_ref().is_some_and(|departure| departure.node == node)
        };
        let request = NodeRequest::new("GET", &format!("/{STORED}/{agent}/{name}"), "");
        let ask = async |node: &Node| -> Option<Option<StoredScan>> {
            let deadline = Instant::now() + HOST_TIMEOUT;
            let reply = is_up(node).then(|| request.clone().send(app, node.id, deadline))?.await.ok()?;
            serde_json::from_slice(&reply.body).ok().filter(|_| reply.is_success())
        };
        let (first, others): (Vec<&Node>, _) = control.nodes().partition(|node| asks_all || has_used(node.id));
        let mut survey = Self { has_lost_host: has_lost_host(control, record), ..Self::default() };
        for nodes in [first, others] {
            for (node, reply) in nodes.iter().zip(join_all(nodes.iter().map(|node| ask(node))).await) {
                match reply {
                    Some(stored) => survey.stored.extend(stored.map(|stored| (node.id, stored))),
                    None if has_used(node.id) && control.ruleset().host(node.id).is_some() => {
                        survey.silent.push(node.id)
                    }
                    None => {}
                }
            }
            if survey.stored.iter().any(|(_, stored)| stored.complete_at.is_some()) {
                break;
            }
        }
        survey
    }

    /// Returns the host with the newest complete results, or else the one with the most rows.
    fn select(&self, owner: NodeId) -> (NodeId, Option<Notice>) {
        let rank = |(node, stored): &&(NodeId, StoredScan)| {
            (stored.complete_at, if stored.complete_at.is_some() { 0 } else { stored.rows }, *node == owner)
        };
        let is_other_silent = self.silent.iter().any(|node| *node != owner);
        let has_moved = self.stored.iter().any(|(node, stored)| *node != owner && stored.rows > 0);
        match self.stored.iter().max_by_key(rank).map(|(best, stored)| (*best, stored.complete_at)) {
            Some((best, Some(at))) if best != owner => (best, Some(Notice::Earlier(at))),
            Some((_, Some(_))) => (owner, is_other_silent.then_some(Notice::Unconfirmed)),
            Some((best, None)) if has_moved => (best, Some(Notice::Incomplete)),
            _ => (owner, (is_other_silent || self.has_lost_host).then_some(Notice::Incomplete)),
        }
    }
}

/// Returns whether the agent was on a host that is removed now, and has not had the time to send everything again.
fn has_lost_host(control: &Control, agent: &Agent) -> bool {
    let mut returned_at = None;
    for (owner, at) in agent.history.newest_first().filter_map(|transition| Some((transition.owner?, transition.at))) {
        if control.is_removed_node(owner) {
            return returned_at.is_none_or(|at| control.clock().since(at) < RESCAN_TIME);
        }
        returned_at = Some(at);
    }
    false
}

impl Notice {
    fn text(&self, source: &Node, silent: &[&str]) -> String {
        let source = &source.name;
        let text = match self {
            Self::Earlier(at) => {
                let at = ApiTimestamp::seconds(Timestamp::from_secs(*at));
                format!("The agent has moved. These results are from {source}, where they were complete at {at}.")
            }
            Self::Unconfirmed => format!("These results are from {source}."),
            Self::Incomplete => {
                format!("These results from {source} may be incomplete: the agent may have sent some to another host.")
            }
        };
        if silent.is_empty() {
            text
        } else {
            format!("{text} No reply came from {}, which may have newer ones.", silent.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the selection for an agent on node 1. Each host has its rows and the time at which they were complete.
    fn select(hosts: &[(u64, u64, Option<u64>)], silent: &[u64]) -> (u64, Option<Notice>) {
        let stored =
            hosts.iter().map(|&(node, rows, complete_at)| (NodeId::new(node), StoredScan { rows, complete_at }));
        let silent = silent.iter().copied().map(NodeId::new).collect();
        let survey = Survey { stored: stored.collect(), silent, has_lost_host: false };
        let (node, notice) = survey.select(NodeId::new(1));
        (node.get(), notice)
    }

    #[test]
    fn newest_complete_results_are_selected() {
        assert_eq!(select(&[(1, 2, None), (2, 20, Some(100))], &[]), (2, Some(Notice::Earlier(100))));
        assert_eq!(
            select(&[(1, 20, Some(50)), (2, 9, Some(100))], &[]),
            (2, Some(Notice::Earlier(100))),
            "it came back"
        );
        assert_eq!(select(&[(1, 9, Some(200)), (2, 20, Some(100))], &[]), (1, None), "files were deleted");
        assert_eq!(select(&[(1, 9, Some(200))], &[2]), (1, Some(Notice::Unconfirmed)));
    }

    #[test]
    fn results_of_a_removed_host_are_missed_until_they_are_complete() {
        let notice = |complete_at| {
            let stored = vec![(NodeId::new(1), StoredScan { rows: 0, complete_at })];
            Survey { stored, silent: Vec::new(), has_lost_host: true }.select(NodeId::new(1)).1
        };
        assert_eq!([notice(None), notice(Some(100))], [Some(Notice::Incomplete), None]);
    }

    #[test]
    fn results_that_were_never_complete_have_a_notice_after_a_move() {
        assert_eq!(select(&[(1, 2, None), (2, 20, None)], &[]), (2, Some(Notice::Incomplete)));
        assert_eq!(select(&[(1, 0, None), (3, 0, None)], &[2]), (1, Some(Notice::Incomplete)), "its host was lost");
        assert_eq!(select(&[(1, 2, None), (2, 0, None)], &[]), (1, None), "the agent has never moved");
        assert_eq!(select(&[(2, 0, None)], &[1]), (1, None), "its only host replies slowly");
        assert_eq!(select(&[], &[]), (1, None), "no node runs on the host of its manager");
    }
}
