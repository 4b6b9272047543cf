//! Nodes and the leases of their sessions.

use crate::agent::StatusCode;
use crate::audit::AuditResult;
use crate::base::{Action, FeatureLevel, LogIndex, NodeId, Refusal, Timer};
use crate::cluster::{DrainNode, Node, ReleaseLease, RemovedNode, RenewLease};
use crate::control::{ApplyContext, Control};
use crate::log::{EndCause, Event, Outcome};
use crate::security::Resource;

impl Control {
    /// Removes nodes that the entry at `index` removes from the membership. Their leases and sessions end with that
    /// entry, and neither their ids nor their disks can be used again.
    ///
    /// Entries that change the membership contain no [`Change`](crate::Change) and no timestamp, so the cluster clock
    /// does not advance.
    pub fn retire_nodes(&mut self, index: LogIndex, nodes: impl IntoIterator<Item = RemovedNode>) -> Vec<Event> {
        self.index = index;
        let mut context = ApplyContext::new(index, self.clock, self.level);
        for previous in nodes {
            self.lose_node(previous.id, &mut context);
            self.nodes.remove(&previous.id);
            self.notifications.remove_node(previous.id);
            self.ruleset.hosts.remove(&previous.id);
            self.fleet_history.make_mut().remove_node(previous.id);
            self.removed_nodes.insert(previous.id, previous);
            if self.level >= FeatureLevel::SECURITY_HARDENING {
                self.expose_signing_key(index); // the disk of the removed node contains it
            }
        }
        if self.update_ar_conf() {
            self.note_changed_bundles();
        }
        self.advance_commands(&mut context);
        context.events
    }

    /// Bars a node that never joined, for example because its certificate was lost. It never had the state of the
    /// cluster, so the signing key stays.
    ///
    /// The leader proposes this only for ids without a member. A member has to be removed by an entry that changes the
    /// membership.
    pub(crate) fn bar_node(&mut self, id: NodeId) -> Outcome {
        if !self.nodes.contains_key(&id) && !self.is_removed_node(id) {
            self.removed_nodes.insert(id, RemovedNode { id, disk: None });
        }
        Outcome::Done
    }

    pub(crate) fn renew_lease(&mut self, renew: &RenewLease, context: &mut ApplyContext) -> Outcome {
        if self.is_removed_node(renew.node) {
            return Outcome::Refused(Refusal::RemovedNode); // a renewal may arrive after the removal of its node
        }
        if self.nodes.values().any(|node| node.name == renew.name && node.id != renew.node) {
            return Outcome::Refused(Refusal::NodeNameTaken);
        }
        let known = self.nodes.get(&renew.node).cloned();
        let same = known.as_ref().filter(|known| known.generation == renew.generation);
        let (restart, keeps) = same.map_or((None, None), |same| (same.restart, same.keeps));
        match known.as_ref().map(|node| node.generation) {
            Some(generation) if renew.generation < generation => {
                return Outcome::Refused(Refusal::StaleGeneration);
            }
            Some(generation) if renew.generation > generation => {
                self.mark_failover(renew.node, context.now);
                self.lose_node(renew.node, context);
                if known.as_ref().is_some_and(|known| known.restart.is_some()) {
                    self.record_node_restart(renew.node, AuditResult::Done, context);
                }
            }
            _ => {}
        }
        let until = context.now.plus(renew.lease);
        let is_recorded = self.level >= FeatureLevel::FLEET_MAINTENANCE;
        let mut node = Node {
            id: renew.node,
            name: renew.name.clone(),
            generation: renew.generation,
            started_at: context.now,
            lease_until: Some(until),
            address: renew.address.clone(),
            version: renew.version.clone(),
            revision: context.index,
            draining_since: known.as_ref().and_then(|known| known.draining_since),
            system: renew.system.clone().or_else(|| known.as_ref().and_then(|known| known.system.clone())),
            responses: renew.responses.clone().or_else(|| known.as_ref().and_then(|known| known.responses.clone())),
            restart,
            keeps,
            lease_changed_at: is_recorded.then_some(context.now),
            manager_restart: known.as_ref().and_then(|known| known.manager_restart.clone()),
        };
        if let Some(known) = known.filter(|known| known.generation == renew.generation) {
            node.started_at = known.started_at;
            if let Some(due) = known.lease_until {
                self.timers.clear(due, Timer::Lease(renew.node));
                node.lease_changed_at = known.lease_changed_at;
            }
            let (lease_until, lease_changed_at) = (known.lease_until, known.lease_changed_at);
            if known == (Node { lease_until, lease_changed_at, revision: known.revision, ..node.clone() }) {
                node.revision = known.revision; // only the lease has changed
            }
        }
        self.timers.set(until, Timer::Lease(renew.node));
        self.record_renewal(renew, node.started_at, context.now);
        self.nodes.insert(renew.node, node);
        if renew.responses.is_some() && self.update_ar_conf() {
            self.note_changed_bundles();
        }
        Outcome::Done
    }

    pub(crate) fn release_lease(&mut self, release: &ReleaseLease, context: &mut ApplyContext) -> Outcome {
        match self.nodes.get(&release.node) {
            None => Outcome::Refused(Refusal::UnknownNode),
            Some(node) if node.generation != release.generation => Outcome::Refused(Refusal::StaleGeneration),
            Some(_) => {
                self.mark_node_stop(release.node, context.now);
                self.lose_node(release.node, context);
                Outcome::Done
            }
        }
    }

    /// Starts or stops draining a node. The setting stays until the next request, even if the node restarts.
    pub(crate) fn drain_node(&mut self, drain: &DrainNode, context: &mut ApplyContext) -> Outcome {
        let is_open =
            |node: &Node| node.id != drain.node && node.lease_until.is_some() && node.draining_since.is_none();
        let takes_agents = self.nodes.values().any(is_open);
        let Some(node) = self.nodes.get_mut(&drain.node) else { return Outcome::Refused(Refusal::UnknownNode) };
        if let Err(refusal) = context.permissions.authorize(Action::ClusterUpdateConfig, Resource::Node(&node.name)) {
            return Outcome::Refused(refusal);
        }
        if drain.drains && !takes_agents {
            return Outcome::Refused(Refusal::LastNode);
        }
        if node.draining_since.is_some() != drain.drains {
            node.draining_since = drain.drains.then_some(context.now);
            node.revision = context.index;
        }
        Outcome::Done
    }

    /// Ends the lease of a node and all its sessions.
    pub(crate) fn lose_node(&mut self, id: NodeId, context: &mut ApplyContext) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        if let Some(due) = node.lease_until.take() {
            self.timers.clear(due, Timer::Lease(id));
            if self.level >= FeatureLevel::FLEET_MAINTENANCE {
                node.lease_changed_at = Some(context.now);
            }
        }
        node.keeps = None; // it has no agents any more
        node.revision = context.index;
        context.events.push(Event::NodeLost { node: id, generation: node.generation });
        let sessions: Vec<_> = self.agents.with_session_on(id).collect();
        for agent in sessions {
            self.end_session(agent, StatusCode::NodeLost, EndCause::NodeLost, context);
        }
        self.move_trial(id, "the node was lost", context);
    }
}

#[cfg(test)]
mod tests {
    use crate::agent::{Status, StatusCode};
    use crate::base::{Action, FeatureLevel, Refusal, Shared, ShortText};
    use crate::cluster::{DrainNode, NodeSystem, RemovedNode, RenewLease};
    use crate::log::{Change, Event, Outcome};
    use crate::session::SessionOutcome;
    use crate::testing::{Script, node};

    #[test]
    fn expired_lease_ends_all_sessions_of_the_node_at_once() {
        for (level, lost) in
            [(FeatureLevel::WAZUH_COMPATIBILITY, Status::Disconnected), (FeatureLevel::NEWEST, Status::Pending)]
        {
            let mut script = Script::at_level(level);
            script.node(1);
            script.node(2);
            let agents = [script.connected(1), script.connected(1), script.connected(2)];
            script.pass(script.lease.get() - 1);
            script.node(2);
            script.pass(1);
            let statuses = agents.map(|(agent, _)| script.agent(agent).status);
            assert_eq!(statuses, [lost, lost, Status::Active]);
            assert_eq!(agents.map(|(agent, _)| script.agent(agent).is_connected()), [false, false, true]);
            assert_eq!(script.agent(agents[0].0).status_code, StatusCode::NodeLost);
        }
    }

    #[test]
    fn new_generation_ends_the_sessions_of_the_previous_one() {
        let mut script = Script::new();
        script.node(1);
        let (agent, epoch) = script.connected(1);
        script.restart_node(1);
        assert_eq!((script.agent(agent).status, script.agent(agent).is_connected()), (Status::Pending, false));
        assert_eq!(script.keepalive(agent, epoch), Err(Refusal::StaleEpoch));
    }

    #[test]
    fn update_of_an_older_generation_is_refused() {
        let mut script = Script::new();
        script.node(1);
        let old = script.renewal(1);
        script.restart_node(1);
        assert_eq!(script.apply(old), Outcome::Refused(Refusal::StaleGeneration));
        let agent = script.enroll();
        let open = script.open_under(agent, 1, 1);
        assert_eq!(script.apply(open), Outcome::Refused(Refusal::StaleGeneration));
    }

    #[test]
    fn a_node_without_a_lease_opens_no_session() {
        let mut script = Script::new();
        script.node(1);
        let agent = script.enroll();
        script.pass(script.lease.get());
        assert_eq!(script.open(agent, 1), SessionOutcome::Refused(Refusal::NoLease));
    }

    #[test]
    fn node_removal_marks_the_signing_key_as_exposed() {
        let mut script = Script::at_level(FeatureLevel::FIRST).with_first_user();
        let previous = |number: u8| RemovedNode { id: node(u64::from(number)), disk: Some([number; 16]) };
        script.control.retire_nodes(script.control.index().next(), [previous(8)]);
        assert_eq!(script.control.signing_key_exposed_at(), None, "earlier entries keep their meaning");
        script.upgrade(FeatureLevel::SECURITY_HARDENING);
        assert_eq!(script.control.signing_key_exposed_at(), None, "no backup of an earlier version contains the key");
        let index = script.control.index().next();
        script.control.retire_nodes(index, [previous(9)]);
        assert_eq!(script.control.signing_key_exposed_at(), Some(index));
    }

    #[test]
    fn a_node_id_that_never_joined_can_be_barred_and_a_member_cannot() {
        let mut script = Script::initialized();
        script.node(1);
        for number in [1, 7, 7] {
            assert_eq!(script.apply(Change::BarNode(node(number))), Outcome::Done);
        }
        let barred: Vec<_> = script.control.removed_nodes().copied().collect();
        assert_eq!(barred, [RemovedNode { id: node(7), disk: None }]);
        assert_eq!(script.control.signing_key_exposed_at(), None, "the barred node never had the key");
        let renewal = script.renewal(7);
        assert_eq!(script.apply(renewal), Outcome::Refused(Refusal::RemovedNode));
    }

    #[test]
    fn two_nodes_cannot_have_one_name() {
        let mut script = Script::new();
        script.node(1);
        let Change::RenewLease(mut renewal) = script.renewal(2) else { panic!("a renewal") };
        renewal.name = script.control.node(node(1)).expect("registered above").name.clone();
        let outcome = script.apply(Change::RenewLease(renewal));
        assert_eq!(outcome, Outcome::Refused(Refusal::NodeNameTaken));
    }

    #[test]
    fn removed_node_loses_its_sessions_and_cannot_return() {
        let mut script = Script::new();
        script.node(1);
        script.node(2);
        let ((agent, epoch), (other, _)) = (script.connected(1), script.connected(2));
        let previous = RemovedNode { id: node(1), disk: Some([1; 16]) };
        let events = script.control.retire_nodes(script.control.index().next(), [previous]);
        assert!(
            events.iter().any(|event| matches!(event, Event::SessionEnded { agent: ended, .. } if *ended == agent))
        );
        assert_eq!((script.agent(agent).status, script.agent(other).status), (Status::Pending, Status::Active));
        assert_eq!(script.keepalive(agent, epoch), Err(Refusal::StaleEpoch));
        let renewal = script.renewal(1);
        assert_eq!(script.apply(renewal), Outcome::Refused(Refusal::RemovedNode));
        assert!(script.control.node(node(1)).is_none() && script.control.is_removed_node(node(1)));
        assert!(!script.control.is_removed_node(node(2)));
    }

    #[test]
    fn draining_node_keeps_its_sessions_and_opens_none() {
        let mut script = Script::initialized();
        script.node(1);
        script.node(2);
        let (agent, _) = script.connected(1);
        let drain = |drains| Change::DrainNode(DrainNode { node: node(1), drains });
        script.user("nobody");
        let denied = Outcome::Refused(Refusal::Denied(Action::ClusterUpdateConfig));
        assert_eq!(script.apply_by("nobody", drain(true)), denied);
        assert_eq!(script.apply_by("wazuh", drain(true)), Outcome::Done);
        let other = Change::DrainNode(DrainNode { node: node(2), drains: true });
        assert_eq!(script.apply(other), Outcome::Refused(Refusal::LastNode));
        assert_eq!(script.agent(agent).status, Status::Active);
        let newcomer = script.enroll();
        assert_eq!(script.open(newcomer, 1), SessionOutcome::Refused(Refusal::NodeDrains));
        assert!(matches!(script.open(agent, 2), SessionOutcome::Opened(_)), "the agent goes to another node");
        script.restart_node(1);
        assert_eq!(script.open(newcomer, 1), SessionOutcome::Refused(Refusal::NodeDrains), "a restart changes nothing");
        assert_eq!(script.apply(drain(false)), Outcome::Done);
        assert!(matches!(script.open(newcomer, 1), SessionOutcome::Opened(_)));
        let unknown = Change::DrainNode(DrainNode { node: node(9), drains: true });
        assert_eq!(script.apply(unknown), Outcome::Refused(Refusal::UnknownNode));
    }

    #[test]
    fn the_name_of_a_removed_node_is_free() {
        let mut script = Script::new();
        script.node(1);
        let Change::RenewLease(mut renewal) = script.renewal(2) else { panic!("a renewal") };
        renewal.name = script.control.node(node(1)).expect("registered above").name.clone();
        let next = script.control.index().next();
        script.control.retire_nodes(next, [RemovedNode { id: node(1), disk: Some([1; 16]) }]);
        assert_eq!(script.apply(Change::RenewLease(renewal)), Outcome::Done);
    }

    #[test]
    fn node_system_is_stored_and_updated_on_change() {
        let mut script = Script::new();
        let mut renew = |uname: Option<&str>| {
            let Change::RenewLease(renewal) = script.renewal(1) else { panic!("a renewal") };
            let system =
                |uname| Shared::new(NodeSystem { uname: Some(ShortText::truncated(uname)), ..NodeSystem::default() });
            assert_eq!(
                script.apply(Change::RenewLease(RenewLease { system: uname.map(system), ..renewal })),
                Outcome::Done
            );
            let known = script.control.node(node(1)).and_then(|node| node.system.clone());
            known.and_then(|system| system.uname.clone()).map(|uname| uname.to_string())
        };
        let reported = [None, Some("Linux 1"), None, Some("Linux 2"), None].map(&mut renew);
        assert_eq!(
            reported.each_ref().map(Option::as_deref),
            [None, Some("Linux 1"), Some("Linux 1"), Some("Linux 2"), Some("Linux 2")]
        );
    }

    #[test]
    fn lease_renewal_keeps_the_revision() {
        let mut script = Script::new();
        script.node(1);
        let before = script.control.node(node(1)).expect("registered above").revision;
        script.pass(1_000);
        script.node(1);
        assert_eq!(script.control.node(node(1)).expect("registered above").revision, before);
    }
}
