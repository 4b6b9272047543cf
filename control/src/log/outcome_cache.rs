//! Cache of outcomes. A retry of a change gets the first outcome and is not applied again.
//!
//! One user has at most a quarter of each limit, and its new outcomes then displace its own. At the limit of the cache,
//! the holder with most outcomes loses its oldest one.

mod id_index;
mod queues;

use minicbor::{Decode, Encode};

use crate::base::{ChangeId, LogIndex, Millis, Refusal, Shared, Timestamp, UserId};
use crate::log::Outcome;
use id_index::IdIndex;
use queues::{Owner, Queues};

/// Limits of an outcome cache. Outcomes with more than [`SHORT`] items are long, others are short.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    /// Minimum time for which an outcome is stored, unless a limit on number or size is reached.
    min_lifetime: Millis,
    /// Number of short outcomes that are stored at any age.
    short_at_least: usize,
    /// Largest number of short outcomes.
    short_at_most: usize,
    /// Number of items of all long outcomes that are stored at any age.
    listed_at_least: usize,
    /// Largest number of items of all long outcomes. Above it, the cache removes the items of the oldest ones, but
    /// remembers that these exist.
    listed_at_most: usize,
}

/// A proposer stops retrying long before two minutes. The minimum numbers protect its retries if the clock jumps.
const RETRIES: Bounds = Bounds {
    min_lifetime: Millis::from_secs(120),
    short_at_least: 32_768,
    short_at_most: usize::MAX,
    listed_at_least: 262_144,
    listed_at_most: 8_000_000, // about 100 MB
};

/// Clients may reuse a key for one day. The limits are low, so that all keys together need little memory compared to
/// the agents.
const KEYS: Bounds = Bounds {
    min_lifetime: Millis::from_secs(86_400),
    short_at_least: 0,
    short_at_most: 65_536,
    listed_at_least: 0,
    listed_at_most: 1_000_000,
};

/// Largest number of items in a short outcome. Outcomes of commands to all agents, for example, could take hundreds of
/// MB if the cache limited only their number.
const SHORT: usize = 16;

/// Number of users whose shares fill the cache.
const SHARES: usize = 4;

/// Cache of outcomes by change id.
#[derive(Clone, Debug)]
pub(crate) struct OutcomeCache {
    bounds: Bounds,
    by_id: IdIndex,
    /// Short outcomes. Each has the size 1.
    short: Queues,
    /// Long outcomes. The size of each is the number of its items.
    long: Queues,
}

/// Stored outcome of one change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CachedOutcome {
    #[n(0)]
    pub(crate) change_id: ChangeId,
    #[n(1)]
    pub(crate) fingerprint: u32,
    #[n(2)]
    pub(crate) index: LogIndex,
    #[n(3)]
    pub(crate) at: Timestamp,
    #[n(4)]
    pub(crate) outcome: Outcome,
    /// User for whose share the outcome counts.
    #[n(5)]
    pub(crate) owner: Option<UserId>,
}

impl OutcomeCache {
    /// Returns an empty cache for retries of changes.
    pub(crate) fn to_retries() -> Self {
        Self::within(RETRIES)
    }

    /// Returns an empty cache for requests with an idempotency key.
    pub(crate) fn to_keys() -> Self {
        Self::within(KEYS)
    }

    fn within(bounds: Bounds) -> Self {
        Self { bounds, by_id: IdIndex::default(), short: Queues::default(), long: Queues::default() }
    }

    /// Makes [`OutcomeCache::get`] fast. Only the first call on a new or cloned cache has work to do.
    pub(crate) fn build_index(&mut self) {
        if !self.by_id.is_built() {
            self.by_id = IdIndex::of(self.iter());
        }
    }

    /// Returns the outcome of a change. Without the index, as in a dry run, it scans all outcomes.
    pub(crate) fn get(&self, id: ChangeId) -> Option<&CachedOutcome> {
        let found =
            if self.by_id.is_built() { self.by_id.get(id) } else { self.iter().find(|cached| cached.change_id == id) };
        found.map(|cached| &**cached)
    }

    /// Adds an outcome of a snapshot. The order is that of [`OutcomeCache::iter`].
    pub(crate) fn restore(&mut self, cached: Shared<CachedOutcome>) {
        self.by_id.insert(&cached);
        match cached.outcome.listed() {
            ..=SHORT => self.short.push(cached, 1),
            listed => self.long.push(cached, listed),
        }
    }

    /// Adds an outcome, and removes those above the limits.
    pub(crate) fn remember(&mut self, cached: Shared<CachedOutcome>) {
        let (now, owner) = (cached.at, cached.owner);
        self.restore(cached);
        while owner.is_some() && self.long.size_of(owner) > self.bounds.listed_at_most / SHARES {
            self.evict_items(owner);
        }
        while owner.is_some() && self.short.size_of(owner) > self.bounds.short_at_most / SHARES {
            self.by_id.remove(self.short.pop(owner));
        }
        self.evict(now);
    }

    /// Removes outcomes that are older than the minimum time and not within the minimum numbers, and outcomes above the
    /// limits.
    pub(crate) fn evict(&mut self, now: Timestamp) {
        let Bounds { min_lifetime, short_at_least, short_at_most, listed_at_least, listed_at_most } = self.bounds;
        while self.long.size() > listed_at_most
            && let Some(largest) = self.long.largest()
        {
            self.evict_items(largest);
        }
        while self.short.size() > short_at_most
            && let Some(largest) = self.short.largest()
        {
            self.by_id.remove(self.short.pop(largest));
        }
        for (queues, at_least) in [(&mut self.short, short_at_least), (&mut self.long, listed_at_least)] {
            while queues.size() > at_least
                && let Some((_, owner)) = queues.oldest().filter(|(at, _)| now.since(*at) > min_lifetime)
            {
                self.by_id.remove(queues.pop(owner));
            }
        }
    }

    /// Removes the items of the oldest long outcome of a holder. The cache still knows that the change was applied.
    fn evict_items(&mut self, owner: Owner) {
        if let Some(cached) = self.long.pop(owner) {
            self.restore(Shared::new(CachedOutcome { outcome: Outcome::Refused(Refusal::OutcomeEvicted), ..*cached }));
        }
    }

    /// Returns the short outcomes, then the long ones. Those of one holder are in the order in which they were added.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Shared<CachedOutcome>> {
        self.short.iter().chain(self.long.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{AgentId, CommandId};
    use crate::command::Issued;

    fn done(number: u64, at: Timestamp) -> Shared<CachedOutcome> {
        with_outcome(number, at, Outcome::Done)
    }

    /// Returns the outcome of a command to this number of agents.
    fn issued(number: u64, at: Timestamp, agents: u32) -> Shared<CachedOutcome> {
        let targets = (1..=agents).map(AgentId::new).collect();
        let issued = Issued { command: CommandId::new(number), targets, refused: Vec::new(), first_task: None };
        with_outcome(number, at, Outcome::Issued(issued))
    }

    fn with_outcome(number: u64, at: Timestamp, outcome: Outcome) -> Shared<CachedOutcome> {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&number.to_be_bytes());
        let (change_id, index) = (ChangeId::new(id), LogIndex::new(number));
        Shared::new(CachedOutcome { change_id, fingerprint: 0, index, at, outcome, owner: None })
    }

    #[test]
    fn old_outcome_stays_while_the_cache_is_small() {
        let mut cache = OutcomeCache::to_retries();
        for number in 0..1000 {
            cache.remember(done(number, Timestamp::from_millis(0)));
        }
        cache.remember(done(1000, Timestamp::from_millis(10_000_000)));
        assert_eq!(cache.iter().count(), 1001);
    }

    #[test]
    fn recent_outcome_stays_in_a_large_cache() {
        let mut cache = OutcomeCache::to_retries();
        let many = 2 * RETRIES.short_at_least as u64;
        for number in 0..many {
            cache.remember(done(number, Timestamp::from_millis(number / 1000)));
        }
        assert_eq!(cache.iter().count(), 2 * RETRIES.short_at_least);
        cache.remember(done(many, Timestamp::from_millis(200_000)));
        assert_eq!(cache.iter().count(), RETRIES.short_at_least);
    }

    #[test]
    fn large_outcomes_are_limited_and_evict_no_small_ones() {
        let mut cache = OutcomeCache::to_retries();
        cache.remember(done(0, Timestamp::from_millis(0)));
        for number in 1..100 {
            cache.remember(issued(number, Timestamp::from_millis(number * 1000), 50_000));
        }
        assert_eq!(cache.iter().count(), 100, "new outcomes are stored");
        for number in 100..300 {
            cache.remember(issued(number, Timestamp::from_millis(number * 10_000), 50_000));
        }
        let listed: usize = cache.iter().map(|cached| cached.outcome.listed()).sum();
        assert!(listed <= 13 * 50_000, "{listed}: outcomes of the last two minutes");
        assert!(cache.iter().any(|cached| cached.index == LogIndex::new(0)), "the short outcome is stored");
    }

    #[test]
    fn idempotency_keys_are_limited_in_age_and_number() {
        let mut keys = OutcomeCache::to_keys();
        let day = KEYS.min_lifetime.get();
        keys.remember(done(0, Timestamp::from_millis(0)));
        keys.remember(issued(1, Timestamp::from_millis(0), 50_000));
        keys.evict(Timestamp::from_millis(day));
        assert_eq!(keys.iter().count(), 2);
        keys.evict(Timestamp::from_millis(day + 1));
        assert_eq!((keys.iter().count(), keys.long.size()), (0, 0));
        let many = KEYS.short_at_most as u64 + 10;
        (0..many).for_each(|number| keys.remember(done(number, Timestamp::from_millis(0))));
        (many..many + 30).for_each(|number| keys.remember(issued(number, Timestamp::from_millis(0), 50_000)));
        assert_eq!((keys.short.size(), keys.long.iter().count()), (KEYS.short_at_most, 20));
        assert_eq!(keys.iter().next().map(|oldest| oldest.index), Some(LogIndex::new(20)));
        let forgotten = |number: u64| {
            let outcome =
                keys.get(issued(number, Timestamp::from_millis(0), 0).change_id).map(|cached| &cached.outcome);
            outcome == Some(&Outcome::Refused(Refusal::OutcomeEvicted))
        };
        let lists: Vec<u64> = (many..many + 30).filter(|number| forgotten(*number)).collect();
        assert_eq!(lists, (many..many + 10).collect::<Vec<_>>(), "the cache knows that the change was applied");
    }

    #[test]
    fn restored_cache_behaves_like_the_original() {
        let mut live = OutcomeCache::to_retries();
        for number in 0..20 {
            live.remember(issued(number, Timestamp::from_millis(number), if number % 2 == 0 { 1 } else { 30_000 }));
        }
        let mut restored = OutcomeCache::to_retries();
        live.iter().cloned().for_each(|cached| restored.restore(cached));
        for number in 20..40 {
            for cache in [&mut live, &mut restored] {
                cache.remember(issued(number, Timestamp::from_millis(number * 10_000), 30_000));
            }
        }
        assert!(live.iter().eq(restored.iter()));
    }

    #[test]
    fn index_and_scan_find_the_same_outcomes() {
        let (mut keys, start) = (OutcomeCache::to_keys(), Timestamp::from_millis(0));
        keys.remember(done(0, start));
        keys.build_index();
        let later = start.plus(KEYS.min_lifetime).plus(Millis::new(1));
        keys.remember(done(1, later));
        (2..5).for_each(|number| keys.remember(issued(number, later, 400_000)));
        let listed = |cache: &OutcomeCache| {
            [0, 1, 2, 3, 4, 5].map(|number| Some(cache.get(done(number, start).change_id)?.outcome.listed()))
        };
        let expected = [None, Some(0), Some(0), Some(400_000), Some(400_000), None];
        let mut copy = keys.clone();
        assert!(keys.by_id.is_built() && !copy.by_id.is_built());
        assert_eq!([listed(&keys), listed(&copy)], [expected; 2]);
        copy.build_index();
        assert_eq!(listed(&copy), expected);
    }

    fn held_by(user: u64, mut cached: Shared<CachedOutcome>) -> Shared<CachedOutcome> {
        Shared::make_mut(&mut cached).owner = Some(UserId::new(user));
        cached
    }

    #[test]
    fn full_cache_evicts_from_the_user_with_most_entries() {
        let (mut keys, at) = (OutcomeCache::to_keys(), Timestamp::from_millis(0));
        let quiet = [done(0, at), issued(1, at, 50_000)].map(|cached| held_by(9, cached));
        quiet.iter().for_each(|cached| keys.remember(cached.clone()));
        (2..80_000).for_each(|number| keys.remember(held_by(number % 5, done(number, at))));
        (80_000..80_040).for_each(|number| keys.remember(held_by(number % 5, issued(number, at, 50_000))));
        assert_eq!((keys.short.size(), keys.long.size()), (KEYS.short_at_most, KEYS.listed_at_most));
        assert!(quiet.iter().all(|cached| keys.get(cached.change_id) == Some(&**cached)));
        keys.evict(at.plus(KEYS.min_lifetime).plus(Millis::new(1)));
        assert_eq!(keys.iter().count(), 0);
    }
}
