//! Buckets of the fleet history, and the ranges that they cover.

use imbl::OrdMap;
use minicbor::{Decode, Encode};

use crate::base::{ClockJumps, Millis, Timestamp};

/// Time that a series of buckets covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum HistoryRange {
    /// 1 hour, in buckets of 30 s.
    #[n(0)]
    Hour,
    /// 24 hours, in buckets of 5 min.
    #[n(1)]
    Day,
    /// 30 days, in buckets of 2 h.
    #[n(2)]
    Month,
}

impl HistoryRange {
    /// All ranges, the shortest first.
    pub const ALL: [Self; 3] = [Self::Hour, Self::Day, Self::Month];

    /// Returns the length of one bucket.
    pub const fn step(self) -> Millis {
        Millis::from_secs(match self {
            Self::Hour => 30,
            Self::Day => 300,
            Self::Month => 7_200,
        })
    }

    /// Returns the number of buckets.
    pub const fn buckets(self) -> u64 {
        match self {
            Self::Hour => 120,
            Self::Day => 288,
            Self::Month => 360,
        }
    }

    /// Returns the start of the oldest bucket, if the newest one contains `now`.
    pub const fn first_start(self, now: Timestamp) -> Timestamp {
        Timestamp::from_millis(self.start_of(now).as_millis().saturating_sub((self.buckets() - 1) * self.step().get()))
    }

    /// Returns the starts of the buckets from the one with `since` to the one with `now`, as far as the range has them.
    pub fn starts(self, since: Timestamp, now: Timestamp) -> impl Iterator<Item = Timestamp> {
        let first = self.start_of(since).max(self.first_start(now));
        (first.as_millis()..=now.as_millis()).step_by(self.step().get() as usize).map(Timestamp::from_millis)
    }

    const fn start_of(self, at: Timestamp) -> Timestamp {
        Timestamp::from_millis(at.as_millis() - at.as_millis() % self.step().get())
    }
}

/// Numbers of agents at one time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) active: u32,
    pub(super) registered: u32,
}

/// What the cluster observed within one [`HistoryRange::step`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Bucket {
    /// Start of the bucket.
    #[n(0)]
    pub start: Timestamp,
    /// Active agents in the last sample.
    #[n(1)]
    pub active: u32,
    /// Lowest number of active agents in a sample.
    #[n(2)]
    pub min_active: u32,
    /// Registered agents in the last sample.
    #[n(3)]
    pub registered: u32,
    /// Events that the nodes received from agents.
    #[n(4)]
    pub events: u64,
    /// Restarts that were proven.
    #[n(5)]
    pub restarts: u32,
    /// Restarts that were sent, and ended without a proof.
    #[n(6)]
    pub failed_restarts: u32,
}

/// Buckets of one range, by their start.
#[derive(Clone, Debug, Default)]
pub(super) struct Series(OrdMap<Timestamp, Bucket>);

impl Series {
    pub(super) fn of(buckets: Vec<Bucket>) -> Self {
        Self(buckets.into_iter().map(|bucket| (bucket.start, bucket)).collect())
    }

    pub(super) fn to_vec(&self) -> Vec<Bucket> {
        self.0.values().copied().collect()
    }

    pub(super) fn get(&self, start: Timestamp) -> Option<&Bucket> {
        self.0.get(&start)
    }

    /// Adds a sample to the current bucket, and creates missing buckets from `since` on. Removes the expired ones.
    pub(super) fn add_sample(
        &mut self,
        range: HistoryRange,
        sample: Sample,
        since: Timestamp,
        now: Timestamp,
        jumps: &ClockJumps,
    ) {
        let Sample { active, registered } = sample;
        for start in range.starts(since, now) {
            let known = self.0.get(&start).copied();
            if known.is_none() || start == range.start_of(now) {
                let bucket = known.unwrap_or(Bucket { start, min_active: active, ..Bucket::default() });
                let bucket = Bucket { active, min_active: bucket.min_active.min(active), registered, ..bucket };
                // An insertion copies nodes of the tree that earlier states share.
                if known != Some(bucket) {
                    self.0.insert(start, bucket);
                }
            }
        }
        let is_old = |start: &Timestamp| jumps.shifted(*start) < range.first_start(now);
        while let Some(oldest) = self.0.get_min().map(|(start, _)| *start).filter(is_old) {
            self.0.remove(&oldest);
        }
    }

    /// Spreads events evenly over the time from `since` to `now`, so that a late report causes no peak. The share of a
    /// missing bucket is dropped: other nodes may have lost their counts for that time.
    pub(super) fn spread_events(&mut self, range: HistoryRange, events: u64, since: Timestamp, now: Timestamp) {
        if events == 0 {
            return;
        }
        let whole = u128::from(now.since(since).get()) + 1;
        let before = |at: Timestamp| (u128::from(events) * u128::from(at.since(since).get()).min(whole) / whole) as u64;
        for start in range.starts(since, now) {
            if let Some(bucket) = self.0.get_mut(&start) {
                bucket.events = bucket.events.saturating_add(before(start.plus(range.step())) - before(start));
            }
        }
    }

    /// Adds restarts to the current bucket.
    pub(super) fn add_restarts(&mut self, range: HistoryRange, proven: u32, failed: u32, now: Timestamp) {
        if let Some(bucket) = self.0.get_mut(&range.start_of(now)) {
            bucket.restarts = bucket.restarts.saturating_add(proven);
            bucket.failed_restarts = bucket.failed_restarts.saturating_add(failed);
        }
    }
}
