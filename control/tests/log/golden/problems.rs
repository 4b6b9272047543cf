//! Kinds of notifications by name, and facts of nodes, which require [`FeatureLevel::V0_4`].

use muster_control::{
    CertificateFact, Change, ConditionKey, FeatureLevel, LogIndex, Millis, NodeFacts, NodeId, NotificationKind,
    NotifyChange, ReportConditions, Shared, ShortText, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("problems.txt");

pub(super) fn changes() -> Vec<Change> {
    let at = Timestamp::from_millis(5);
    let facts = |certificates, drops_events_since| {
        NotifyChange::Node(Shared::new(NodeFacts {
            node: NodeId::new(2),
            low_disk: None,
            certificates,
            agent_listener: None,
            faults: None,
            open_enrollment: None,
            wrong_clock: None,
            drops_events_since,
            analysis: None,
            host: None,
            agent_ports: None,
        }))
    };
    let certificate = CertificateFact {
        name: ShortText::truncated("a"),
        expires_at: at,
        refused: None,
        lifetime: Some(Millis::new(4)),
    };
    let ended = vec![ConditionKey { kind: NotificationKind::from_name("old_backup").expect("valid"), object: 2 }];
    let report = ReportConditions { revision: LogIndex::new(1), notification: None, reported: vec![], ended };
    let changes =
        [facts(vec![], Some(at)), facts(vec![certificate], None), NotifyChange::Report(report)].map(Change::Notify);
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_4));
    changes.into()
}
