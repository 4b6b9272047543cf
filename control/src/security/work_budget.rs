//! Limits for the comparisons of permissions in one log entry. Results of log entries depend on the numbers.

use std::cell::Cell;

use crate::base::{FeatureLevel, MILLISECOND};

/// Units for reading and evaluating statements: less than 0.1 s. Usual policies need a few hundred for a check. If
/// nothing is left, permissions count as exceeding.
const UNITS: usize = 1 << 22;

/// Largest work to find the policies and the pairs of their statements, from [`FeatureLevel::V0_4`] on.
const SEARCH_LIMIT: usize = 200 * MILLISECOND;

/// Remaining work for the checks of one log entry.
#[derive(Debug)]
pub(crate) struct WorkBudget {
    pub(super) units: Cell<usize>,
    search: Cell<usize>,
}

impl WorkBudget {
    pub(crate) fn at(level: FeatureLevel) -> Self {
        let search = if level >= FeatureLevel::V0_4 { SEARCH_LIMIT } else { usize::MAX };
        Self { units: Cell::new(UNITS), search: Cell::new(search) }
    }

    /// Takes this many units and returns `true`. If fewer are left, it takes all of them and returns `false`, so that
    /// later checks end at once.
    pub(super) fn take(&self, units: usize) -> bool {
        let left = self.units.get().checked_sub(units);
        self.units.set(left.unwrap_or_default());
        left.is_some()
    }

    /// Counts the work of a search, and returns whether any is left.
    pub(super) fn search(&self, work: usize) -> bool {
        self.search.set(self.search.get().saturating_sub(work));
        self.search.get() > 0
    }
}
