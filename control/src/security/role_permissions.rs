//! Permissions that follow from a list of roles.

use std::borrow::Cow;
use std::sync::OnceLock;

use crate::base::{Action, Shared};
use crate::security::{Mode, Policy, Scope};

/// Largest number of pairs of an action and a resource for which scopes are stored. It limits the memory of the cache.
const STORED_PAIRS: usize = 1024;

/// The policies of some roles in order, and the default for everything that they do not mention. All callers with these
/// roles share the value.
#[derive(Debug)]
pub(crate) struct RolePermissions {
    pub(super) mode: Mode,
    pub(super) policies: Vec<Shared<Policy>>,
    /// Whether the roles are those of an administrator without restrictions by later roles.
    pub(super) is_administrator: bool,
    /// Number of pairs of an action and a resource in the policies.
    pub(super) pairs: usize,
    /// Scope of each action after its first use, in the order of [`Action::ALL`]. Empty if the policies are too large.
    scopes: Vec<OnceLock<Box<Scope>>>,
}

impl RolePermissions {
    pub(super) fn new(mode: Mode, policies: Vec<Shared<Policy>>, is_administrator: bool) -> Self {
        let pairs = policies.iter().fold(0_usize, |sum, policy| sum.saturating_add(policy.body.pairs()));
        let scopes = vec![OnceLock::new(); if pairs <= STORED_PAIRS { Action::ALL.len() } else { 0 }];
        Self { mode, policies, is_administrator, pairs, scopes }
    }

    /// Returns the resources on which the action is allowed.
    pub(super) fn scope(&self, action: Action) -> Cow<'_, Scope> {
        match self.scopes.get(action as usize) {
            Some(stored) => Cow::Borrowed(&**stored.get_or_init(|| Box::new(self.evaluate(action)))),
            None => Cow::Owned(self.evaluate(action)),
        }
    }

    fn evaluate(&self, action: Action) -> Scope {
        let base = self.mode == Mode::Black && !action.is_own();
        let bodies = self.policies.iter().map(|policy| &policy.body);
        Scope::new(action, base, bodies.filter(|body| body.actions.iter().any(|word| word.as_str() == action.as_str())))
    }
}
