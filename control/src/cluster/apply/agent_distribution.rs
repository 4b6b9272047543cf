//! Numbers of agents that the maintenance of nodes depends on.

use crate::base::{Millis, NodeId, Timestamp};
use crate::cluster::Node;
use crate::control::Control;

impl Control {
    /// Time in which agents connect again after their node has ended. Agents with default settings need up to one
    /// minute. An agent that needs longer counts as gone, so maintenance does not wait for it.
    pub const RETURN_TIME: Millis = Millis::from_secs(180);

    /// Returns the number of agents with an open session whose connection is not lost.
    pub fn connected_agents(&self) -> usize {
        self.nodes.keys().map(|node| self.agents.connection_count(*node)).sum()
    }

    /// Returns the number of agents whose session ended with their node at `since` or later, and that have no other
    /// session yet.
    pub fn lost_agents(&self, since: Timestamp) -> usize {
        self.agents.counters().lost_since(since) as usize
    }

    /// Returns the number of agents that lost their node within [`Control::RETURN_TIME`], and have to connect again.
    pub fn returning_agents(&self) -> usize {
        let since = self.clock.as_millis().saturating_sub(Self::RETURN_TIME.get());
        self.lost_agents(Timestamp::from_millis(since))
    }

    /// Returns how many more agents may leave their node now. Maintenance takes at most a third of all agents offline at
    /// the same time. `leaving` agents have left their node, but their session has not ended yet.
    pub fn absences_left(&self, leaving: usize) -> usize {
        let returning = self.returning_agents();
        (self.connected_agents() + returning).div_ceil(3).saturating_sub(returning + leaving)
    }

    /// Returns the number of agents that a node has above its share. It is zero if the node has only a few more.
    pub fn surplus_agents(&self, node: NodeId) -> usize {
        let accepts_agents = |node: &&Node| node.lease_until.is_some() && node.draining_since.is_none();
        if self.nodes.get(&node).filter(accepts_agents).is_none() {
            return 0;
        }
        let counts = self.nodes.values().filter(accepts_agents).map(|node| self.agents.session_count(node.id));
        let (nodes, agents) = counts.fold((0, 0), |(nodes, agents), count| (nodes + 1, agents + count));
        surplus(self.agents.session_count(node), agents, nodes)
    }
}

/// Returns how many of `own` agents a node has above its share, if `nodes` nodes have `agents` agents. A difference of a
/// tenth is not worth the interruption for the agents.
fn surplus(own: usize, agents: usize, nodes: usize) -> usize {
    let share = agents.div_ceil(nodes);
    if own > share + (share / 10).max(1) { own - share } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::RETURN_WITHIN;
    use crate::base::FeatureLevel;
    use crate::cluster::{DrainNode, ReleaseLease};
    use crate::log::{Change, Outcome};
    use crate::session::CloseCause;
    use crate::testing::{Script, node};

    /// Returns the start of a test for the first and for the newest level. Agents that lost their node have another status
    /// in each.
    fn scripts() -> [Script; 2] {
        [FeatureLevel::FIRST, FeatureLevel::NEWEST].map(Script::at_level)
    }

    fn release(script: &mut Script, number: u64) {
        let release = ReleaseLease { node: node(number), generation: script.generation(number) };
        assert_eq!(script.apply(Change::ReleaseLease(release)), Outcome::Done);
    }

    #[test]
    fn agents_of_a_lost_node_count_as_returning_for_minutes() {
        for mut script in scripts() {
            [1, 2].into_iter().for_each(|number| script.node(number));
            let agents = [(); 3].map(|()| script.connected(1).0);
            let (stopped, epoch) = script.connected(1);
            script.close(stopped, epoch, CloseCause::Shutdown).expect("the session is open");
            script.connected(2);
            let began = script.control.clock();
            release(&mut script, 1);
            assert_eq!((script.control.returning_agents(), script.control.connected_agents()), (3, 1));
            script.connect(agents[0], 2);
            assert_eq!(script.control.returning_agents(), 2, "any node will do");
            // In the second step they become disconnected. This is no second loss.
            for time in [Control::RETURN_TIME, RETURN_WITHIN] {
                script.keep_leases(time.get() + 1);
                assert_eq!((script.control.returning_agents(), script.control.lost_agents(began)), (0, 2));
            }
        }
    }

    #[test]
    fn a_third_of_the_agents_may_be_absent() {
        for mut script in scripts() {
            [1, 2].into_iter().for_each(|number| script.node(number));
            assert_eq!(script.control.absences_left(0), 0);
            for number in [1, 1, 2, 2, 2, 2, 2] {
                script.connected(number);
            }
            assert_eq!([0, 2, 3, 4].map(|leaving| script.control.absences_left(leaving)), [3, 1, 0, 0]);
            release(&mut script, 1);
            assert_eq!([0, 1, 2].map(|leaving| script.control.absences_left(leaving)), [1, 0, 0]);
        }
    }

    #[test]
    fn surplus_is_the_number_of_agents_above_the_share() {
        for (own, agents, nodes, expected) in [
            (60, 60, 3, 40),
            (20, 60, 3, 0),
            (22, 60, 3, 0),
            (23, 60, 3, 3),
            (7, 20, 3, 0),
            (8, 20, 3, 0),
            (9, 20, 3, 2),
        ] {
            assert_eq!(surplus(own, agents, nodes), expected, "{own} of {agents} agents on one of {nodes} nodes");
        }
        assert_eq!((surplus(60, 60, 1), surplus(1, 1, 3)), (0, 0));
    }

    #[test]
    fn only_nodes_that_accept_agents_have_a_share() {
        let mut script = Script::new();
        [1, 2, 3].into_iter().for_each(|number| script.node(number));
        (0..9).for_each(|_| _ = script.connected(1));
        let surplus = |script: &Script| [1, 2, 3].map(|number| script.control.surplus_agents(node(number)));
        assert_eq!(surplus(&script), [6, 0, 0]);
        script.apply(Change::DrainNode(DrainNode { node: node(2), drains: true }));
        assert_eq!(surplus(&script), [4, 0, 0]);
        release(&mut script, 3);
        assert_eq!(surplus(&script), [0, 0, 0], "the agents have no other node");
    }
}
