//! Measures how long conditions have lasted.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// The start of each condition that held at the last update.
pub(super) struct FaultAges<K>(BTreeMap<K, Instant>);

impl<K> Default for FaultAges<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> FaultAges<K> {
    /// Sets the conditions that hold now. All others have ended.
    pub(super) fn update(&mut self, current: impl IntoIterator<Item = K>) {
        let now = Instant::now();
        let with_start = |key: K| {
            let since = self.0.get(&key).copied().unwrap_or(now);
            (key, since)
        };
        self.0 = current.into_iter().map(with_start).collect();
    }

    /// Returns how long a condition has lasted. It is zero if the condition does not hold.
    pub(super) fn age(&self, key: &K) -> Duration {
        self.0.get(key).map_or(Duration::ZERO, Instant::elapsed)
    }
}
