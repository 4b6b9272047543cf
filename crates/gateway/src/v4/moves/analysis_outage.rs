//! Decides whether agents leave a node whose analysis daemon is down.
//!
//! It reads only what the nodes have reported to the log, also for this node. So if all daemons fail together, each node
//! knows of the others before its own grace time ends, also after a loss of the quorum.

use std::time::Duration;

use muster_control::{Control, Node, NodeFacts, NodeId, Timestamp, WorkingAnalysis};

/// Time for which another daemon must have worked, unless the grace time is shorter. One that fails at each start works
/// for some seconds.
const STABLE_AFTER: Duration = Duration::from_secs(30);

/// Returns whether the agents of a node have to move: its daemon has been down for `grace`, and another node can take
/// them. The time starts again with the node, because the manager of a host boots after it.
pub(super) fn has_to_move(control: &Control, here: NodeId, grace: Duration, now: Timestamp) -> bool {
    let down_since = failed_at(control, here).zip(control.node(here)).map(|(since, node)| since.max(node.started_at));
    let can_take_agents = |node: &Node| {
        let is_stable = |analysis: WorkingAnalysis| now.since(analysis.since) >= grace.min(STABLE_AFTER).into();
        node.lease_until.is_some() && node.draining_since.is_none() && working(control, node.id).is_some_and(is_stable)
    };
    !grace.is_zero()
        && down_since.is_some_and(|since| now.since(since) >= grace.into())
        && control.nodes().any(can_take_agents)
}

/// Returns whether agents would get no alerts on the other node, although they get them here.
pub(super) fn is_worse(control: &Control, here: NodeId, other: &Node) -> bool {
    other.lease_until.is_some() && failed_at(control, other.id).is_some() && failed_at(control, here).is_none()
}

/// Returns the time at which the daemon of a node came back after an outage.
pub(super) fn recovered_at(control: &Control, node: NodeId) -> Option<Timestamp> {
    working(control, node).filter(|analysis| analysis.failed_at.is_some()).map(|analysis| analysis.since)
}

fn failed_at(control: &Control, node: NodeId) -> Option<Timestamp> {
    control.notifications().node(node).and_then(NodeFacts::analysis_failed_at)
}

fn working(control: &Control, node: NodeId) -> Option<WorkingAnalysis> {
    control.notifications().node(node)?.analysis
}

#[cfg(test)]
mod tests {
    use muster_control::{
        Change, ChangeId, Departure, DrainNode, Entry, FeatureLevel, Generation, InterfaceFault, Millis, NotifyChange,
        ReleaseLease, RenewLease, Shared, ShortText,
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

        fn move_at(&self, now: u64) -> bool {
            has_to_move(&self.0, HERE, GRACE, Timestamp::from_secs(now))
        }
    }

    #[test]
    fn agents_move_only_after_the_grace_time() {
        let mut nodes = Nodes::with_outage();
        assert_eq!([399, 400].map(|now| nodes.move_at(now)), [false, true]);
        assert!(!has_to_move(&nodes.0, HERE, Duration::ZERO, Timestamp::from_secs(400)));
        nodes.start(500, HERE, 2);
        assert_eq!([799, 800].map(|now| nodes.move_at(now)), [false, true], "the host has booted");
        nodes.works(900, HERE, Some(100));
        assert!(!nodes.move_at(900));
    }

    #[test]
    fn agents_stay_without_a_working_daemon_elsewhere() {
        let stay_after = |change: fn(&mut Nodes)| {
            let mut nodes = Nodes::with_outage();
            change(&mut nodes);
            !nodes.move_at(400)
        };
        assert!(stay_after(|nodes| nodes.fails(101, OTHER)), "all daemons are down");
        assert!(stay_after(|nodes| nodes.report(101, OTHER, None, None)), "the other node has no manager");
        assert!(stay_after(|nodes| nodes.works(371, OTHER, Some(101))), "the other daemon has just started");
        assert!(stay_after(|nodes| nodes.apply(101, Change::DrainNode(DrainNode { node: OTHER, drains: true }))));
        assert!(stay_after(|nodes| {
            nodes.apply(101, Change::ReleaseLease(ReleaseLease { node: OTHER, generation: Generation::new(1) }));
        }));
    }

    #[test]
    fn only_agents_that_left_during_an_outage_return() {
        let mut nodes = Nodes::with_outage();
        let is_due = |nodes: &Nodes, left_at| {
            let departure = Departure { node: HERE, at: Timestamp::from_secs(left_at) };
            nodes.0.is_return_due(&departure, Timestamp::from_secs(1_000))
        };
        assert!(!is_due(&nodes, 400) && is_worse(&nodes.0, OTHER, nodes.0.node(HERE).unwrap()));
        nodes.works(900, HERE, Some(100));
        assert_eq!([99, 400, 901].map(|left_at| is_due(&nodes, left_at)), [false, true, false]);
    }
}
