//! Maintenance of nodes: restarts one after the other, and an even distribution of the agents.
//!
//! The log contains every order. Therefore a new leader continues the restarts of the former one.

use crate::audit::AuditResult;
use crate::base::{Action, LogIndex, NodeId, Refusal};
use crate::cluster::{MaintainNodes, MaintenanceStep, ManagerRestart, ManagerRestartState, Node, NodeRestart};
use crate::control::{ApplyContext, Control};
use crate::log::Outcome;
use crate::security::Resource;

impl Control {
    pub(crate) fn maintain_nodes(&mut self, maintain: &MaintainNodes, context: &mut ApplyContext) -> Outcome {
        self.take_step(maintain, context).map_or_else(Outcome::Refused, |()| Outcome::Done)
    }

    fn take_step(&mut self, maintain: &MaintainNodes, context: &ApplyContext) -> Result<(), Refusal> {
        let nodes = &maintain.nodes;
        match maintain.step {
            MaintenanceStep::OrderRestarts => self.schedule_restarts(nodes, context)?,
            MaintenanceStep::BeginRestart => self.begin_restart(nodes, context),
            MaintenanceStep::CancelRestarts => self.cancel_restarts(nodes, context),
            MaintenanceStep::Rebalance => self.rebalance(context)?,
            MaintenanceStep::EndRebalance => self.change_nodes(nodes, context.index, |node| node.keeps = None),
            MaintenanceStep::OrderRestartsWithManagers => {
                self.schedule_restarts(nodes, context)?;
                self.schedule_manager_restarts(nodes, context);
            }
            MaintenanceStep::RecordManagerRestart => {
                let node = *nodes.first().ok_or(Refusal::UnknownNode)?;
                self.record_manager_restart(node, maintain.manager.as_ref(), context)?;
            }
        }
        Ok(())
    }

    /// Orders the restart of running nodes. A node that stopped has nothing to restart.
    fn schedule_restarts(&mut self, nodes: &[NodeId], context: &ApplyContext) -> Result<(), Refusal> {
        if nodes.is_empty() {
            return Err(Refusal::UnknownNode);
        }
        for id in nodes {
            let node = self.nodes.get(id).ok_or(Refusal::UnknownNode)?;
            context.permissions.authorize(Action::ClusterRestart, Resource::Node(&node.name))?;
        }
        self.change_nodes(nodes, context.index, |node| {
            if node.lease_until.is_some() && node.restart.is_none() {
                node.restart = Some(NodeRestart { ordered_at: context.now, began_at: None });
            }
        });
        Ok(())
    }

    /// Lets one node restart. So two leaders at the same time never stop two nodes.
    fn begin_restart(&mut self, nodes: &[NodeId], context: &ApplyContext) {
        if self.nodes.values().any(|node| node.restart.is_some_and(|restart| restart.began_at.is_some())) {
            return;
        }
        self.change_nodes(&nodes[..nodes.len().min(1)], context.index, |node| {
            if let Some(restart) = &mut node.restart {
                restart.began_at = Some(context.now);
            }
        });
    }

    fn cancel_restarts(&mut self, nodes: &[NodeId], context: &ApplyContext) {
        for &id in nodes {
            let Some(node) = self.nodes.get(&id) else { continue };
            let (restart, manager_waits) = (node.restart, node.manager_state() == Some(&ManagerRestartState::Ordered));
            if manager_waits {
                self.change_manager_state(id, Some(&ManagerRestartState::Cancelled), context);
            }
            if let Some(restart) = restart {
                self.change_nodes(&[id], context.index, |node| node.restart = None);
                let result = if restart.began_at.is_some() { AuditResult::Failed } else { AuditResult::Cancelled };
                self.record_node_restart(id, result, context);
            }
        }
    }

    fn change_manager_state(&mut self, id: NodeId, state: Option<&ManagerRestartState>, context: &ApplyContext) {
        self.change_nodes(&[id], context.index, |node| set_manager_state(node, state.cloned(), context));
        if let Some(state) = state {
            self.record_manager_end(id, state, context);
        }
    }

    fn schedule_manager_restarts(&mut self, nodes: &[NodeId], context: &ApplyContext) {
        self.change_nodes(nodes, context.index, |node| {
            if node.lease_until.is_some() && !node.has_open_manager_restart() {
                set_manager_state(node, Some(ManagerRestartState::Ordered), context);
            }
        });
    }

    /// Accepts a new state only after the one that its proposer has seen. So two leaders at the same time never restart
    /// two managers, or one of them twice.
    fn record_manager_restart(
        &mut self,
        id: NodeId,
        next: Option<&ManagerRestartState>,
        context: &ApplyContext,
    ) -> Result<(), Refusal> {
        use ManagerRestartState::{Begun, Failed, Ordered, Refused, Restarted};
        let is_any_restarting = self.nodes.values().any(|node| matches!(node.manager_state(), Some(Begun(_))));
        match (self.nodes.get(&id).ok_or(Refusal::UnknownNode)?.manager_state(), next) {
            (Some(Ordered), None | Some(Begun(_) | Refused(_))) if !is_any_restarting => {}
            (Some(Begun(_)), Some(Restarted | Failed(_))) => {}
            _ => return Err(Refusal::NotQueued),
        }
        self.change_manager_state(id, next, context);
        if matches!(next, Some(Refused(_) | Failed(_))) {
            let waits = |node: &&Node| node.restart.is_none_or(|restart| restart.began_at.is_none());
            let waiting: Vec<NodeId> = self.nodes.values().filter(waits).map(|node| node.id).collect();
            self.cancel_restarts(&waiting, context);
        }
        Ok(())
    }

    fn rebalance(&mut self, context: &ApplyContext) -> Result<(), Refusal> {
        for node in self.nodes.values() {
            context.permissions.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name))?;
        }
        let keeps = |node: &NodeId| match self.surplus_agents(*node) {
            0 => None,
            surplus => u32::try_from(self.agents.session_count(*node) - surplus).ok(),
        };
        let plan: Vec<_> = self.nodes.keys().map(|node| (*node, keeps(node))).collect();
        for (id, keeps) in plan {
            self.change_nodes(&[id], context.index, |node| node.keeps = keeps);
        }
        Ok(())
    }

    /// Changes the known ones of these nodes.
    fn change_nodes(&mut self, nodes: &[NodeId], index: LogIndex, change: impl Fn(&mut Node)) {
        for id in nodes {
            let Some(node) = self.nodes.get_mut(id) else { continue };
            let before = node.clone();
            change(node);
            if before != *node {
                node.revision = index;
            }
        }
    }
}

fn set_manager_state(node: &mut Node, state: Option<ManagerRestartState>, context: &ApplyContext) {
    node.manager_restart = state.map(|state| ManagerRestart { state, since: context.now });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ShortText;
    use crate::log::Change;
    use crate::testing::{Script, node};

    fn maintain(nodes: &[u64], step: MaintenanceStep) -> Change {
        Change::MaintainNodes(MaintainNodes::new(nodes.iter().copied().map(node).collect(), step))
    }

    fn record(number: u64, manager: Option<ManagerRestartState>) -> Change {
        let step = MaintenanceStep::RecordManagerRestart;
        Change::MaintainNodes(MaintainNodes { nodes: vec![node(number)], step, manager })
    }

    fn managers(script: &Script) -> Vec<Option<ManagerRestartState>> {
        script.control.nodes().map(|node| node.manager_state().cloned()).collect()
    }

    /// Returns the nodes with an ordered restart, and whether it has begun.
    fn restarts(script: &Script) -> Vec<(u64, bool)> {
        let restart = |node: &Node| Some((node.id.get(), node.restart?.began_at.is_some()));
        script.control.nodes().filter_map(restart).collect()
    }

    fn three_nodes() -> Script {
        let mut script = Script::initialized();
        [1, 2, 3].into_iter().for_each(|number| script.node(number));
        script
    }

    #[test]
    fn nodes_restart_one_after_the_other() {
        let mut script = three_nodes();
        assert_eq!(script.apply(maintain(&[1, 2], MaintenanceStep::OrderRestarts)), Outcome::Done);
        assert_eq!(restarts(&script), [(1, false), (2, false)]);
        script.apply(maintain(&[2], MaintenanceStep::BeginRestart));
        script.apply(maintain(&[1], MaintenanceStep::BeginRestart));
        assert_eq!(restarts(&script), [(1, false), (2, true)], "node 2 is not back");
        script.node(2);
        assert_eq!(restarts(&script), [(1, false), (2, true)], "a renewal is no restart");
        script.restart_node(2);
        script.apply(maintain(&[1], MaintenanceStep::BeginRestart));
        assert_eq!(restarts(&script), [(1, true)]);
        script.apply(maintain(&[1, 2, 3], MaintenanceStep::CancelRestarts));
        assert_eq!(restarts(&script), []);
    }

    #[test]
    fn managers_restart_one_at_a_time_and_only_once() {
        use ManagerRestartState::{Begun, Ordered, Refused, Restarted};
        let mut script = three_nodes();
        let (begun, late) = (Some(Begun(ShortText::truncated("03:00"))), Outcome::Refused(Refusal::NotQueued));
        script.apply(maintain(&[1, 2, 3], MaintenanceStep::OrderRestartsWithManagers));
        assert_eq!(script.apply(record(1, begun.clone())), Outcome::Done);
        assert_eq!(script.apply(record(1, begun.clone())), late, "another leader has sent the request");
        assert_eq!(script.apply(record(2, begun.clone())), late, "the first manager is not back");
        assert_eq!(script.apply(record(1, Some(Refused(ShortText::truncated("not ready"))))), late);
        assert_eq!(script.apply_by("wazuh", record(1, Some(Restarted))), Outcome::Refused(Refusal::NotForUsers));
        script.apply(maintain(&[1], MaintenanceStep::OrderRestartsWithManagers));
        assert_eq!(managers(&script), [begun, Some(Ordered), Some(Ordered)]);
        script.apply(record(1, Some(Restarted)));
        script.apply(record(2, None));
        script.restart_node(1);
        assert_eq!(managers(&script), [Some(Restarted), None, Some(Ordered)], "the result outlasts the process");
    }

    #[test]
    fn a_failed_manager_cancels_all_other_restarts() {
        use ManagerRestartState::{Begun, Cancelled, Failed};
        let mut script = three_nodes();
        let failed = Some(Failed(ShortText::truncated("it did not return")));
        script.apply(maintain(&[1, 2, 3], MaintenanceStep::OrderRestartsWithManagers));
        script.apply(record(1, Some(Begun(ShortText::truncated("03:00")))));
        script.apply(record(1, failed.clone()));
        assert_eq!(managers(&script), [failed, Some(Cancelled), Some(Cancelled)]);
        assert_eq!(restarts(&script), []);
    }

    #[test]
    fn a_restart_needs_a_known_node_and_the_permission_for_it() {
        let mut script = three_nodes();
        let order = |nodes: &[u64]| maintain(nodes, MaintenanceStep::OrderRestarts);
        script.user_with("ops", &[("allow", &["cluster:restart"], &["node:id:node-1"])]);
        assert_eq!(script.apply_by("ops", order(&[1])), Outcome::Done);
        let denied = Outcome::Refused(Refusal::Denied(Action::ClusterRestart));
        assert_eq!(script.apply_by("ops", order(&[1, 2])), denied);
        assert_eq!(script.apply(order(&[9])), Outcome::Refused(Refusal::UnknownNode));
        assert_eq!(restarts(&script), [(1, false)]);
        let begin = maintain(&[1], MaintenanceStep::BeginRestart);
        assert_eq!(script.apply_by("wazuh", begin), Outcome::Refused(Refusal::NotForUsers));
    }

    #[test]
    fn a_node_with_too_many_agents_keeps_its_share() {
        let mut script = three_nodes();
        (0..9).for_each(|_| _ = script.connected(1));
        let keeps = |script: &Script| script.control.nodes().map(|node| node.keeps).collect::<Vec<_>>();
        script.user("nobody");
        let denied = Outcome::Refused(Refusal::Denied(Action::ClusterUpdateConfig));
        assert_eq!(script.apply_by("nobody", maintain(&[], MaintenanceStep::Rebalance)), denied);
        assert_eq!(script.apply_by("wazuh", maintain(&[], MaintenanceStep::Rebalance)), Outcome::Done);
        assert_eq!(keeps(&script), [Some(3), None, None]);
        script.node(1);
        assert_eq!(keeps(&script)[0], Some(3), "a renewal changes nothing");
        script.apply(maintain(&[1], MaintenanceStep::EndRebalance));
        assert_eq!(keeps(&script), [None; 3]);
        script.apply(maintain(&[], MaintenanceStep::Rebalance));
        script.restart_node(1);
        assert_eq!(keeps(&script), [None; 3], "the agents have left with the former process");
    }
}
