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
/// The default has no limits.
#[derive(Debug, Default)]
pub(crate) struct Work {
    pub(crate) is_limited: bool,
    /// Work that cannot be left to later entries. Above its limit, the change is refused.
    pub(crate) change: Meter,
    /// Evaluation of the rules of groups.
    pub(crate) rules: Meter,
    /// Checksums of bundles.
    pub(crate) checksums: Meter,
    /// Steps of rollouts.
    pub(crate) deliveries: Meter,
    /// Deliveries that time out, end unsent or are taken back.
    pub(crate) reviews: Meter,
    /// Agents for which the rules were not evaluated. They enter the backlog at the end of the entry.
    pub(crate) skipped_agents: RefCell<Vec<AgentId>>,
    /// Bundles that `checksums` includes: their groups, and the commands of their staged versions.
    pub(crate) bundles: BTreeSet<(Shared<Vec<GroupName>>, BTreeSet<CommandId>)>,
}

impl Work {
    /// Longest result of [`Work::pause`].
    const LONGEST_PAUSE: Millis = Millis::from_secs(2);

    pub(crate) fn at(level: FeatureLevel) -> Self {
        Self { is_limited: level >= FeatureLevel::V0_4, ..Self::default() }
    }

    /// Checks whether the entry may evaluate the rules for another agent.
    pub(crate) fn allows_rules(&self) -> bool {
        !self.is_limited || self.rules.get() < 100 * MILLISECOND
    }

    /// Checks whether the entry may compute the checksum of another bundle.
    pub(crate) fn allows_checksums(&self) -> bool {
        !self.is_limited || self.checksums.get() < 50 * MILLISECOND
    }

    /// Returns the time until the next step of a long task. It leaves three quarters of the time to other writes.
    pub(crate) fn pause(&self) -> Millis {
        let work = self.rules.get() + self.checksums.get() + self.deliveries.get() + self.reviews.get();
        Millis::new(1 + 3 * (work / MILLISECOND) as u64).min(Self::LONGEST_PAUSE)
    }
}
