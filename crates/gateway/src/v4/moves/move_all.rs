//! Moves all agents to other nodes before this node stops, a third of the fleet at a time.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use muster_control::{AgentId, Control, Epoch};
use muster_raft::Replica;
use tokio::time::{Instant, sleep, timeout};

use super::server_list::ServerList;
use super::single_servers::{Decision, Session, SingleServers};
use crate::v4::drain::{has_other_node, sessions};
use crate::v4::session::{Input, SessionManagerHandle};

/// Interval of the checks whether more agents can leave.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Time for which agents wait for a leader, without which no other node could accept them. It covers an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Moves the agents of a node whose ports are closed.
///
/// If all of them may be absent at the same time, it does not wait for them: some find the node again after its restart,
/// sooner than another node.
pub(crate) struct MoveAll {
    replica: Replica,
    manager: SessionManagerHandle,
    /// Largest number of agents in one group.
    at_once: usize,
    /// Number of agents that could leave at the last check.
    allowed_before: usize,
    /// Time since which there is no leader.
    leaderless_since: Option<Instant>,
    /// Agents whose servers are unknown.
    waiting: Vec<Session>,
    /// Agents that can leave as soon as others are connected again.
    movable: Vec<Session>,
    /// Agents that know only one server.
    single: SingleServers,
    /// Sessions whose agents have to connect again.
    leaving: HashMap<AgentId, Epoch>,
    /// Agents without another node. They keep their connection until the end.
    staying: HashSet<AgentId>,
    /// Number of agents that had to connect again.
    notified: usize,
}

impl MoveAll {
    /// Creates the state for the agents of this node. Within 200 ms, at most `at_once` agents leave.
    pub(crate) fn new(replica: Replica, manager: SessionManagerHandle, at_once: usize) -> Self {
        Self {
            replica,
            manager,
            at_once: at_once.div_ceil(2),
            allowed_before: 0,
            leaderless_since: None,
            waiting: Vec::new(),
            movable: Vec::new(),
            single: SingleServers::default(),
            leaving: HashMap::new(),
            staying: HashSet::new(),
            notified: 0,
        }
    }

    /// Returns when no agent has to wait for others, or after `within`.
    pub(crate) async fn run(mut self, within: Duration) {
        let moved = timeout(within, async {
            self.manager.send(Input::Stopping).await;
            while self.move_group().await {
                sleep(CHECK_INTERVAL).await;
            }
        });
        if moved.await.is_err() {
            tracing::warn!("no time left to move the remaining agents, they have to fail over by themselves");
        } else if self.notified > 0 {
            tracing::info!(moving = self.notified, staying = self.staying.len(), "agents look for another node");
        }
    }

    /// Moves the next agents. Returns whether others have to wait for them.
    async fn move_group(&mut self) -> bool {
        let view = self.replica.view();
        let control = &view.control;
        let has_leader = self.replica.status().leader.is_some();
        let is_working = has_leader_soon(has_leader, &mut self.leaderless_since, Instant::now());
        if !is_working || !has_other_node(control, self.replica.node_id()) {
            return false; // no node could accept the agents
        }
        self.update(control);
        // The state can contain the new session of an agent before the ack reaches the agent. So an agent counts as
        // connected only after two checks.
        let allowed_now = control.absences_left(self.leaving.len());
        let (left, allowed) = (self.left(), allowed_now.min(self.allowed_before));
        self.allowed_before = allowed_now;
        if left == 0 || allowed == 0 || !has_leader {
            return left > 0;
        }
        if left <= allowed {
            self.movable.append(&mut self.waiting);
            self.movable.extend(self.single.take_waiting());
        }
        let most = allowed.min(self.at_once);
        let group = if self.movable.is_empty() {
            // The others can leave only if these agents find another node.
            let candidates = first(&mut self.waiting, most);
            self.with_another_node(candidates, control).await
        } else {
            first(&mut self.movable, most)
        };
        self.notified += group.len();
        self.allowed_before = allowed_now - group.len();
        self.manager.send(Input::Reconnect(group.iter().map(|(agent, _)| *agent).collect())).await;
        self.leaving.extend(group);
        self.left() > 0
    }

    /// Compares the lists with the state. It reads only the agents that are leaving, and all agents of this node once.
    fn update(&mut self, control: &Control) {
        let here = self.replica.node_id();
        self.leaving.retain(|agent, epoch| control.agents().get(*agent).is_some_and(|agent| agent.holds(*epoch)));
        let has_moved = |agent| {
            let node = control.agents().get(agent).and_then(|agent| agent.session_node());
            node.is_some_and(|node| node != here)
        };
        let [following, without] = self.single.settle(has_moved, Instant::now());
        self.movable.extend(following);
        self.staying.extend(without.into_iter().map(|(agent, _)| agent));
        if self.left() == 0 && control.agents().connection_count(here) > self.leaving.len() + self.staying.len() {
            let Self { leaving, staying, .. } = self;
            let is_new = |(agent, epoch): &Session| leaving.get(agent) != Some(epoch) && !staying.contains(agent);
            self.waiting = sessions(control, &self.replica).into_iter().filter(is_new).collect();
        }
    }

    /// Returns the number of agents that have to leave and were not notified yet.
    fn left(&self) -> usize {
        self.waiting.len() + self.movable.len() + self.single.waiting()
    }

    /// Returns the agents that can connect to another node. The others stay, or wait until one of them has tried their only
    /// server.
    async fn with_another_node(&mut self, agents: Vec<Session>, control: &Control) -> Vec<Session> {
        let ids = agents.iter().map(|(agent, _)| *agent).collect();
        let mut known: HashMap<_, _> = ServerList::of_agents(&self.manager, ids).await.into_iter().collect();
        let here = control.node(self.replica.node_id()).map(|node| node.address.as_str());
        let (mut movable, now) = (Vec::new(), Instant::now());
        for session in agents {
            let decision = match known.remove(&session.0).map(|servers| servers.only) {
                None => Decision::Stay,
                Some(None) => Decision::Leave,
                Some(Some(server)) if Some(server.as_str()) == here => Decision::Stay,
                Some(Some(server)) => self.single.decide(server, session, now),
            };
            match decision {
                Decision::Leave => movable.push(session),
                Decision::Wait => {}
                Decision::Stay => _ = self.staying.insert(session.0),
            }
        }
        movable
    }
}

/// Removes and returns the first sessions, at most `most`.
fn first(sessions: &mut Vec<Session>, most: usize) -> Vec<Session> {
    sessions.drain(..most.min(sessions.len())).collect()
}

/// Returns whether the cluster has a leader, or may have one after an election. `since` stores when it lost the last one.
fn has_leader_soon(has_leader: bool, since: &mut Option<Instant>, now: Instant) -> bool {
    if has_leader {
        *since = None;
        return true;
    }
    now.duration_since(*since.get_or_insert(now)) < ELECTION_TIMEOUT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_wait_for_an_election_but_not_for_a_lost_majority() {
        let (began, step, mut since) = (Instant::now(), ELECTION_TIMEOUT / 2, None);
        let mut is_working = |steps: u32, has_leader| has_leader_soon(has_leader, &mut since, began + step * steps);
        assert!(is_working(0, true));
        assert!(is_working(1, false) && is_working(2, false), "an election");
        assert!(is_working(2, true));
        assert!(is_working(3, false) && is_working(4, false), "another one");
        assert!(!is_working(5, false), "the majority is lost");
    }
}
