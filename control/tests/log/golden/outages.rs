//! Changes about outages, which require [`FeatureLevel::V0_5`].

use muster_control::{
    Change, DirectDelivery, DirectResult, FeatureLevel, HostFacts, IssueCommand, LocalEdit, NodeFacts, NodeId,
    NotificationKind, NotifyChange, ReceiverFact, SettingsDigest, Shared, ShortText, Timestamp, WorkingAnalysis,
};

pub(super) const GOLDEN: &str = include_str!("outages.txt");

pub(super) fn changes() -> Vec<Change> {
    let Change::IssueCommand(issue) = super::triggered_response() else { panic!("expected a command") };
    let record = |result| {
        let direct = Some(DirectDelivery { result, at: Timestamp::from_millis(5) });
        Change::IssueCommand(IssueCommand { direct, ..issue.clone() })
    };
    let facts = NodeFacts {
        node: NodeId::new(2),
        low_disk: None,
        certificates: Vec::new(),
        agent_listener: None,
        faults: None,
        open_enrollment: None,
        wrong_clock: None,
        drops_events_since: None,
        analysis: Some(WorkingAnalysis {
            since: Timestamp::from_millis(7),
            failed_at: Some(Timestamp::from_millis(5)),
        }),
        host: None,
        agent_ports: None,
    };
    let text = ShortText::truncated;
    let host = HostFacts {
        settings: vec![SettingsDigest { part: text("<ruleset>"), digest: 9, is_own: true }],
        changed_at: Timestamp::from_millis(3),
        receivers: vec![ReceiverFact { name: text("pager"), kinds: vec![NotificationKind::LostNode] }],
        collectors: vec![text("aws-s3")],
        has_authority_key: true,
        serves_dashboard: false,
        edits: vec![LocalEdit {
            subject: text("client.keys"),
            detail: text("Edited."),
            since: Timestamp::from_millis(4),
        }],
        is_witness: true,
        is_standby: None,
    };
    let with_host = NodeFacts { analysis: None, host: Some(Shared::new(host)), ..facts.clone() };
    let mut changes = [DirectResult::Written, DirectResult::Unproven, DirectResult::Expired].map(record).to_vec();
    changes.extend([facts, with_host].map(|facts| Change::Notify(NotifyChange::Node(Shared::new(facts)))));
    changes.iter().for_each(|change| assert_eq!(change.needs(), FeatureLevel::V0_5));
    changes
}
