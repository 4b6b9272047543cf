//! Decides which node an agent returns to.

use crate::agent::{Agent, Departure};
use crate::base::{FeatureLevel, NodeId, Timestamp};
use crate::control::Control;

impl Control {
    /// Returns whether an agent should return to `departure.node`. That node must accept agents, and the reason for the
    /// departure must be over: the node has restarted since, or its analysis daemon was down then and works again.
    pub fn is_return_due(&self, departure: &Departure, now: Timestamp) -> bool {
        let Some(node) = self.nodes.get(&departure.node) else { return false };
        let accepts_agents = node.lease_until.is_some() && node.draining_since.is_none();
        let has_analysis = self.notifications().node(node.id).is_some_and(|facts| facts.analysis.is_some());
        let is_back = node.started_at >= departure.at || (has_analysis && self.is_for_outage(departure));
        departure.is_recent(now) && is_back && accepts_agents
    }

    /// Returns the new value of `agent.departure` when the agent opens a session on the node `to`.
    ///
    /// If a restart or a manager outage moves the agent from node 1 to node 2, and the agent then moves on to node 3, the
    /// departure still names node 1. A rebalance (`Node::keeps`) leaves no departure, so that no return undoes it.
    pub(super) fn departure_after(&self, agent: &Agent, to: NodeId, now: Timestamp) -> Option<Departure> {
        if self.level < FeatureLevel::V0_4 {
            return None;
        }
        let earlier = agent.departure.as_deref().copied().filter(|earlier| earlier.is_recent(now));
        let is_kept = earlier.is_some_and(|earlier| self.is_for_restart(&earlier) || self.is_for_outage(&earlier));
        let left = agent.owner.filter(|owner| *owner != to && !is_kept).and_then(|owner| self.nodes.get(&owner));
        let departure = match left {
            None => earlier,
            Some(left) if left.keeps.is_some() => None,
            Some(left) => {
                let ended = agent.history.last().filter(|_| agent.session.is_none());
                Some(Departure { node: left.id, at: ended.map_or(now, |ended| ended.at) })
            }
        };
        departure.filter(|departure| departure.node != to && departure.is_recent(now))
    }

    /// Returns whether `departure.node` has restarted since the departure, is down, or has an ordered restart.
    fn is_for_restart(&self, departure: &Departure) -> bool {
        let node = self.nodes.get(&departure.node);
        node.is_some_and(|node| node.started_at >= departure.at || node.lease_until.is_none() || node.restart.is_some())
    }

    /// Returns whether the analysis daemon of `departure.node` was down at `departure.at`.
    fn is_for_outage(&self, departure: &Departure) -> bool {
        let facts = self.notifications().node(departure.node).filter(|_| self.level >= FeatureLevel::V0_5);
        facts.is_some_and(|facts| {
            facts.analysis_failed_at().is_some_and(|failed_at| failed_at <= departure.at)
                || facts.analysis.is_some_and(|analysis| analysis.was_down_at(departure.at))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::AgentId;
    use crate::cluster::{MaintainNodes, MaintenanceStep};
    use crate::log::Change;
    use crate::testing::Script;

    /// Returns three nodes, and an agent on the first one.
    fn start(level: FeatureLevel) -> (Script, AgentId) {
        let mut script = Script::at_level(level);
        [1, 2, 3].into_iter().for_each(|number| script.node(number));
        script.keep_leases(1_000);
        let (agent, _) = script.connected(1);
        (script, agent)
    }

    fn returns_to(script: &Script, agent: AgentId) -> Option<u64> {
        let control = &script.control;
        let departure = control.agents().get(agent)?.departure.clone()?;
        control.is_return_due(&departure, control.clock()).then(|| departure.node.get())
    }

    #[test]
    fn agent_returns_to_its_first_node_after_a_rolling_restart() {
        let (mut script, agent) = start(FeatureLevel::NEWEST);
        script.connect(agent, 2);
        assert_eq!(returns_to(&script, agent), None, "the node has not restarted");
        script.restart_node(1);
        script.connect(agent, 3);
        script.restart_node(2);
        assert_eq!(returns_to(&script, agent), Some(1));
        script.connect(agent, 1);
        assert_eq!(returns_to(&script, agent), None, "it does not go back to the node that it has passed");
    }

    #[test]
    fn agent_that_moved_for_another_reason_belongs_to_its_new_node() {
        let (mut script, agent) = start(FeatureLevel::NEWEST);
        script.connect(agent, 2);
        script.keep_leases(1_000);
        script.restart_node(2);
        script.connect(agent, 3);
        assert_eq!(returns_to(&script, agent), Some(2));
        script.keep_leases(Departure::RETURN_LIMIT.get() + 1);
        assert_eq!(returns_to(&script, agent), None);
    }

    #[test]
    fn restart_does_not_undo_a_rebalance() {
        let (mut script, agent) = start(FeatureLevel::NEWEST);
        (0..8).for_each(|_| _ = script.connected(1));
        script.apply(Change::MaintainNodes(MaintainNodes::new(Vec::new(), MaintenanceStep::Rebalance)));
        script.connect(agent, 2);
        script.restart_node(1);
        assert_eq!(returns_to(&script, agent), None);
    }

    #[test]
    fn earlier_level_records_no_departure() {
        let (mut script, agent) = start(FeatureLevel::V0_3);
        script.connect(agent, 2);
        script.restart_node(1);
        assert_eq!(returns_to(&script, agent), None);
    }
}
