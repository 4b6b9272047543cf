//! Finds a stored outcome by its change id.

use std::collections::BTreeMap;
use std::fmt;

use crate::base::{ChangeId, Shared};
use crate::log::CachedOutcome;

/// An index that only the version of the state that applies entries has. **A clone has none**, until it builds its own.
///
/// Ids are random. In a map that versions share, each entry would copy a path that is not in the processor's cache.
#[derive(Default)]
pub(super) struct IdIndex(Option<BTreeMap<u128, Shared<CachedOutcome>>>);

impl IdIndex {
    pub(super) fn of<'a>(outcomes: impl Iterator<Item = &'a Shared<CachedOutcome>>) -> Self {
        Self(Some(outcomes.map(|cached| (key(cached.change_id), cached.clone())).collect()))
    }

    pub(super) fn is_built(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn get(&self, id: ChangeId) -> Option<&Shared<CachedOutcome>> {
        self.0.as_ref()?.get(&key(id))
    }

    pub(super) fn insert(&mut self, cached: &Shared<CachedOutcome>) {
        if let Some(by_id) = &mut self.0 {
            by_id.insert(key(cached.change_id), cached.clone());
        }
    }

    pub(super) fn remove(&mut self, cached: Option<Shared<CachedOutcome>>) {
        if let (Some(by_id), Some(cached)) = (&mut self.0, cached) {
            by_id.remove(&key(cached.change_id));
        }
    }
}

/// Numbers are compared faster than bytes.
fn key(id: ChangeId) -> u128 {
    u128::from_be_bytes(*id.as_bytes())
}

impl Clone for IdIndex {
    fn clone(&self) -> Self {
        Self(None)
    }
}

impl fmt::Debug for IdIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IdIndex")
    }
}
