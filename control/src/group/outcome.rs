//! Results of changes that concern several groups.

use minicbor::{Decode, Encode};

use crate::base::{GroupName, Refusal};

/// Results by group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PerGroup {
    /// Groups for which the change was applied, in the order of the request.
    #[n(0)]
    pub done: Vec<GroupName>,
    /// Groups for which the change was refused.
    #[n(1)]
    pub refused: Vec<RefusedGroup>,
}

/// Refusal for one group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefusedGroup {
    /// The group.
    #[n(0)]
    pub group: GroupName,
    /// Reason for the refusal.
    #[n(1)]
    pub refusal: Refusal,
}
