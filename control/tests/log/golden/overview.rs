//! Facts of nodes for the history and the problems, which require [`FeatureLevel::V0_3`].

use muster_control::{
    Change, FeatureLevel, Generation, InterfaceFault, Millis, NodeFacts, NodeId, NotifyChange, OpenEnrollment,
    RenewLease, Shared, Timestamp,
};

use super::label;

pub(super) const GOLDEN: &str = include_str!("overview.txt");

pub(super) fn changes() -> Vec<Change> {
    let (node, since) = (NodeId::new(2), Timestamp::from_millis(5));
    let renewal = RenewLease {
        node,
        name: "node-2".parse().expect("a node name"),
        generation: Generation::new(5),
        lease: Millis::from_secs(10),
        address: label("127.0.0.1"),
        version: label("0.1.0"),
        system: None,
        responses: None,
        events: Some(1_000),
    };
    let report = |faults, open_enrollment| {
        let certificates = vec![];
        let facts = NodeFacts {
            node,
            low_disk: None,
            certificates,
            agent_listener: None,
            faults,
            open_enrollment,
            wrong_clock: None,
            drops_events_since: None,
            analysis: None,
            host: None,
            agent_ports: None,
        };
        Change::Notify(NotifyChange::Node(Shared::new(facts)))
    };
    let changes = vec![
        Change::RenewLease(renewal),
        report(Some(vec![InterfaceFault { interface: label("a"), detail: label("b"), since: Some(since) }]), None),
        report(None, Some(OpenEnrollment { listen: label("[::]:1"), since })),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes
}
