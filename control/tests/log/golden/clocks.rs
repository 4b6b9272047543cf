//! Facts about wrong clocks, which require [`FeatureLevel::V0_4`].

use muster_control::{Change, FeatureLevel, NodeFacts, NodeId, NotifyChange, Shared, Timestamp, WrongClock};

pub(super) const GOLDEN: &str = include_str!("clocks.txt");

pub(super) fn changes() -> Vec<Change> {
    let facts = NodeFacts {
        node: NodeId::new(2),
        low_disk: None,
        certificates: Vec::new(),
        agent_listener: None,
        faults: None,
        open_enrollment: None,
        wrong_clock: Some(WrongClock { ahead_seconds: -7, since: Timestamp::from_millis(5) }),
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    };
    let change = Change::Notify(NotifyChange::Node(Shared::new(facts)));
    assert_eq!(change.needs(), FeatureLevel::V0_4);
    vec![change]
}
