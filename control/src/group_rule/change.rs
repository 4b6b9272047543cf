//! Changes of the rules of groups.

use minicbor::{Decode, Encode};

use crate::base::{GroupName, levels};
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
levels! { struct SetGroupRule { V0_3: group, rule } }
