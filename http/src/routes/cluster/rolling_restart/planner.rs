//! Decides the next step of a rolling restart. It does no IO.

use std::collections::BTreeMap;

use muster_control::{Control, Generation, Millis, Node, NodeId, NodeRestart};
use muster_raft::Member;

use crate::routes::relay::is_up;

/// Time limit for the restart of one node, including the time in which its agents move to other nodes.
const RESTART_TIMEOUT: Millis = Millis::from_secs(300);

/// Largest lag, in log entries, with which a node counts as available.
const MAX_LAG_ENTRIES: u64 = 1000;

/// Ordered restarts by node.
pub(crate) type Orders = BTreeMap<NodeId, NodeRestart>;

/// Next step of a rolling restart.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Wait until these nodes are available.
    AwaitNodes(Vec<NodeId>),
    /// Wait for agents of nodes that restarted.
    AwaitAgents {
        /// Number of these agents.
        returning: usize,
    },
    /// Begin with a node, as soon as those that restarted serve clients again.
    Begin {
        /// The node.
        node: NodeId,
        /// Number of agents that have not connected again in time.
        gone: usize,
    },
    /// Request the restart of this process of a node. The request is repeated until the node has another one.
    Restart(NodeId, Generation),
    /// Cancel the restart of a learner that has stopped before its turn.
    Skip(NodeId),
    /// Cancel the remaining restarts for this reason.
    Cancel(String),
}

/// Returns the next step, or `None` if no restart is ordered. The leader restarts itself last.
pub(crate) fn next_step(control: &Control, members: &[Member], orders: &Orders, leader: NodeId) -> Option<Step> {
    let ordered_at = orders.values().map(|order| order.ordered_at).min()?;
    if let Some((node, began_at)) = orders.iter().find_map(|(node, order)| Some((*node, order.began_at?))) {
        let known = control.node(node)?;
        if control.clock().since(began_at) > RESTART_TIMEOUT || known.is_switched_off(control.clock()) {
            return Some(Step::Cancel(format!("{} did not come back in time", known.name)));
        }
        return Some(Step::Restart(node, known.generation));
    }
    let node = *orders.keys().find(|node| **node != leader).or(orders.keys().next())?;
    let is_learner = members.iter().any(|member| member.node_id == node && !member.is_voter);
    if is_learner && !control.node(node).is_some_and(is_up) {
        return Some(Step::Skip(node));
    }
    let missing = missing_voters(node, members, control);
    let is_off = |voter: &&NodeId| control.node(**voter).is_some_and(|voter| voter.is_switched_off(control.clock()));
    if let Some(off) = missing.iter().find(is_off) {
        let [off, node] = [*off, node].map(|id| control.node_label(id));
        return Some(Step::Cancel(format!("{off} is down, so {node} is needed for quorum")));
    }
    if !missing.is_empty() {
        return Some(Step::AwaitNodes(missing));
    }
    if control.nodes().filter(|node| is_up(node) && !control.is_witness(node.id)).count() < 2 {
        return Some(Step::Begin { node, gone: 0 }); // agents have no other node, so waiting protects none
    }
    let returning = control.returning_agents();
    if returning > 0 {
        return Some(Step::AwaitAgents { returning });
    }
    let gone = control.lost_agents(ordered_at);
    if gone * 3 > control.connected_agents() + gone {
        return Some(Step::Cancel(format!("{gone} agents did not reconnect, which is more than a third of the fleet")));
    }
    Some(Step::Begin { node, gone })
}

/// Returns a node that does not run and is not restarting, although one of these nodes cannot restart without it.
pub(in crate::routes::cluster) fn blocking_node<'a>(
    nodes: &[NodeId],
    members: &[Member],
    control: &'a Control,
) -> Option<&'a Node> {
    let missing = nodes.iter().flat_map(|node| missing_voters(*node, members, control));
    missing.filter_map(|voter| control.node(voter)).find(|voter| !is_up(voter) && voter.restart.is_none())
}

/// Returns the other voters that are not available, if a majority needs them while this node restarts. If there are too
/// few voters for that, it needs all of them.
fn missing_voters(node: NodeId, members: &[Member], control: &Control) -> Vec<NodeId> {
    let voters = members.iter().filter(|member| member.is_voter);
    let majority = voters.clone().count() / 2 + 1;
    let is_available = |voter: &Member| {
        control.node(voter.node_id).is_some_and(is_up)
            && voter.impairment().is_none()
            && voter.lag.is_some_and(|lag| lag <= MAX_LAG_ENTRIES)
    };
    let others = voters.filter(|voter| voter.node_id != node);
    let (available, missing): (Vec<&Member>, Vec<&Member>) = others.partition(|voter| is_available(voter));
    let is_enough = available.len() >= majority.min(available.len() + missing.len());
    if is_enough { Vec::new() } else { missing.iter().map(|voter| voter.node_id).collect() }
}

#[cfg(test)]
mod tests {
    use muster_control::{
        AgentId, Change, ChangeId, EnrollAgent, Entry, FeatureLevel, MaintainNodes, MaintenanceStep, OpenSession,
        OpenSessions, ReleaseLease, RenewLease, ShortText, Timestamp,
    };

    use super::*;

    /// State with its own clock.
    struct State {
        control: Control,
        seconds: u64,
    }

    impl State {
        /// Returns a state in which these nodes have a lease.
        fn with_nodes(nodes: &[u64]) -> Self {
            let mut state = Self { control: Control::at_level(FeatureLevel::NEWEST, Timestamp::default()), seconds: 0 };
            nodes.iter().for_each(|node| state.start(*node, 1));
            state
        }

        fn apply(&mut self, change: Change) {
            let index = self.control.index().next();
            let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
            self.control.apply(&Entry { index, timestamp: self.now(), change_id, fingerprint: 0, change });
        }

        fn now(&self) -> Timestamp {
            Timestamp::from_secs(1_700_000_000 + self.seconds)
        }

        /// Starts a process of a node.
        fn start(&mut self, node: u64, generation: u64) {
            self.apply(Change::RenewLease(RenewLease {
                node: NodeId::new(node),
                name: format!("node-{node}").parse().unwrap(),
                generation: Generation::new(generation),
                lease: Millis::from_secs(3600),
                address: "127.0.0.1".parse().unwrap(),
                version: "0.1.0".parse().unwrap(),
                system: None,
                responses: None,
                events: None,
            }));
        }

        /// Enrolls the agents with these ids, and connects them to a node.
        fn connect(&mut self, agents: std::ops::RangeInclusive<u32>, node: u64) {
            for id in agents {
                let name = format!("agent-{id}").parse().unwrap();
                self.apply(Change::EnrollAgent(EnrollAgent::new(name, "00ff".parse().unwrap())));
                self.open(id, node, 1);
            }
        }

        fn open(&mut self, agent: u32, node: u64, generation: u64) {
            let session = OpenSession {
                agent: AgentId::new(agent),
                peer: ShortText::truncated("127.0.0.1:40000"),
                version: None,
                was_heard: true,
                resume: None,
                startup_at: Some(self.control.index()),
                counter: None,
            };
            let (node, generation) = (NodeId::new(node), Generation::new(generation));
            self.apply(Change::OpenSessions(OpenSessions { node, generation, sessions: vec![session] }));
        }

        /// Ends the lease of a node.
        fn stop(&mut self, node: u64, generation: u64) {
            let (node, generation) = (NodeId::new(node), Generation::new(generation));
            self.apply(Change::ReleaseLease(ReleaseLease { node, generation }));
        }

        fn pass(&mut self, duration: Millis) {
            self.seconds += duration.get() / 1000;
            self.apply(Change::Tick);
        }

        /// Returns the next step. All nodes are voters, and node 1 leads.
        fn next(&self, orders: &Orders) -> Option<Step> {
            let members: Vec<_> = self.control.nodes().map(|node| voter(node.id.get())).collect();
            next_step(&self.control, &members, orders, NodeId::new(1))
        }
    }

    fn orders(state: &State, nodes: &[u64]) -> Orders {
        let order = NodeRestart { ordered_at: state.now(), began_at: None };
        nodes.iter().map(|node| (NodeId::new(*node), order)).collect()
    }

    #[test]
    fn next_restart_waits_until_agents_have_reconnected() {
        let mut state = State::with_nodes(&[1, 2, 3]);
        state.connect(1..=9, 2);
        state.connect(10..=11, 3);
        assert_eq!(state.next(&Orders::new()), None);
        let mut left = orders(&state, &[1, 2, 3]);
        assert_eq!(state.next(&left), Some(Step::Begin { node: NodeId::new(2), gone: 0 }));
        left.get_mut(&NodeId::new(2)).unwrap().began_at = Some(state.now());
        assert_eq!(state.next(&left), Some(Step::Restart(NodeId::new(2), Generation::new(1))));

        state.start(2, 2); // the log removes the order with this entry
        left.remove(&NodeId::new(2));
        assert_eq!(state.next(&left), Some(Step::AwaitAgents { returning: 9 }));
        (1..=7).for_each(|agent| state.open(agent, 1, 1));
        assert_eq!(state.next(&left), Some(Step::AwaitAgents { returning: 2 }));
        state.seconds += Control::RETURN_TIME.get() / 1000 + 1;
        state.apply(Change::Tick);
        assert_eq!(state.next(&left), Some(Step::Begin { node: NodeId::new(3), gone: 2 }));
        left.remove(&NodeId::new(3));
        assert_eq!(
            state.next(&left),
            Some(Step::Begin { node: NodeId::new(1), gone: 2 }),
            "the leader is the last one"
        );
    }

    #[test]
    fn a_failed_restart_cancels_the_others() {
        let is_cancelled = |state: &State, orders: &Orders| matches!(state.next(orders), Some(Step::Cancel(_)));
        let mut state = State::with_nodes(&[1, 2, 3]);
        let mut left = orders(&state, &[1, 2]);
        left.get_mut(&NodeId::new(2)).unwrap().began_at = Some(state.now());
        state.pass(RESTART_TIMEOUT);
        assert!(!is_cancelled(&state, &left));
        state.pass(Millis::from_secs(1));
        assert!(is_cancelled(&state, &left), "the node did not come back");

        let mut state = State::with_nodes(&[1, 2, 3]);
        state.connect(1..=4, 2);
        state.connect(5..=9, 3);
        let left = orders(&state, &[1]);
        state.start(2, 2);
        state.seconds += Control::RETURN_TIME.get() / 1000 + 1;
        state.apply(Change::Tick);
        assert!(is_cancelled(&state, &left), "four of nine agents did not connect again");
        state.open(1, 3, 1);
        assert!(!is_cancelled(&state, &left));
    }

    fn voter(node: u64) -> Member {
        Member {
            node_id: NodeId::new(node),
            address: String::new(),
            is_voter: true,
            matched: None,
            lag: Some(0),
            last_contact: None,
            is_outdated: false,
            health: muster_control::NodeHealth::new(&[muster_control::Duty::Voting], []),
        }
    }

    #[test]
    fn stopped_node_aborts_and_starting_node_delays() {
        let mut state = State::with_nodes(&[1, 2, 3]);
        let left = orders(&state, &[1, 2]);
        state.stop(3, 1);
        let members = [1, 2, 3].map(voter);
        let blocking = |state: &State, nodes: &[u64]| {
            let nodes: Vec<_> = nodes.iter().copied().map(NodeId::new).collect();
            blocking_node(&nodes, &members, &state.control).map(|node| node.id.get())
        };
        assert_eq!((blocking(&state, &[1, 2]), blocking(&state, &[3])), (Some(3), None));
        assert_eq!(state.next(&left), Some(Step::AwaitNodes(vec![NodeId::new(3)])));
        state.pass(Node::START_TIMEOUT);
        assert_eq!(state.next(&left), Some(Step::AwaitNodes(vec![NodeId::new(3)])));
        state.pass(Millis::from_secs(1));
        let Some(Step::Cancel(why)) = state.next(&left) else { panic!("node 3 will not start") };
        assert!(why.contains("node-3 is down"), "{why}");
        state.start(3, 2);
        assert_eq!(state.next(&left), Some(Step::Begin { node: NodeId::new(2), gone: 0 }));

        let mut begun = left;
        begun.get_mut(&NodeId::new(2)).unwrap().began_at = Some(state.now());
        state.stop(2, 1);
        state.pass(Node::START_TIMEOUT);
        assert_eq!(state.next(&begun), Some(Step::Restart(NodeId::new(2), Generation::new(1))));
        state.pass(Millis::from_secs(1));
        assert!(matches!(state.next(&begun), Some(Step::Cancel(_))), "node 2 was switched off while it restarted");
    }

    #[test]
    fn stopped_learner_is_skipped() {
        let mut state = State::with_nodes(&[1, 2, 3, 4]);
        let members = [voter(1), Member { is_voter: false, ..voter(2) }, voter(3), voter(4)];
        let next = |state: &State, nodes| next_step(&state.control, &members, &orders(state, nodes), NodeId::new(1));
        assert_eq!(next(&state, &[1, 2, 3]), Some(Step::Begin { node: NodeId::new(2), gone: 0 }));
        state.stop(2, 1);
        assert_eq!(next(&state, &[1, 2, 3]), Some(Step::Skip(NodeId::new(2))));
        assert_eq!(next(&state, &[1, 3]), Some(Step::Begin { node: NodeId::new(3), gone: 0 }));
    }

    #[test]
    fn node_stopped_by_another_restart_does_not_block() {
        let mut state = State::with_nodes(&[1, 2]);
        let order = MaintainNodes::new(vec![NodeId::new(2)], MaintenanceStep::OrderRestarts);
        state.apply(Change::MaintainNodes(order));
        state.stop(2, 1);
        assert!(blocking_node(&[NodeId::new(1)], &[1, 2].map(voter), &state.control).is_none());
    }

    #[test]
    fn a_single_node_does_not_wait_for_its_agents() {
        let mut state = State::with_nodes(&[1]);
        state.connect(1..=4, 1);
        state.start(1, 2);
        assert_eq!(state.control.returning_agents(), 4);
        let left = orders(&state, &[1]);
        assert_eq!(state.next(&left), Some(Step::Begin { node: NodeId::new(1), gone: 0 }));
    }

    #[test]
    fn restart_preserves_the_quorum_if_possible() {
        let can = |members: &[Member], up: &[u64]| {
            missing_voters(NodeId::new(1), members, &State::with_nodes(up).control).is_empty()
        };
        let three = [1, 2, 3].map(voter);
        assert!(can(&three, &[1, 2, 3]));
        assert!(!can(&three, &[1, 2]), "node 3 is down");
        let late = Member { lag: Some(MAX_LAG_ENTRIES + 1), ..voter(3) };
        assert!(!can(&[voter(1), voter(2), late], &[1, 2, 3]), "node 3 is behind");
        let five = [1, 2, 3, 4, 5].map(voter);
        assert!(can(&five, &[1, 2, 3, 4]) && !can(&five, &[1, 2, 3]));
        assert!(
            can(&three[..2], &[1, 2]) && !can(&three[..2], &[1]),
            "with two voters, the other one must be available"
        );
        assert!(can(&three[..1], &[1]));
        let learner = Member { is_voter: false, ..voter(1) };
        assert!(can(&[learner, voter(2), voter(3), voter(4)], &[1, 2, 3]), "a learner is not needed for a majority");
    }
}
