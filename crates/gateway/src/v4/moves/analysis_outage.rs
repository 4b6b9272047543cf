//! Decides whether agents leave a node that cannot raise alerts. It reads the health verdicts of the nodes.

use std::time::Duration;

use muster_control::{Control, Duty, FaultCause, Node, NodeHealth, NodeId, Timestamp};

/// Time for which another daemon must have worked, unless the grace time is shorter. One that fails at each start works
/// for some seconds.
const STABLE_AFTER: Duration = Duration::from_secs(30);

/// Time in which all nodes notice a fault that they share. Only a later verdict shows that another node is spared, so the
/// hosts never all give up their agents.
const NOTICED_WITHIN: Duration = Duration::from_secs(2);

/// How agents leave a node. The more urgent way is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failover {
    /// As in a rebalance. The spool keeps the events of the agents that stay.
    Gradual,
    /// At the rate of a drain, and also those with slow retries, because the spool is about to lose events.
    AtOnce,
}

/// Returns how the agents of a node have to leave, if another node can take them. A daemon that is down has `grace` to
/// come back. That time starts again with the node, because the manager of a host boots after it.
pub(super) fn failover(
    control: &Control,
    here: NodeId,
    grace: Duration,
    health: impl Fn(NodeId) -> NodeHealth,
) -> Option<Failover> {
    let own = health(here);
    let outage = own.analysis_outage().filter(|_| !grace.is_zero())?;
    let can_take_agents = |node: &Node| {
        let other = health(node.id);
        let is_spared = other.can(Duty::Alerts) && other.age + NOTICED_WITHIN <= outage.lasted;
        let is_open = node.lease_until.is_some() && node.draining_since.is_none();
        is_open && is_spared && other.alerting_for >= grace.min(STABLE_AFTER)
    };
    let is_due = outage.cause == FaultCause::AlertsDiskFull || outage.lasted >= grace;
    let failover = if own.fault(&FaultCause::Spool).is_some() { Failover::AtOnce } else { Failover::Gradual };
    (is_due && control.nodes().any(can_take_agents)).then_some(failover)
}

/// Returns whether agents may get no alerts on the other node, although they get them here.
pub(super) fn is_worse(here: NodeId, other: &Node, health: impl Fn(NodeId) -> NodeHealth) -> bool {
    let has_failed = |health: NodeHealth| !health.is_known() || health.failure(Duty::Alerts).is_some();
    other.lease_until.is_some() && has_failed(health(other.id)) && !has_failed(health(here))
}

/// Returns the time at which the daemon of a node came back after an outage.
pub(super) fn recovered_at(control: &Control, node: NodeId) -> Option<Timestamp> {
    let analysis = control.notifications().node(node)?.analysis?;
    analysis.failed_at.map(|_| analysis.since)
}

#[cfg(test)]
mod tests {
    use muster_control::{
        Change, ChangeId, Departure, DrainNode, Entry, FeatureLevel, Generation, InterfaceFault, Millis, NodeFacts,
        NodeFault, NotifyChange, ReleaseLease, RenewLease, Shared, ShortText, WorkingAnalysis,
    };

    use super::*;

    const GRACE: Duration = Duration::from_secs(300);
    const HERE: NodeId = NodeId::new(1);
    const OTHER: NodeId = NodeId::new(2);

    /// Two nodes that have reported nothing yet. All times are in seconds.
    struct Nodes(Control);

    impl Nodes {
        fn new() -> Self {
            let mut nodes = Self(Control::at_first_level());
            nodes.apply(0, Change::RaiseLevel(FeatureLevel::NEWEST));
            nodes.start(0, HERE, 1);
            nodes.start(0, OTHER, 1);
            nodes
        }

        /// Returns nodes of which only this one has lost its daemon, at 100 s.
        fn with_outage() -> Self {
            let mut nodes = Self::new();
            nodes.works(0, OTHER, None);
            nodes.fails(100, HERE);
            nodes
        }

        fn apply(&mut self, at: u64, change: Change) {
            let (index, timestamp) = (self.0.index().next(), Timestamp::from_secs(at));
            let change_id = ChangeId::new(u128::from(index.get()).to_be_bytes());
            self.0.apply(&Entry { index, timestamp, change_id, fingerprint: 0, change });
        }

        fn start(&mut self, at: u64, node: NodeId, generation: u64) {
            let renewal = RenewLease {
                node,
                name: format!("node-{node}").parse().unwrap(),
                generation: Generation::new(generation),
                lease: Millis::from_secs(3_600),
                address: ShortText::truncated("127.0.0.1"),
                version: ShortText::truncated("0.5.0"),
                system: None,
                responses: None,
                events: None,
            };
            self.apply(at, Change::RenewLease(renewal));
        }

        fn report(&mut self, at: u64, node: NodeId, fault: Option<InterfaceFault>, analysis: Option<WorkingAnalysis>) {
            let facts = NodeFacts {
                node,
                low_disk: None,
                certificates: Vec::new(),
                agent_listener: None,
                faults: fault.map(|fault| vec![fault]),
                open_enrollment: None,
                wrong_clock: None,
                drops_events_since: None,
                analysis,
                host: None,
                agent_ports: None,
            };
            self.apply(at, Change::Notify(NotifyChange::Node(Shared::new(facts))));
        }

        fn fails(&mut self, at: u64, node: NodeId) {
            let [interface, detail] = [InterfaceFault::EVENTS, "It is down."].map(ShortText::truncated);
            self.report(
                at,
                node,
                Some(InterfaceFault { interface, detail, since: Some(Timestamp::from_secs(at)) }),
                None,
            );
        }

        fn works(&mut self, at: u64, node: NodeId, failed_at: Option<u64>) {
            let (since, failed_at) = (Timestamp::from_secs(at), failed_at.map(Timestamp::from_secs));
            self.report(at, node, None, Some(WorkingAnalysis { since, failed_at }));
        }

        /// Returns the decision of a node that has had a fault for this time.
        fn failover(&self, cause: FaultCause, lasted: u64, other: &NodeHealth) -> Option<Failover> {
            let own = failed(cause, lasted);
            failover(&self.0, HERE, GRACE, |node| if node == HERE { own.clone() } else { other.clone() })
        }
    }

    fn healthy() -> NodeHealth {
        NodeHealth { alerting_for: STABLE_AFTER, ..NodeHealth::new(&[Duty::Alerts], []) }
    }

    fn failed(cause: FaultCause, lasted: u64) -> NodeHealth {
        let fault = NodeFault { lasted: Duration::from_secs(lasted), ..NodeFault::failure(Duty::Alerts, cause, "") };
        NodeHealth::new(&[Duty::Alerts], [fault])
    }

    #[test]
    fn agents_move_only_after_the_grace_time() {
        let nodes = Nodes::new();
        let after = |cause, lasted| nodes.failover(cause, lasted, &healthy());
        assert_eq!([299, 300].map(|lasted| after(FaultCause::AnalysisDown, lasted)), [None, Some(Failover::Gradual)]);
        assert_eq!([1, 2].map(|lasted| after(FaultCause::AlertsDiskFull, lasted)), [None, Some(Failover::Gradual)]);
        let health = |node| if node == HERE { failed(FaultCause::AlertsDiskFull, 400) } else { healthy() };
        assert_eq!(failover(&nodes.0, HERE, Duration::ZERO, health), None);
        assert!(is_worse(OTHER, nodes.0.node(HERE).unwrap(), health));
    }

    #[test]
    fn slow_agents_leave_only_if_the_spool_is_in_danger() {
        for mut own in [failed(FaultCause::AnalysisDown, 300), failed(FaultCause::AlertsDiskFull, 2)] {
            let decide = |own: &NodeHealth| {
                failover(&Nodes::new().0, HERE, GRACE, |node| if node == HERE { own.clone() } else { healthy() })
            };
            assert_eq!(decide(&own), Some(Failover::Gradual));
            own.faults.push(NodeFault::warning(Duty::Alerts, FaultCause::Spool, ""));
            assert_eq!(decide(&own), Some(Failover::AtOnce));
        }
    }

    #[test]
    fn agents_stay_without_a_working_daemon_elsewhere() {
        for (case, other) in [
            ("all disks are full", failed(FaultCause::AlertsDiskFull, 5)),
            ("the other node has no manager", NodeHealth { checked: vec![Duty::Voting], ..healthy() }),
            ("the other daemon has just started", NodeHealth { alerting_for: STABLE_AFTER / 2, ..healthy() }),
            ("the verdict is from before the fault", NodeHealth { age: Duration::from_secs(6), ..healthy() }),
            ("there is no verdict", NodeHealth::default()),
        ] {
            assert_eq!(Nodes::new().failover(FaultCause::AlertsDiskFull, 5, &other), None, "{case}");
        }
        for change in [
            Change::DrainNode(DrainNode { node: OTHER, drains: true }),
            Change::ReleaseLease(ReleaseLease { node: OTHER, generation: Generation::new(1) }),
        ] {
            let mut nodes = Nodes::new();
            nodes.apply(101, change);
            assert_eq!(nodes.failover(FaultCause::AlertsDiskFull, 5, &healthy()), None);
        }
    }

    #[test]
    fn only_agents_that_left_during_an_outage_return() {
        let mut nodes = Nodes::with_outage();
        let is_due = |nodes: &Nodes, left_at| {
            let departure = Departure { node: HERE, at: Timestamp::from_secs(left_at) };
            nodes.0.is_return_due(&departure, Timestamp::from_secs(1_000))
        };
        assert!(!is_due(&nodes, 400));
        nodes.works(900, HERE, Some(100));
        assert_eq!([99, 400, 901].map(|left_at| is_due(&nodes, left_at)), [false, true, false]);
    }
}
