//! Rolling restarts: nodes restart one at a time, so that a majority stays available where this is possible.
//!
//! The log contains the ordered restarts. The leader restarts one node after the other, and itself last. Before each
//! restart it waits until the agents of the former nodes are connected again. If the leadership changes, the new leader
//! continues. If a node does not come back, or another one that is needed does not run, it cancels the remaining restarts.
//! It skips a learner that has stopped before its turn.
//!
//! If the order includes the upstream managers, [`managers`] restarts them before the first node.

mod managers;

use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_control::{Change, Control, MaintainNodes, MaintenanceStep, NodeId, Timestamp};
use muster_raft::{NodeRpcHandler, Replica};
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::routes::cluster::rolling_restart::planner::{Orders, Step, next_step};
use crate::routes::cluster::rolling_restart::{REQUEST_TIMEOUT, RestartMessage, node_rpc};
use crate::routes::relay::is_up;

/// Interval between two steps.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Time limit for running nodes to become available before the next restart.
const AVAILABLE_TIMEOUT: Duration = Duration::from_secs(180);

/// Restarts this process on request, and other nodes while this node leads. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RollingRestart {
    app: Arc<App>,
    replica: Replica,
}

/// Progress of this leader, for its log and its timeouts.
#[derive(Default)]
struct Progress {
    /// Time since which the next restart waits for other nodes.
    blocked_since: Option<Instant>,
    /// Nodes that the log names as the cause.
    blocked_by: Vec<NodeId>,
    /// Whether the log says that the next restart waits for agents.
    is_waiting: bool,
}

impl Progress {
    /// Waits for nodes, and logs them when they change.
    ///
    /// # Errors
    /// After [`AVAILABLE_TIMEOUT`], the reason why the remaining restarts must be cancelled.
    fn await_nodes(&mut self, nodes: Vec<NodeId>, control: &Control) -> Result<(), String> {
        let since = *self.blocked_since.get_or_insert_with(Instant::now);
        if since.elapsed() > AVAILABLE_TIMEOUT {
            return Err(format!("not available: {}", control.node_labels(&nodes)));
        }
        if self.blocked_by != nodes {
            tracing::warn!(
                nodes = control.node_labels(&nodes),
                "nodes are not available yet, the next node waits with its restart"
            );
            self.blocked_by = nodes;
        }
        Ok(())
    }
}

impl RollingRestart {
    /// Creates the handler.
    pub(crate) fn new(app: Arc<App>) -> Self {
        Self { replica: app.replica().clone(), app }
    }

    /// Restarts nodes whenever this node leads and restarts are ordered.
    pub(crate) async fn run(self) {
        let mut progress = Progress::default();
        loop {
            sleep(POLL_INTERVAL).await; // also gives the client time to receive its response
            if !self.is_in_charge() {
                progress = Progress::default();
            } else if let Err(why) = self.advance(&mut progress).await {
                self.cancel(&why).await;
            }
        }
    }

    /// Returns whether restarts are ordered and this node leads.
    fn is_in_charge(&self) -> bool {
        let control = self.replica.view().control;
        (!orders(&control).is_empty() || managers::next(&control).is_some()) && self.replica.leads()
    }

    /// Takes the next step.
    ///
    /// # Errors
    /// The reason why the remaining restarts must be cancelled.
    async fn advance(&self, progress: &mut Progress) -> Result<(), String> {
        let Ok(view) = self.replica.read().await else { return Ok(()) };
        let Ok(group) = self.replica.group(Instant::now() + REQUEST_TIMEOUT).await else { return Ok(()) };
        let here = self.replica.node_id();
        if group.leader != here {
            return Ok(());
        }
        let control = &view.control;
        if let Some(node) = managers::next(control) {
            *progress = Progress::default();
            managers::advance(&self.app, node).await;
            return Ok(());
        }
        let orders = orders(control);
        match next_step(control, &group.members, &orders, here) {
            None => {}
            Some(Step::AwaitNodes(nodes)) => return progress.await_nodes(nodes, control),
            Some(Step::AwaitAgents { returning }) => {
                progress.blocked_since = None;
                let was_waiting = std::mem::replace(&mut progress.is_waiting, true);
                if !was_waiting {
                    tracing::info!(returning, "agents of a restarted node are not connected yet, the next node waits");
                }
            }
            Some(Step::Begin { node, gone }) => {
                let ordered_at = orders.values().map(|order| order.ordered_at).min().unwrap_or_default();
                if let Some(silent) = self.silent_node(control, ordered_at, node).await {
                    return progress.await_nodes(vec![silent], control);
                }
                if gone > 0 {
                    tracing::warn!(gone, "agents of restarted nodes did not connect again, continuing without them");
                }
                if self.propose(vec![node], MaintenanceStep::BeginRestart).await {
                    tracing::info!(peer = control.node_label(node), "restarting node");
                    *progress = Progress::default();
                }
            }
            Some(Step::Restart(node, generation)) => {
                // The message is repeated, because the request or its reply can be lost.
                match RestartMessage::StartAnew(generation.get()).send(&node_rpc(&self.replica), node).await {
                    Ok(refusal) if refusal.is_empty() => {}
                    Ok(refusal) => {
                        return Err(format!("{}: {}", control.node_label(node), String::from_utf8_lossy(&refusal)));
                    }
                    Err(why) => {
                        tracing::debug!(peer = control.node_label(node), %why, "node does not answer restart requests")
                    }
                }
            }
            Some(Step::Skip(node)) => {
                if self.propose(vec![node], MaintenanceStep::CancelRestarts).await {
                    tracing::warn!(peer = control.node_label(node), "learner does not run, its restart is skipped");
                    *progress = Progress::default();
                }
            }
            Some(Step::Cancel(why)) => return Err(why),
        }
        Ok(())
    }

    /// Returns a node that has a lease and does not serve clients: one that restarted, or the `next` one, which may have
    /// just failed.
    async fn silent_node(&self, control: &Control, ordered_at: Timestamp, next: NodeId) -> Option<NodeId> {
        let needed =
            control.nodes().filter(|other| is_up(other) && (other.started_at >= ordered_at || other.id == next));
        let needed: Vec<NodeId> = needed.map(|other| other.id).collect();
        for other in needed {
            if RestartMessage::PROBE.send(&node_rpc(&self.replica), other).await.is_err() {
                return Some(other);
            }
        }
        None
    }

    /// Cancels all restarts, and then logs the reason. From then on, a client can order them again.
    async fn cancel(&self, why: &str) {
        let view = self.replica.view();
        let nodes: Vec<NodeId> = orders(&view.control).into_keys().collect();
        if nodes.is_empty() || self.propose(nodes.clone(), MaintenanceStep::CancelRestarts).await {
            tracing::warn!(
                why,
                nodes = view.control.node_labels(&nodes),
                "node restart failed, remaining restarts cancelled"
            );
        }
    }

    async fn propose(&self, nodes: Vec<NodeId>, step: MaintenanceStep) -> bool {
        let proposed = self.replica.propose(Change::MaintainNodes(MaintainNodes::new(nodes, step))).await;
        if let Err(error) = &proposed {
            tracing::warn!(%error, ?step, "step of the node restarts not committed, retrying");
        }
        proposed.is_ok()
    }
}

fn orders(control: &Control) -> Orders {
    control.nodes().filter_map(|node| Some((node.id, node.restart?))).collect()
}

impl NodeRpcHandler for RollingRestart {
    fn reply(&self, request: Bytes, _: Instant) -> Pin<Box<dyn Future<Output = Bytes> + Send>> {
        let mut refusal = Bytes::new();
        match serde_json::from_slice(&request) {
            Ok(RestartMessage::StartAnew(generation)) if generation == self.replica.generation().get() => {
                if let Err(why) = self.app.config().restart_handler.restart() {
                    refusal = why.into();
                }
            }
            Ok(RestartMessage::StartAnew(_)) => {} // already restarted
            Err(error) => tracing::warn!(%error, "unreadable restart request from another node"),
        }
        Box::pin(ready(refusal))
    }
}
