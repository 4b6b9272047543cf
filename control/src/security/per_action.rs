//! Values that are computed once for each action.

use std::sync::OnceLock;

use crate::base::Action;

/// A value for each action, stored at its first use.
#[derive(Debug)]
pub(super) struct PerAction<T>(Vec<OnceLock<T>>);

impl<T: Clone> PerAction<T> {
    pub(super) fn new() -> Self {
        Self(vec![OnceLock::new(); Action::ALL.len()])
    }

    pub(super) fn get(&self, action: Action, compute: impl FnOnce() -> T) -> T {
        self.0[action as usize].get_or_init(compute).clone()
    }
}
