//! Facts about refused certificates, which require [`FeatureLevel::V0_3`].

use muster_control::{
    CertificateFact, Change, FeatureLevel, NodeFacts, NodeId, NotifyChange, RefusedCertificate, Shared, Timestamp,
};

use super::label;

pub(super) const GOLDEN: &str = include_str!("certificates.txt");

pub(super) fn changes() -> Vec<Change> {
    let at = Timestamp::from_millis(5);
    let refused = Some(RefusedCertificate { reason: label("b"), since: at });
    let facts = NodeFacts {
        node: NodeId::new(2),
        low_disk: None,
        certificates: vec![CertificateFact { name: label("a"), expires_at: at, refused, lifetime: None }],
        agent_listener: None,
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    };
    let change = Change::Notify(NotifyChange::Node(Shared::new(facts)));
    assert_eq!(change.needs(), FeatureLevel::V0_3);
    vec![change]
}
