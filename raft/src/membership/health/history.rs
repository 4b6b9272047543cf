//! The leaders and sync times that this node has seen in the last hour. They stay in memory, so recording them needs
//! neither a quorum nor a working disk.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use muster_control::NodeId;
use tokio::time::Instant;

const RETENTION: Duration = Duration::from_secs(3600);
const PERIOD: Duration = Duration::from_secs(30);

/// Limits the memory while the leader changes constantly.
const MAX_PERIODS: usize = 1_000;

/// A longer time between two samples is a gap: the process was paused, and knows nothing about that time.
const MAX_SAMPLE_DELAY: Duration = Duration::from_secs(5);

/// About 30 seconds of the history, or less if the leader changed.
#[derive(Clone, Debug)]
pub struct HealthPeriod {
    /// Time of its first sample.
    pub start: Instant,
    /// Start of the next period, or the time of its last sample.
    pub end: Instant,
    /// The leader, if this node had contact with one.
    pub leader: Option<NodeId>,
    /// The highest typical sync time of each member that reported one, in milliseconds.
    pub sync_ms: BTreeMap<NodeId, u64>,
}

#[derive(Default)]
pub(super) struct History(VecDeque<HealthPeriod>);

impl History {
    pub(super) fn record(&mut self, now: Instant, leader: Option<NodeId>, sync_ms: BTreeMap<NodeId, u64>) {
        if let Some(last) = self.0.back_mut().filter(|last| now - last.end <= MAX_SAMPLE_DELAY) {
            last.end = now;
            if last.leader == leader && now - last.start < PERIOD {
                for (node, time) in sync_ms {
                    last.sync_ms.entry(node).and_modify(|highest| *highest = time.max(*highest)).or_insert(time);
                }
                return;
            }
        }
        self.0.retain(|period| now - period.end < RETENTION);
        if self.0.len() == MAX_PERIODS {
            self.0.pop_front();
        }
        self.0.push_back(HealthPeriod { start: now, end: now, leader, sync_ms });
    }

    pub(super) fn periods(&self) -> Vec<HealthPeriod> {
        self.0.iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes samples as (second, leader, sync time), and returns periods as (start, end, sync time).
    fn periods(samples: impl IntoIterator<Item = (u64, Option<u64>, u64)>) -> Vec<(u64, u64, u64)> {
        let (mut history, began, node) = (History::default(), Instant::now(), NodeId::new(1));
        for (second, leader, sync_ms) in samples {
            history.record(began + Duration::from_secs(second), leader.map(NodeId::new), [(node, sync_ms)].into());
        }
        let second = |at: Instant| (at - began).as_secs();
        history.periods().iter().map(|it| (second(it.start), second(it.end), it.sync_ms[&node])).collect()
    }

    #[test]
    fn period_keeps_its_highest_time_and_ends_with_its_leader() {
        let samples = [(0, Some(1), 2), (1, Some(1), 900), (2, Some(1), 3), (3, None, 4), (5, Some(2), 1)];
        assert_eq!(periods(samples), [(0, 3, 900), (3, 5, 4), (5, 5, 1)]);
    }

    #[test]
    fn pause_of_the_process_leaves_a_gap() {
        assert_eq!(periods([0, 1, 20, 21].map(|second| (second, Some(1), 1))), [(0, 1, 1), (20, 21, 1)]);
    }

    #[test]
    fn history_is_limited_by_age_and_size() {
        assert_eq!(periods((0..=7_200).map(|second| (second, Some(1), 1)))[0], (3_600, 3_630, 1));
        assert_eq!(periods((0..1_100).map(|second| (second, Some(second % 2 + 1), 1))).len(), MAX_PERIODS);
    }
}
