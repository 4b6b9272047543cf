//! Moves agents to other nodes while this node has more than its share, has agents of a node that has restarted, or
//! cannot raise alerts.
//!
//! Each node decides from the replicated number of agents, so no node coordinates the others. An agent chooses the next
//! node from its own configuration. That node may have too many agents itself, and then moves some of them again.
//!
//! An agent with slow retries would drop log lines during a move, so it stays unless this node is about to lose its events.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use muster_control::{
    AgentId, Change, Control, Departure, Epoch, MaintainNodes, MaintenanceStep, Node, NodeId, Timestamp,
};
use muster_raft::Replica;
use muster_wazuh::v4::ServerList;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::analysis_outage::{self, Failover};
use super::refused_agents::RefusedAgents;
use super::server_list;
use crate::v4::config::AgentsConfig;
use crate::v4::drain::{check_timer, sessions};
use crate::v4::floating::FloatingConnections;
use crate::v4::session::{Input, SessionManagerHandle};

/// Delay of the next check if no agent can move.
const STUCK_DELAY: Duration = Duration::from_secs(10);

/// Time in which an agent finds another node. With default settings, it needs 50 s.
const MOVE_TIMEOUT: Duration = Duration::from_secs(120);

/// Time after which this node may move an agent again. An agent that knows only some of the nodes therefore does not
/// move back and forth.
const REPEAT_DELAY: Duration = Duration::from_secs(3600);

/// The same time for an agent behind a balancer while the analysis daemon is down. It is never refused, so an attempt costs
/// only a reconnect.
const OUTAGE_REPEAT_DELAY: Duration = Duration::from_secs(600);

/// Largest number of agents that are asked for their servers in addition to a group.
const MAX_SPARE_CANDIDATES: usize = 500;

/// Moves agents above the share of this node, those that return to another node, and all during a long outage of the
/// analysis daemon.
pub(crate) struct Rebalance {
    replica: Replica,
    manager: SessionManagerHandle,
    refused: Arc<RefusedAgents>,
    floating: Arc<FloatingConnections>,
    config: AgentsConfig,
    /// Agents that look for another node, with the epoch of the session that they leave.
    moving: HashMap<AgentId, (Epoch, Instant)>,
    /// Agents that this node has tried to move, with the time from which it may try again.
    tried: HashMap<AgentId, Instant>,
    /// Start of the rebalance that a client has ordered. It tries each agent once, so that it ends however long a pass takes.
    ordered_since: Option<Instant>,
    /// Agents without a usable reply to their first request.
    silent: HashSet<AgentId>,
    /// Start of the node that started last. Each start changes the distribution, so all agents may move again.
    last_start: Timestamp,
    /// How all agents have to move, if this node cannot raise alerts.
    failover: Option<Failover>,
    /// The most urgent failover of the current outage. The failover pauses while no node can take the agents.
    begun_failover: Option<Failover>,
    /// Time of the next group.
    next: Instant,
    /// Time of the next search for agents that return to another node.
    next_search: Instant,
    /// Number of further agents to ask for the next group. It grows while the agents that were asked cannot move.
    spare_candidates: usize,
    /// Numbers of agents that moved and that stayed, since the last message in the log.
    results: (usize, usize),
}

impl Rebalance {
    /// Creates the task state.
    pub(crate) fn new(
        replica: Replica,
        manager: SessionManagerHandle,
        refused: Arc<RefusedAgents>,
        floating: Arc<FloatingConnections>,
        config: AgentsConfig,
    ) -> Self {
        Self {
            replica,
            manager,
            refused,
            floating,
            config,
            moving: HashMap::new(),
            tried: HashMap::new(),
            ordered_since: None,
            silent: HashSet::new(),
            last_start: Timestamp::default(),
            failover: None,
            begun_failover: None,
            next: Instant::now(),
            next_search: Instant::now(),
            spare_candidates: 0,
            results: (0, 0),
        }
    }

    /// Checks the number of agents at every interval until `stop`.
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
        let view = self.replica.view();
        let control = &view.control;
        let here = self.replica.node_id();
        self.settle(control);
        self.check_analysis(control);
        let connected = control.agents().session_count(here);
        let ordered = control.node(here).and_then(|node| node.keeps);
        self.ordered_since = ordered.map(|_| self.ordered_since.unwrap_or_else(Instant::now));
        // Agents choose their next node, so they could reach one that raises no alerts.
        let may_rebalance = self.config.rebalance && !control.nodes().any(|node| self.is_worse(node));
        let keeps = match ordered {
            _ if self.failover.is_some() => 0,
            Some(keeps) => keeps as usize,
            None if may_rebalance => connected - control.surplus_agents(here),
            None => connected,
        };
        let surplus = connected.saturating_sub(keeps + self.moving.len());
        // Other nodes do not rebalance while this one raises no alerts, so in a hurry it takes the whole limit.
        let is_urgent = self.failover == Some(Failover::AtOnce);
        let nodes = if is_urgent { 1 } else { control.nodes().filter(|node| node.lease_until.is_some()).count() };
        let has_leader = self.replica.status().leader.is_some();
        let allowed = allowed(control.absences_left(0), nodes, has_leader).saturating_sub(self.moving.len());
        // Restarts change the distribution.
        let has_to_wait = allowed == 0
            || Instant::now() < self.next
            || (!is_urgent && control.nodes().any(|node| node.restart.is_some()));
        if surplus > 0 && has_to_wait {
            return; // without a look at the agents, because this can take minutes
        }
        let is_balancing = surplus > 0 || ordered.is_some();
        let most = allowed.min(self.per_second() as usize).min(if is_balancing { surplus } else { usize::MAX });
        let agents = if is_balancing {
            self.candidates(control, most, false)
        } else if has_to_wait || !self.is_time_to_return(control) {
            Vec::new()
        } else {
            let returning = self.candidates(control, most, true);
            if returning.is_empty() {
                self.next_search = Instant::now() + STUCK_DELAY;
            }
            returning
        };
        if agents.is_empty() {
            if surplus > 0 && ordered.is_none() {
                self.next = Instant::now() + STUCK_DELAY; // the remaining agents cannot move
            }
            if self.moving.is_empty() {
                self.finish(ordered.is_some()).await;
            }
            return;
        }
        self.move_agents(agents, most, control).await;
    }

    /// Decides whether all agents have to move.
    fn check_analysis(&mut self, control: &Control) {
        let (here, grace) = (self.replica.node_id(), self.config.failover_after);
        self.failover = analysis_outage::failover(control, here, grace, |node| self.replica.health(node));
        if self.failover > self.begun_failover {
            let with_slow_agents = self.failover == Some(Failover::AtOnce);
            tracing::warn!(
                with_slow_agents,
                "this host cannot raise alerts, moving the agents that have another server"
            );
            // An earlier attempt to move an agent is no reason to keep it now.
            self.tried.retain(|agent, _| self.moving.contains_key(agent));
            (self.begun_failover, self.next) = (self.failover, Instant::now());
        } else if self.begun_failover.is_some() && self.replica.health(here).analysis_outage().is_none() {
            self.begun_failover = None;
            self.moving.drain().for_each(|(agent, _)| self.refused.accept(agent));
        }
    }

    fn is_worse(&self, other: &Node) -> bool {
        analysis_outage::is_worse(self.replica.node_id(), other, |node| self.replica.health(node))
    }

    /// Returns how many agents move per second.
    fn per_second(&self) -> u32 {
        match self.failover {
            Some(Failover::AtOnce) => u32::try_from(self.config.drain_at_once).unwrap_or(u32::MAX),
            Some(Failover::Gradual) | None => self.config.rebalance_per_second,
        }
    }

    /// Returns whether agents may return to their nodes now. They wait for the end of all restarts, because an operator
    /// may restart one node after the other.
    fn is_time_to_return(&self, control: &Control) -> bool {
        let delay = self.config.return_after;
        if delay.is_zero() {
            return false;
        }
        let now = self.replica.now();
        let back_at =
            |node: &Node| analysis_outage::recovered_at(control, node.id).unwrap_or_default().max(node.started_at);
        let is_settled = |node: &Node| match node.lease_until {
            Some(_) => now.since(back_at(node)) >= delay.into(),
            None => node.is_switched_off(now),
        };
        let may_expect_agents = |node: &Node| now.since(back_at(node)) <= Departure::RETURN_LIMIT;
        Instant::now() >= self.next_search && control.nodes().all(is_settled) && control.nodes().any(may_expect_agents)
    }

    /// Returns agents of this node that it has not tried to move: `most`, and some spare ones. Those that return to
    /// another node come first.
    fn candidates(&mut self, control: &Control, most: usize, only_returning: bool) -> Vec<(AgentId, Epoch)> {
        if most == 0 {
            return Vec::new();
        }
        let last_start = control.nodes().map(|node| node.started_at).max().unwrap_or_default();
        if std::mem::replace(&mut self.last_start, last_start) != last_start {
            self.tried.clear();
        }
        let checked_at = self.ordered_since.filter(|_| self.failover.is_none()).unwrap_or_else(Instant::now);
        self.tried.retain(|_, again_at| checked_at < *again_at);
        let now = self.replica.now();
        // A node that rebalances by itself would send the agents away again.
        let has_room = |node: &NodeId| !self.config.rebalance || control.surplus_agents(*node) == 0;
        let usable = control.nodes().filter(|node| !self.is_worse(node));
        let targets: Vec<NodeId> = usable.map(|node| node.id).filter(has_room).collect();
        let is_returning = |(agent, _): &&(AgentId, Epoch)| {
            let departure = control.agents().get(*agent).and_then(|agent| agent.departure.as_deref());
            departure.is_some_and(|left| targets.contains(&left.node) && control.is_return_due(left, now))
        };
        let sessions = sessions(control, &self.replica);
        let untried = || sessions.iter().filter(|(agent, _)| !self.tried.contains_key(agent));
        let others = untried().take_while(|_| !only_returning).filter(|session| !is_returning(session));
        untried().filter(is_returning).chain(others).take(most + self.spare_candidates).copied().collect()
    }

    /// Asks the candidates for their servers. Makes at most `most` of them connect again, and refuses these until they use
    /// another node.
    async fn move_agents(&mut self, candidates: Vec<(AgentId, Epoch)>, most: usize, control: &Control) {
        let (now, ids) = (Instant::now(), Vec::from_iter(candidates.iter().map(|(agent, _)| *agent)));
        let lists = server_list::ask(&self.manager, ids).await;
        let (mut leaving, mut staying) = (Vec::new(), 0);
        for (agent, epoch) in candidates {
            // The next group asks the agent again, because the agent or this node may only have paused.
            if !lists.contains_key(&agent) && self.silent.insert(agent) {
                continue;
            }
            self.silent.remove(&agent);
            let Some(list) = lists.get(&agent).filter(|list| self.may_move(agent, list, control)) else {
                self.tried.insert(agent, now + REPEAT_DELAY);
                staying += 1;
                continue;
            };
            if leaving.len() == most {
                continue;
            }
            // A single server may be a balancer, which leads to another node without a refusal.
            if list.only().is_none() {
                self.refused.refuse(agent, list.attempts);
            }
            let is_repeated_soon = list.only().is_some() && self.failover.is_some();
            self.tried.insert(agent, now + if is_repeated_soon { OUTAGE_REPEAT_DELAY } else { REPEAT_DELAY });
            self.moving.insert(agent, (epoch, Instant::now()));
            leaving.push(agent);
        }
        self.results.1 += staying;
        self.spare_candidates = (2 * (staying + self.silent.len())).min(MAX_SPARE_CANDIDATES);
        self.next = now + Duration::from_secs(1) * u32::try_from(leaving.len()).unwrap_or(u32::MAX) / self.per_second();
        self.manager.send(Input::Reconnect(leaving)).await;
    }

    /// Returns whether an agent can reach another node, and loses no log lines on its way. Only a node that is about to
    /// lose events itself accepts a slow move.
    fn may_move(&self, agent: AgentId, list: &ServerList, control: &Control) -> bool {
        let here = control.node(self.replica.node_id()).map(|node| node.address.as_str());
        // The agent's next server may be a lost host, and an attempt there takes minutes.
        let is_down = |node: &Node| node.lease_until.is_none() && !control.is_witness(node.id);
        match list.only() {
            _ if list.has_udp => false,
            // An agent on a floating address moves with that address.
            Some(_) if self.floating.has(agent) => false,
            Some(server) => self.failover.is_none() || Some(server.address.as_str()) != here,
            None if self.failover == Some(Failover::AtOnce) => true,
            None => list.moves_quickly() && !control.nodes().any(is_down),
        }
    }

    /// Removes the agents that have a new session, on any node, and those that need too long.
    fn settle(&mut self, control: &Control) {
        let here = self.replica.node_id();
        let Self { moving, refused, tried, begun_failover, results: (moved, stayed), .. } = self;
        moving.retain(|agent, (epoch, since)| {
            let record = control.agents().get(*agent);
            if record.is_some_and(|record| record.epoch == *epoch) && since.elapsed() < MOVE_TIMEOUT {
                return true;
            }
            refused.accept(*agent);
            let has_moved = record.and_then(|record| record.session_node()).is_some_and(|node| node != here);
            if has_moved {
                *moved += 1;
                if begun_failover.is_some() {
                    tried.remove(agent); // after a restart, it may choose this node again
                }
            } else {
                *stayed += 1;
            }
            false
        });
    }

    /// Logs the result, and reports that the order of a client is done.
    async fn finish(&mut self, is_ordered: bool) {
        self.silent.clear();
        let (moved, stayed) = std::mem::take(&mut self.results);
        if moved + stayed > 0 {
            tracing::info!(moved, stayed, "agents moved to other nodes");
        }
        if is_ordered {
            let end = MaintainNodes::new(vec![self.replica.node_id()], MaintenanceStep::EndRebalance);
            if let Err(error) = self.replica.propose(Change::MaintainNodes(end)).await {
                tracing::debug!(%error, "end of the rebalance not committed, retrying");
            }
        }
    }
}

/// Returns how many agents may look for another node at the same time, if `absences` more agents of the cluster may be
/// absent.
///
/// Other nodes may move agents too. All of them together stay within the limit. Without a leader, no other node could
/// accept the agents.
fn allowed(absences: usize, nodes: usize, has_leader: bool) -> usize {
    if has_leader { absences.div_ceil(nodes.max(1)) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_share_the_move_limit_and_need_a_leader() {
        assert_eq!(
            [(20, 3), (1, 3), (0, 3), (4, 0)].map(|(absences, nodes)| allowed(absences, nodes, true)),
            [7, 1, 0, 4]
        );
        assert_eq!(allowed(20, 3, false), 0);
    }
}
