//! Searches for problems while this node leads, counts them, and stores notifications about them in the log.

use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_control::{Change, NotifyChange, ReportConditions};
use muster_problems::{Facts, Found, Member, Subject, kinds};
use muster_raft::{Replica, Status};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::cluster_receivers;
use crate::config::{NotifyConfig, ReceiverConfig};
use crate::metrics::ProblemCounts;
use crate::report::{ReportSchedule, ReportSettings};

/// Interval between two searches for the problems of nodes.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Pause after a search for all kinds, as a multiple of its duration. It reads all agents, and so takes 1 % of a core.
const PAUSE_FACTOR: u32 = 100;

/// Longest such pause. It is also the pause without receivers, when only the metric needs the result.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Task that reports problems.
pub(crate) struct Reporter {
    replica: Replica,
    config: Arc<NotifyConfig>,
    counts: ProblemCounts,
    schedule: ReportSchedule,
    /// Time of the next search for all kinds.
    full_search_at: Instant,
}

impl Reporter {
    pub(crate) fn new(replica: Replica, config: Arc<NotifyConfig>, counts: ProblemCounts) -> Self {
        Self { replica, config, counts, schedule: ReportSchedule::default(), full_search_at: Instant::now() }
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
            if !self.replica.leads() {
                self.schedule = ReportSchedule::default();
                self.full_search_at = Instant::now();
                self.counts.clear();
                continue;
            }
            let is_full = Instant::now() >= self.full_search_at;
            while let Some(Some(report)) = stop.run_until_cancelled(self.next(is_full)).await
                && self.store(report).await
            {}
        }
    }

    /// Searches for all kinds, or only for those of nodes, and returns the next report. The search does not run on the
    /// threads for IO.
    async fn next(&mut self, is_full: bool) -> Option<ReportConditions> {
        // After a restart, the view of this node can be hours old, with nodes that were lost then.
        let (control, now) = (self.replica.read().await.ok()?.control, self.replica.now());
        let (members, counts) = (members(&self.replica.status()), self.counts.clone());
        let (config, mut schedule) = (Arc::clone(&self.config), std::mem::take(&mut self.schedule));
        let searched = tokio::task::spawn_blocking(move || {
            let began = Instant::now();
            let mut facts = Facts::new(&control, &members, &config.limits, now);
            facts.has_single_sign_on = config.has_single_sign_on;
            let kinds = kinds().filter(|kind| is_full || kind.subject == Subject::Nodes);
            let found: Vec<_> = kinds.map(|kind| Found::search(kind, &facts)).collect();
            found.iter().for_each(|found| counts.update(found));
            let receivers =
                cluster_receivers::all(&control, config.receivers.iter().map(ReceiverConfig::fact).collect());
            if receivers.is_empty() {
                return (None, schedule, MAX_PAUSE);
            }
            let settings = ReportSettings { receivers: &receivers, change_bytes: config.change_bytes };
            let report = schedule.next(&found, &facts, settings);
            (report, schedule, MAX_PAUSE.min(began.elapsed() * PAUSE_FACTOR))
        });
        let (report, schedule, pause) = searched.await.unwrap_or_else(|error| {
            tracing::error!(%error, "search for conditions ended with a panic");
            (None, ReportSchedule::default(), MAX_PAUSE)
        });
        self.schedule = schedule;
        if is_full {
            self.full_search_at = Instant::now() + pause;
        }
        report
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

fn members(status: &Status) -> Vec<Member> {
    let members = status.members.iter().map(|member| Member {
        node: member.node_id,
        is_voter: member.is_voter,
        health: member.health.clone(),
        is_restored: status.restored.contains(&member.node_id),
    });
    members.collect()
}
