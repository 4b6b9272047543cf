//! The work of one entry. All other writes wait while an entry is applied, so its work is limited.
//!
//! The unit is about a nanosecond on an ordinary server. Work is estimated from the entry and the stored state, never
//! from a clock or a cache, so all replicas count the same. Other estimates or limits need a new feature level.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use crate::base::{AgentId, CommandId, FeatureLevel, GroupName, Millis, Shared};

/// Work of about one millisecond.
pub(crate) const MILLISECOND: usize = 1_000_000;

/// Counter for one kind of work.
#[derive(Debug, Default)]
pub(crate) struct Meter(Cell<usize>);

impl Meter {
    pub(crate) fn add(&self, work: usize) {
        self.0.set(self.get().saturating_add(work));
    }

    pub(crate) fn get(&self) -> usize {
        self.0.get()
    }
}

/// The work that an entry has done so far. Each kind has its own limit, so an expensive one does not hold up the others.
/// All kinds also share one budget, because the sum of their limits is too long for one entry. The default has no limits.
#[derive(Debug, Default)]
pub(crate) struct Work {
    pub(crate) is_limited: bool,
    /// Whether `kinds` has a limit.
    pub(crate) limits_kinds: bool,
    /// Total work from which the entry postpones all that it can. `None` before [`FeatureLevel::V0_6`].
    pub(crate) budget: Option<usize>,
    /// Work of this entry that was counted separately, like that of a plan on its copy of the state.
    pub(crate) elsewhere: Meter,
    /// Evaluation of the author's policies. It counts towards the limit of `change`.
    pub(crate) permissions: Meter,
    /// Work that cannot be left to later entries. Above its limit, the change is refused.
    pub(crate) change: Meter,
    /// Evaluation of the rules of groups.
    pub(crate) rules: Meter,
    /// Checksums of bundles, and other passes over the files of a staged version.
    pub(crate) checksums: Meter,
    /// Steps of rollouts.
    pub(crate) deliveries: Meter,
    /// Deliveries that time out, end unsent or are taken back.
    pub(crate) reviews: Meter,
    /// Searches through agents by their kinds, for canaries.
    pub(crate) kinds: Meter,
    /// Agents for which the rules were not evaluated. They enter the backlog at the end of the entry.
    pub(crate) skipped_agents: RefCell<Vec<AgentId>>,
    /// Bundles that `checksums` includes: their groups, and the commands of their staged versions.
    pub(crate) bundles: BTreeSet<(Shared<Vec<GroupName>>, BTreeSet<CommandId>)>,
}

impl Work {
    /// Longest result of [`Work::pause`].
    const LONGEST_PAUSE: Millis = Millis::from_secs(2);

    pub(crate) fn at(level: FeatureLevel) -> Self {
        Self { is_limited: level >= FeatureLevel::V0_4, limits_kinds: level >= FeatureLevel::V0_6, ..Self::default() }
    }

    /// Returns the limits for a read that repeats the work of an entry. They apply at every feature level.
    pub(crate) fn for_read() -> Self {
        Self::at(FeatureLevel::NEWEST)
    }

    /// Checks whether the entry may do more work of a kind that later entries could do.
    pub(crate) fn allows(&self, kind: &Meter, limit: usize) -> bool {
        !self.is_limited || (kind.get() < limit && self.budget.is_none_or(|budget| self.total() < budget))
    }

    /// Checks whether the entry may evaluate the rules for another agent.
    pub(crate) fn allows_rules(&self) -> bool {
        // The slowest patterns take three times their estimate.
        self.allows(&self.rules, if self.budget.is_some() { 50 } else { 100 } * MILLISECOND)
    }

    /// Counts a pass over files that is part of staging them. After a long one, the first release waits for the next entry.
    pub(crate) fn count_file_pass(&self, level: FeatureLevel, work: usize) {
        if level >= FeatureLevel::V0_6 {
            self.checksums.add(work);
        }
    }

    /// Checks whether the entry may compute the checksum of another bundle.
    pub(crate) fn allows_checksums(&self) -> bool {
        self.allows(&self.checksums, 50 * MILLISECOND)
    }

    /// Returns the time until the next step of a long task. It leaves three quarters of the time to other writes.
    pub(crate) fn pause(&self) -> Millis {
        Millis::new(1 + 3 * (self.postponable() / MILLISECOND) as u64).min(Self::LONGEST_PAUSE)
    }

    /// Returns all work that was counted.
    pub(crate) fn total(&self) -> usize {
        [&self.change, &self.permissions, &self.elsewhere]
            .into_iter()
            .map(Meter::get)
            .fold(self.postponable(), usize::saturating_add)
    }

    fn postponable(&self) -> usize {
        let kinds = if self.limits_kinds { self.kinds.get() } else { 0 };
        self.rules.get() + self.checksums.get() + self.deliveries.get() + self.reviews.get() + kinds
    }
}
