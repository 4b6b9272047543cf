//! Looks for conditions while this node leads, and stores notifications about them in the log.

use std::sync::Arc;
use std::time::Duration;

use muster_control::{Change, FeatureLevel, NotifyChange, ReportConditions};
use muster_raft::{Member, Replica};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::conditions::{Conditions, Voter};
use crate::config::NotifyConfig;
use crate::leader::leads;
use crate::report::{ReportSchedule, ReportSettings};

/// Interval between two checks of all conditions.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Number of log entries that a voter may be behind the leader and still replace another node.
const MAX_LAG_ENTRIES: u64 = 10_000;

/// Time since the last response of a voter after which its lag does not count.
const MAX_SILENCE: Duration = Duration::from_secs(5);

/// Task that reports conditions.
pub(crate) struct Reporter {
    replica: Replica,
    config: Arc<NotifyConfig>,
    schedule: ReportSchedule,
}

impl Reporter {
    pub(crate) fn new(replica: Replica, config: Arc<NotifyConfig>) -> Self {
        Self { replica, config, schedule: ReportSchedule::default() }
    }

    /// Runs until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut ticks = interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick() => {}
            }
            if !leads(&self.replica) {
                self.schedule = ReportSchedule::default();
                continue;
            }
            while let Some(Some(report)) = stop.run_until_cancelled(self.next()).await
                && self.store(report).await
            {}
        }
    }

    /// Returns the next report. The search reads all agents, so it does not run on the threads for IO.
    async fn next(&mut self) -> Option<ReportConditions> {
        // After a restart, the view of this node can be hours old, with nodes that were lost then.
        let (control, now) = (self.replica.read().await.ok()?.control, self.replica.now());
        if control.feature_level() < FeatureLevel::FLEET_MAINTENANCE {
            return None; // a node with an earlier version would stop at the entry
        }
        let members = self.replica.status().members;
        let voters: Vec<_> = members
            .iter()
            .filter(|member| member.is_voter)
            .map(|member| Voter { node: member.node_id, is_behind: is_behind(member) })
            .collect();
        let (config, mut schedule) = (Arc::clone(&self.config), std::mem::take(&mut self.schedule));
        let searched = tokio::task::spawn_blocking(move || {
            let conditions = Conditions { control: &control, voters: &voters, limits: &config.limits, now };
            let settings = ReportSettings { receivers: &config.receivers, change_bytes: config.change_bytes };
            let report = schedule.next(&conditions, settings);
            (report, schedule)
        });
        match searched.await {
            Ok((report, schedule)) => {
                self.schedule = schedule;
                report
            }
            Err(error) => {
                tracing::error!(%error, "search for conditions ended with a panic");
                None
            }
        }
    }

    /// Stores a report in the log. Returns whether the next one can follow.
    async fn store(&self, report: ReportConditions) -> bool {
        let text = report.notification.as_ref().map(|notification| notification.text.clone());
        match self.replica.propose(Change::Notify(NotifyChange::Report(report))).await {
            Ok(proposed) => {
                // Another leader may have been first. Then the report had no effect, and the next search decides.
                let stored = self.replica.view().control.notifications().revision() == proposed.index;
                if let Some(text) = text.filter(|_| stored) {
                    let (kind, title) = (text.kind.as_str(), text.title.as_str());
                    tracing::info!(kind, title, id = %proposed.index, "notification created");
                }
                stored
            }
            Err(error) => {
                tracing::warn!(%error, "notification not stored, trying again");
                false
            }
        }
    }
}

/// Returns whether a voter responds, but lacks too many entries.
///
/// The lag of a silent voter proves nothing: for a new leader, it is the whole log. If the voter stays silent, it loses
/// its lease and counts as lost.
fn is_behind(member: &Member) -> bool {
    let responds = member.last_contact.is_some_and(|ago| ago < MAX_SILENCE);
    responds && member.lag.is_some_and(|lag| lag > MAX_LAG_ENTRIES)
}

#[cfg(test)]
mod tests {
    use muster_control::{LogIndex, NodeId};

    use super::*;

    #[test]
    fn unresponsive_voter_is_not_reported_as_lagging() {
        let is_behind = |lag, last_contact| {
            is_behind(&Member {
                node_id: NodeId::new(2),
                address: String::new(),
                is_voter: true,
                matched: Some(LogIndex::default()),
                lag: Some(lag),
                last_contact,
                is_outdated: false,
            })
        };
        let now = Some(Duration::from_millis(40));
        assert!(is_behind(MAX_LAG_ENTRIES + 1, now));
        assert!(!is_behind(MAX_LAG_ENTRIES, now));
        assert!(!is_behind(MAX_LAG_ENTRIES + 1, None), "it failed before this node became the leader");
        assert!(!is_behind(MAX_LAG_ENTRIES + 1, Some(MAX_SILENCE)), "it failed while this node led");
    }
}
