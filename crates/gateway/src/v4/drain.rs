//! Moves the agents of this node to other nodes while the cluster state marks the node as draining.
//!
//! An agent returns to its current server as long as this server accepts connections (`docs/internals/agent-protocol.md`, section
//! 6.5). Therefore the ports close first. Then the agents get reconnect commands in groups, which limits the load on
//! the other nodes. At most a third of all agents looks for another node at the same time. Agents that remain at the end
//! lose their sessions and connections. The drain does not wait for agents whose connection had closed before it.
//!
//! A witness marks itself as draining. So no node counts on it for agents. A node without a manager is a witness too, while
//! another node has one.

use std::collections::HashMap;
use std::time::Duration;

use muster_control::{
    AgentId, Change, CloseCause, CloseSession, CloseSessions, CommandKind, Control, DrainNode, Epoch, IssueCommand,
    NodeId, Outcome, Selector,
};
use muster_raft::Replica;
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::port::is_draining;
use crate::v4::config::AgentsConfig;

/// Interval between checks whether agents have to move.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Delay of the next check if no further agent may leave now. Each check reads all agents of this node.
const BLOCKED_DELAY: Duration = Duration::from_secs(1);

/// Lifetime of an unwritten reconnect command.
const COMMAND_LIFETIME: Duration = Duration::from_secs(120);

/// Whether the ports of this node accept agents.
pub(crate) type PortGate = watch::Receiver<bool>;

/// Moves agents to other nodes.
pub(crate) struct Drain {
    replica: Replica,
    config: AgentsConfig,
    is_witness: bool,
    gate: watch::Sender<bool>,
    /// Sessions whose agents got a reconnect command, and when.
    notified: HashMap<AgentId, (Epoch, Instant)>,
    /// Time of the next reconnect command, or of the end of the remaining sessions.
    next: Option<Instant>,
}

impl Drain {
    /// Creates the task state, and the gate that the ports follow.
    pub(crate) fn new(replica: Replica, config: AgentsConfig, is_witness: bool) -> (Self, PortGate) {
        let (gate, is_open) = watch::channel(!is_draining(&replica));
        (Self { replica, config, is_witness, gate, notified: HashMap::new(), next: None }, is_open)
    }

    /// Checks the drain state at every interval until `stop`.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut checks = check_timer();
        let run = async {
            loop {
                checks.tick().await;
                self.check().await;
            }
        };
        stop.run_until_cancelled(run).await;
    }

    async fn check(&mut self) {
        let drains = is_draining(&self.replica);
        if self.gate.send_if_modified(|is_open| std::mem::replace(is_open, !drains) == drains) {
            tracing::info!(drains, "drain state changed");
        }
        if !drains {
            self.notified.clear();
            self.next = None;
            if self.is_witness || self.replica.view().control.is_witness(self.replica.node_id()) {
                self.drain_witness().await;
            }
            return;
        }
        if self.next.is_some_and(|next| Instant::now() < next) {
            return;
        }
        let view = self.replica.view();
        if view.control.absences_left(0) == 0 {
            return; // this needs no look at the agents
        }
        let connected = sessions(&view.control, &self.replica);
        let notified_at = |(agent, epoch): &(AgentId, Epoch)| {
            self.notified.get(agent).filter(|(notified, _)| notified == epoch).map(|(_, at)| *at)
        };
        let mut remaining: Vec<_> =
            connected.iter().filter(|session| notified_at(session).is_none()).copied().collect();
        if !remaining.is_empty() {
            // An agent that finds no other node within this time does not delay the others.
            let is_leaving = |at: Instant| at.elapsed() < self.config.drain_within;
            let leaving = connected.iter().filter_map(notified_at).filter(|at| is_leaving(*at)).count();
            let most = self.config.drain_at_once.min(view.control.absences_left(leaving));
            if most == 0 {
                self.next = Some(Instant::now() + BLOCKED_DELAY);
                return;
            }
            let is_last = remaining.len() <= most;
            remaining.truncate(most);
            if self.send_reconnect(remaining).await {
                self.next =
                    Some(Instant::now() + if is_last { self.config.drain_within } else { self.config.drain_pause });
            }
        } else if !connected.is_empty() {
            self.end_sessions(&connected).await;
            self.next = Some(Instant::now() + self.config.drain_within);
        }
    }

    /// Marks this witness as draining, as soon as the cluster allows it. The next check repeats a failed attempt.
    async fn drain_witness(&self) {
        let (control, node) = (self.replica.view().control, self.replica.node_id());
        let is_voter = self.replica.status().members.iter().any(|member| member.node_id == node && member.is_voter);
        // The leader promotes a draining learner only if it knows that the learner is a witness.
        let can_vote = is_voter || control.is_witness(node);
        if can_vote
            && control.node(node).is_some()
            && has_other_node(&control, node)
            && let Err(error) = self.replica.propose(Change::DrainNode(DrainNode { node, drains: true })).await
        {
            tracing::debug!(%error, "witness not marked as draining, retrying");
        }
    }

    /// Sends a reconnect command to agents. Returns `false` if the cluster does not accept it. The next check sends it
    /// again.
    async fn send_reconnect(&mut self, sessions: Vec<(AgentId, Epoch)>) -> bool {
        let agents = Selector::Agents(sessions.iter().map(|(agent, _)| *agent).collect());
        let command = IssueCommand::new(CommandKind::Reconnect, agents, None, COMMAND_LIFETIME.into());
        let why = match self.replica.propose(Change::IssueCommand(command)).await.map(|proposed| proposed.outcome) {
            Ok(Outcome::Refused(refusal)) => refusal.to_string(),
            Ok(_) => {
                let now = Instant::now();
                self.notified.extend(sessions.into_iter().map(|(agent, epoch)| (agent, (epoch, now))));
                return true;
            }
            Err(error) => error.to_string(),
        };
        tracing::warn!(why, "reconnect command failed, agents stay on this node");
        false
    }

    /// Ends the sessions of the remaining agents. They cannot reconnect to this node, and messages on their old
    /// connections have no effect.
    async fn end_sessions(&self, sessions: &[(AgentId, Epoch)]) {
        tracing::warn!(left = sessions.len(), "drain timeout reached, ending the remaining agent sessions");
        let close = |&(agent, epoch): &(AgentId, Epoch)| CloseSession {
            agent,
            epoch,
            cause: CloseCause::Drained,
            keepalive_at: None,
        };
        for batch in sessions.chunks(self.config.batch_limit) {
            let change = Change::CloseSessions(CloseSessions { closes: batch.iter().map(close).collect() });
            if let Err(error) = self.replica.propose(change).await {
                return tracing::warn!(%error, "agent sessions not ended, retrying later");
            }
        }
    }
}

/// Returns the timer for the checks of a drain or a rebalance.
pub(crate) fn check_timer() -> Interval {
    let mut timer = interval(CHECK_INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    timer
}

/// Returns whether another node accepts agents.
fn has_other_node(control: &Control, here: NodeId) -> bool {
    control.nodes().any(|node| node.id != here && node.lease_until.is_some() && node.draining_since.is_none())
}

/// Returns the sessions of this node, except for those whose connection is lost: their agents cannot be moved.
pub(crate) fn sessions(control: &Control, replica: &Replica) -> Vec<(AgentId, Epoch)> {
    let agents = control.agents();
    let connected = |agent| agents.get(agent).filter(|record| !record.has_lost_connection());
    let epoch = |agent| Some((agent, connected(agent)?.session.as_ref()?.epoch));
    agents.with_session_on(replica.node_id()).filter_map(epoch).collect()
}
