//! History of the fleet: active agents, events and restarts in buckets, and marks for what happened.
//!
//! It needs no entries of its own. Each renewal of a lease is a sample, and carries the node's count of events. Without a
//! leader there are no renewals, so this time has no buckets. It starts with [`FeatureLevel::V0_3`](crate::FeatureLevel::V0_3).

mod apply;
mod bucket;
mod mark;

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{ClockJumps, Generation, Millis, NodeId, Shared, Timestamp};

pub use bucket::{Bucket, HistoryRange};
use bucket::{Sample, Series};
use mark::Marks;
pub use mark::{Mark, MarkKind};

/// History of the fleet. Its size is bounded: see [`HistoryRange::buckets`] and [`Mark::LIMIT`].
#[derive(Clone, Debug, Default)]
pub struct FleetHistory {
    last_renewal: Option<LastRenewal>,
    reports: OrdMap<NodeId, EventReport>,
    /// In the order of [`HistoryRange::ALL`].
    series: [Series; HistoryRange::ALL.len()],
    marks: Marks,
}

/// The last renewal of any lease.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct LastRenewal {
    #[n(0)]
    at: Timestamp,
    /// End of the longest lease. If no renewal follows until then, the cluster has an outage.
    #[n(1)]
    until: Timestamp,
}

/// The last count of events that a node reported.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct EventReport {
    #[n(0)]
    generation: Generation,
    /// Events since the start of this generation.
    #[n(1)]
    total: u64,
    #[n(2)]
    at: Timestamp,
}

/// One record of [`FleetHistory`] in a snapshot.
#[derive(Clone, Debug, Encode, Decode)]
pub enum HistoryRecord {
    /// The last renewal.
    #[n(0)]
    LastRenewal(#[n(0)] LastRenewal),
    /// The last report of a node.
    #[n(1)]
    Report(#[n(0)] NodeId, #[n(1)] EventReport),
    /// The buckets of a range, the oldest first.
    #[n(2)]
    Buckets(#[n(0)] HistoryRange, #[n(1)] Vec<Bucket>),
    /// The marks, in the order of their entries.
    #[n(3)]
    Marks(#[n(0)] Shared<Vec<Mark>>),
}

impl HistoryRecord {
    /// Removes what is after `now`.
    pub(crate) fn rewind(&mut self, now: Timestamp) {
        match self {
            Self::LastRenewal(last) => now.cap([&mut last.at, &mut last.until]),
            Self::Report(_, report) => now.cap([&mut report.at]),
            Self::Buckets(_, buckets) => buckets.retain(|bucket| bucket.start <= now),
            Self::Marks(marks) => marks.make_mut().retain(|mark| mark.end() <= now),
        }
    }
}

impl FleetHistory {
    /// Returns the bucket that starts at this time. It is `None` if the cluster applied no renewal during it.
    pub fn bucket(&self, range: HistoryRange, start: Timestamp) -> Option<&Bucket> {
        self.series[range as usize].get(start)
    }

    /// Returns the marks, in the order of their entries. The mark of a planned rollout can be in the future.
    pub fn marks(&self) -> impl Iterator<Item = &Mark> {
        self.marks.0.iter()
    }

    /// Returns whether all leases have expired without a renewal.
    fn is_in_outage(&self, now: Timestamp) -> bool {
        self.last_renewal.is_some_and(|last| last.until < now)
    }

    /// Adds the sample of a renewal. It also counts for the time since the previous renewal, unless that was an outage.
    fn add_sample(&mut self, sample: Sample, lease: Millis, now: Timestamp, jumps: &ClockJumps) {
        let last = self.last_renewal.unwrap_or(LastRenewal { at: now, until: now });
        let is_outage = self.is_in_outage(now);
        if is_outage {
            self.marks.add(Mark { at: last.at, kind: MarkKind::Outage { until: now } }, now, jumps);
        }
        for (range, series) in HistoryRange::ALL.into_iter().zip(&mut self.series) {
            series.add_sample(range, sample, if is_outage { now } else { last.at }, now, jumps);
        }
        self.last_renewal = Some(LastRenewal { at: now, until: last.until.max(now.plus(lease)) });
    }

    /// Adds the events that are new in a report. A report has a total, so a repeated or late one adds nothing.
    fn add_events(&mut self, node: NodeId, report: EventReport, started_at: Timestamp) {
        let known = self.reports.get(&node).filter(|known| known.generation == report.generation);
        let (counted, since) = known.map_or((0, started_at), |known| (known.total, known.at));
        for (range, series) in HistoryRange::ALL.into_iter().zip(&mut self.series) {
            series.spread_events(range, report.total.saturating_sub(counted), since, report.at);
        }
        self.reports.insert(node, EventReport { total: report.total.max(counted), ..report });
    }

    /// Removes the report of a node that is no member any more.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.reports.remove(&node);
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = HistoryRecord> {
        let reports = self.reports.iter().map(|(node, report)| HistoryRecord::Report(*node, *report));
        let buckets = HistoryRange::ALL.into_iter().zip(&self.series).map(|(range, series)| (range, series.to_vec()));
        let buckets = buckets.filter(|(_, buckets)| !buckets.is_empty());
        let marks = (!self.marks.0.is_empty()).then(|| HistoryRecord::Marks(self.marks.0.clone()));
        let last_renewal = self.last_renewal.map(HistoryRecord::LastRenewal).into_iter();
        last_renewal
            .chain(reports)
            .chain(buckets.map(|(range, buckets)| HistoryRecord::Buckets(range, buckets)))
            .chain(marks)
    }

    pub(crate) fn restore(&mut self, record: HistoryRecord) {
        match record {
            HistoryRecord::LastRenewal(last) => self.last_renewal = Some(last),
            HistoryRecord::Report(node, report) => _ = self.reports.insert(node, report),
            HistoryRecord::Buckets(range, buckets) => self.series[range as usize] = Series::of(buckets),
            HistoryRecord::Marks(marks) => self.marks = Marks(marks),
        }
    }
}
