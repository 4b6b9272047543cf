//! Changes of notifications, which require [`FeatureLevel::FLEET_MAINTENANCE`].

use muster_control::{
    AgentListener, CertificateFact, Change, ConditionKey, FeatureLevel, LogIndex, LowDiskSpace, NewNotification,
    NodeFacts, NodeId, NotificationKind, NotificationText, NotifyChange, ReceiverFailure, RecordNotification,
    RecordRecipients, ReportConditions, ReportedCondition, Shared, ShortText, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("notifications.txt");

/// Returns one change for each form.
pub(super) fn changes() -> Vec<Change> {
    let label = |text: &str| ShortText::truncated(text);
    let at = Timestamp::from_millis(1_700_000_000_000);
    let text = NotificationText {
        kind: NotificationKind::SilentAgents,
        is_critical: true,
        title: label("2 agents are silent"),
        detail: label("They sent nothing."),
        count: 2,
        examples: vec![label("web-01")],
    };
    let key = ConditionKey { kind: NotificationKind::SilentAgents, object: 7 };
    let seen = LogIndex::new(40);
    let ended = vec![ConditionKey { kind: NotificationKind::LostNode, object: 2 }];
    let report = ReportConditions {
        revision: seen,
        notification: Some(NewNotification { text: Shared::new(text), receivers: vec![label("ops")] }),
        reported: vec![ReportedCondition { key, occurrence: at.as_millis() }],
        ended: ended.clone(),
    };
    let record = RecordNotification {
        receiver: label("ops"),
        sent: vec![LogIndex::new(41), LogIndex::new(42)],
        failure: Some(ReceiverFailure { since: at, error: label("connection refused") }),
    };
    let facts = NodeFacts {
        node: NodeId::new(2),
        low_disk: Some(LowDiskSpace { since: at, free_bytes: 1 << 30 }),
        certificates: vec![CertificateFact {
            name: label("api.certificate"),
            expires_at: at,
            refused: None,
            lifetime: None,
        }],
        agent_listener: None,
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    };
    let listener = AgentListener { hosts: vec![label("node-1")], expires_at: at, fault: Some(label("expired")) };
    let with_listener = NodeFacts {
        node: NodeId::new(2),
        low_disk: None,
        certificates: vec![],
        agent_listener: Some(Shared::new(listener)),
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: None,
        host: None,
        agent_ports: None,
    };
    let recipients = RecordRecipients {
        receiver: label("mail"),
        notification: LogIndex::new(41),
        recipients: vec![label("ops@example.com")],
    };
    let changes = [
        NotifyChange::Report(report),
        NotifyChange::Report(ReportConditions { revision: seen, notification: None, reported: vec![], ended }),
        NotifyChange::Record(record),
        NotifyChange::Node(Shared::new(facts)),
        NotifyChange::Node(Shared::new(with_listener)),
        NotifyChange::RecordRecipients(recipients),
    ];
    let changes: Vec<_> = changes.into_iter().map(Change::Notify).collect();
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::FLEET_MAINTENANCE));
    changes
}
