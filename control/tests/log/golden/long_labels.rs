//! Long labels and reports about backups without a key, which require [`FeatureLevel::V0_8`].

use muster_control::{
    AgentId, AgentInfo, BackupStatus, Change, Epoch, FeatureLevel, LivenessUpdate, Millis, NodeId, NotifyChange,
    RecordLiveness, ReportBackups, Shared, ShortText, Timestamp,
};

pub(super) const GOLDEN: &str = include_str!("long_labels.txt");

pub(super) fn changes() -> Vec<Change> {
    let info =
        Some(AgentInfo { labels: Some("a".repeat(ShortText::LIMIT + 1).as_str().into()), ..AgentInfo::default() });
    let update =
        LivenessUpdate { agent: AgentId::new(1), epoch: Epoch::new(1), keepalive_at: None, info, withholds: None };
    let (interval, since) = (Millis::from_secs(1), Timestamp::from_millis(5));
    let status = Some(BackupStatus {
        interval,
        since,
        newest: None,
        failure: None,
        lacks_key: Some(true),
        exposes_key: Some(true),
    });
    let changes = vec![
        Change::RecordLiveness(RecordLiveness { updates: vec![update], refused: None }),
        Change::Notify(NotifyChange::Backups(Shared::new(ReportBackups { node: NodeId::new(2), status }))),
    ];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_8));
    changes
}
