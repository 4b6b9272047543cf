//! Reports about scheduled backups, which require [`FeatureLevel::V0_3`].

use muster_control::{
    BackupFailure, BackupStatus, Change, FeatureLevel, Millis, NodeId, NotifyChange, ReportBackups, Shared, Timestamp,
};

use super::label;

pub(super) const GOLDEN: &str = include_str!("backups.txt");

pub(super) fn changes() -> Vec<Change> {
    let status = BackupStatus {
        interval: Millis::from_secs(1),
        since: Timestamp::from_millis(5),
        newest: Some(Timestamp::from_millis(6)),
        failure: Some(BackupFailure { since: Timestamp::from_millis(7), error: label("a") }),
        lacks_key: None,
        exposes_key: None,
    };
    let report =
        |status| Change::Notify(NotifyChange::Backups(Shared::new(ReportBackups { node: NodeId::new(2), status })));
    let changes = vec![report(Some(status)), report(None)];
    assert!(changes.iter().all(|change| change.needs() == FeatureLevel::V0_3));
    changes
}
