//! The report of a node's ports, which requires [`FeatureLevel::V0_7`].

use muster_control::{AgentPorts, Change, FeatureLevel, NodeFacts, NodeId, NotifyChange, Shared};

pub(super) const GOLDEN: &str = include_str!("agent_ports.txt");

pub(super) fn changes() -> Vec<Change> {
    let facts = NodeFacts {
        node: NodeId::new(2),
        low_disk: None,
        certificates: Vec::new(),
        agent_listener: None,
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: Some(AgentPorts { channel: 1514, has_tcp: true, enrollment: 1515 }),
    };
    let change = Change::Notify(NotifyChange::Node(Shared::new(facts)));
    assert_eq!(change.needs(), FeatureLevel::V0_7);
    vec![change]
}
