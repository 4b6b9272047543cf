//! Agents that know only one server. It may be this node, or a balancer that leads to other nodes.
//!
//! The configuration of an agent does not show the difference. Therefore one agent connects again first. If it reaches
//! another node, the others with the same server follow.

use std::collections::HashMap;
use std::time::Duration;

use muster_control::{AgentId, Epoch};
use tokio::time::Instant;

/// Time in which the first agent has to reach another node. A balancer without a check of this node may need a second
/// attempt of the agent, after 10 s with default settings.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Session of an agent that has to leave this node.
pub(super) type Session = (AgentId, Epoch);

/// Servers that are the only ones of some agents, by address.
#[derive(Debug, Default)]
pub(super) struct SingleServers(HashMap<String, SingleServer>);

#[derive(Debug)]
enum SingleServer {
    /// An agent has tried it since this time. The others wait.
    Tried { by: AgentId, since: Instant, waiting: Vec<Session> },
    /// A balancer, which leads to other nodes.
    Balancer,
    /// It leads to no other node.
    ThisNode,
}

/// What an agent does that knows only one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// It connects again.
    Leave,
    /// It waits until another agent has tried the server.
    Wait,
    /// It keeps its connection until this node ends.
    Stay,
}

impl SingleServers {
    /// Decides about an agent whose only server has this address.
    pub(super) fn decide(&mut self, address: String, session: Session, now: Instant) -> Decision {
        match self.0.get_mut(&address) {
            Some(SingleServer::Tried { waiting, .. }) => {
                waiting.push(session);
                Decision::Wait
            }
            Some(SingleServer::Balancer) => Decision::Leave,
            Some(SingleServer::ThisNode) => Decision::Stay,
            None => {
                self.0.insert(address, SingleServer::Tried { by: session.0, since: now, waiting: Vec::new() });
                Decision::Leave
            }
        }
    }

    /// Returns the agents that can follow the first one, and those that have no other node. `has_moved` returns whether an
    /// agent has a session on another node.
    pub(super) fn settle(&mut self, has_moved: impl Fn(AgentId) -> bool, now: Instant) -> [Vec<Session>; 2] {
        let [mut following, mut staying] = [Vec::new(), Vec::new()];
        for server in self.0.values_mut() {
            let SingleServer::Tried { by, since, waiting } = server else { continue };
            if has_moved(*by) {
                following.append(waiting);
                *server = SingleServer::Balancer;
            } else if now.duration_since(*since) >= TRIAL_TIMEOUT {
                staying.append(waiting);
                *server = SingleServer::ThisNode;
            }
        }
        [following, staying]
    }

    /// Returns the number of agents that wait.
    pub(super) fn waiting(&self) -> usize {
        let waiting = |server: &SingleServer| match server {
            SingleServer::Tried { waiting, .. } => waiting.len(),
            SingleServer::Balancer | SingleServer::ThisNode => 0,
        };
        self.0.values().map(waiting).sum()
    }

    /// Removes and returns the agents that wait.
    pub(super) fn take_waiting(&mut self) -> Vec<Session> {
        let mut all = Vec::new();
        for server in self.0.values_mut() {
            if let SingleServer::Tried { waiting, .. } = server {
                all.append(waiting);
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn session(agent: u32) -> Session {
        (AgentId::new(agent), Epoch::new(1))
    }

    #[test]
    fn agents_behind_a_balancer_move_after_the_first_succeeds() {
        let (mut servers, now) = (SingleServers::default(), Instant::now());
        let mut decide = |agent: u32| servers.decide("balancer".to_owned(), session(agent), now);
        assert_eq!([1, 2, 3].map(&mut decide), [Decision::Leave, Decision::Wait, Decision::Wait]);
        assert_eq!(servers.settle(|_| false, now), [vec![], vec![]]);
        assert_eq!(servers.waiting(), 2);
        let has_moved = |agent: AgentId| agent == AgentId::new(1);
        assert_eq!(servers.settle(has_moved, now), [vec![session(2), session(3)], vec![]]);
        assert_eq!(servers.decide("balancer".to_owned(), session(4), now), Decision::Leave);
        assert_eq!(servers.decide("other".to_owned(), session(5), now), Decision::Leave, "it tries another server");
        assert_eq!(servers.waiting(), 0);
    }

    #[test]
    fn agents_stay_if_the_first_one_reaches_no_other_node_in_time() {
        let (mut servers, now) = (SingleServers::default(), Instant::now());
        for agent in [1, 2] {
            servers.decide("192.0.2.1".to_owned(), session(agent), now);
        }
        assert_eq!(servers.settle(|_| false, now + TRIAL_TIMEOUT), [vec![], vec![session(2)]]);
        assert_eq!(servers.decide("192.0.2.1".to_owned(), session(3), now), Decision::Stay);
        assert_eq!(servers.take_waiting(), []);
    }
}
