//! Refusals about maintenance windows.

use minicbor::{Decode, Encode};

use crate::base::{AgentId, Refusal, levels};

/// Reason for a refusal about maintenance windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
pub enum WindowRefusal {
    /// The schedule has no window or too many, or its offsets are impossible.
    #[n(0)]
    #[error("a group needs 1 to 32 valid maintenance windows, and a valid time zone")]
    Invalid,
    /// The number of groups with windows has reached its limit.
    #[n(1)]
    #[error("at most 1000 groups may have maintenance windows: remove those of another group first")]
    TooManyGroups,
    /// The group has no windows.
    #[n(2)]
    #[error("the group has no maintenance windows")]
    NoWindows,
    /// The groups of this target of a rollout have no common open time.
    #[n(3)]
    #[error(
        "the maintenance windows of the groups of agent {0} are never open together: change its groups or their \
         windows, or override the windows"
    )]
    NeverOpen(#[n(0)] AgentId),
    /// This target of a rollout has no open time before the deadline.
    #[n(4)]
    #[error(
        "the maintenance windows of agent {0} do not open before the deadline: set a later deadline or none, or \
         override the windows"
    )]
    OpensTooLate(#[n(0)] AgentId),
}
levels! { enum WindowRefusal { V0_3: Invalid, TooManyGroups, NoWindows, NeverOpen(a), OpensTooLate(a) } }

impl From<WindowRefusal> for Refusal {
    fn from(refusal: WindowRefusal) -> Self {
        Self::Window(refusal)
    }
}
