//! The random choices of one step.

use std::hash::{DefaultHasher, Hasher};

/// Choices that depend only on a seed. Each step has its own, so the fuzzer can alter one step and keep the others.
pub(super) struct Chance(DefaultHasher);

impl Chance {
    pub(super) fn new(seed: [u8; 4]) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(&seed);
        Self(hasher)
    }

    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.0.write_u8(0);
        self.0.finish() % end.max(1)
    }

    pub(super) fn one_in(&mut self, cases: u64) -> bool {
        self.below(cases) == 0
    }

    /// Returns one of the items. There must be at least one.
    pub(super) fn of<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize].clone()
    }

    /// Returns one of the items, if there are any.
    pub(super) fn pick<T>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let items: Vec<T> = items.into_iter().collect();
        let position = self.below(items.len() as u64) as usize;
        items.into_iter().nth(position)
    }

    /// Sets a field to one of the items, if there are any.
    pub(super) fn set<T>(&mut self, field: &mut T, items: impl IntoIterator<Item = T>) {
        if let Some(item) = self.pick(items) {
            *field = item;
        }
    }
}
