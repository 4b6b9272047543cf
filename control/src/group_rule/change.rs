//! Changes of the rules of groups.

use minicbor::{Decode, Encode};

use crate::base::GroupName;
use crate::group_rule::GroupRule;

/// See [`Change::SetGroupRule`](crate::Change::SetGroupRule).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetGroupRule {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// The new rule. `None` removes the rule.
    #[n(1)]
    pub rule: Option<GroupRule>,
}

impl SetGroupRule {
    /// Returns whether the new rule is one that [`GroupRule::is_extended`].
    pub(crate) fn is_extended(&self) -> bool {
        self.rule.as_ref().is_some_and(GroupRule::is_extended)
    }
}
