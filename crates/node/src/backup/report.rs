//! Stores the state of this node's backups in the log, so that every node can list their problems.

use std::time::Duration;

use muster_control::{BackupStatus, Change, FeatureLevel, Millis, NotifyChange, ReportBackups, Shared};
use muster_raft::Replica;
use tokio::sync::watch;
use tokio::time::sleep;

use super::schedule::Progress;

/// Delay before the next attempt, if the cluster did not store a report.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Reports the schedule, and then each result. `progress` is `None` until the first check has ended.
pub(super) async fn run(
    replica: Replica,
    interval: Millis,
    lacks_key: bool,
    mut progress: watch::Receiver<Option<Progress>>,
) {
    loop {
        let current = progress.borrow_and_update().clone();
        let status = |known: Option<&BackupStatus>, level| {
            let earlier = known.map(|known| Progress {
                newest: known.newest,
                failure: known.failure.clone(),
                exposes_key: known.exposes_key == Some(true),
            });
            let Progress { newest, failure, exposes_key } = current.or(earlier).unwrap_or_default();
            let since = known.map_or_else(|| replica.now(), |known| known.since);
            let flag = |is_set: bool| (is_set && newest.is_some() && level >= FeatureLevel::V0_8).then_some(true);
            let (lacks_key, exposes_key) = (flag(lacks_key), flag(exposes_key));
            Some(BackupStatus { interval, since, newest, failure, lacks_key, exposes_key })
        };
        if !report(&replica, status).await {
            sleep(RETRY_DELAY).await;
        } else if progress.changed().await.is_err() {
            return;
        }
    }
}

/// Removes the report of an earlier process that had backups.
pub(super) async fn withdraw(replica: Replica) {
    while !report(&replica, |_, _| None).await {
        sleep(RETRY_DELAY).await;
    }
}

/// Derives the status from the stored one, and proposes it if it differs. Returns whether the cluster has it now.
async fn report(
    replica: &Replica,
    status: impl FnOnce(Option<&BackupStatus>, FeatureLevel) -> Option<BackupStatus>,
) -> bool {
    // After a restart, the view of this node can be older than its last report.
    let Ok(view) = replica.read().await else { return false };
    let (control, node) = (view.control, replica.node_id());
    let known = control.notifications().backups(node);
    let status = status(known, control.feature_level());
    if status.as_ref() == known {
        return true;
    }
    if control.node(node).is_none() {
        return false;
    }
    let change = Change::Notify(NotifyChange::Backups(Shared::new(ReportBackups { node, status })));
    replica.propose(change).await.is_ok()
}
