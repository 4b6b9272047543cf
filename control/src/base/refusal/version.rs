//! Refusals of changes of the versions of a group.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, levels};

/// Reason why a group gets no new version, or no plan for staged changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum VersionRefusal {
    /// The group has a staged version with other files.
    #[n(0)]
    #[error("a staged version of the group is being rolled out: wait for its end, or cancel its command")]
    Staged,
    /// The history of the group has no version with this number.
    #[n(1)]
    #[error("the group has no such version: its history lists those that are stored")]
    Unknown,
    /// The change is based on a version that is not the current one.
    #[n(2)]
    #[error("the group has another current version than the change expects: read its files again")]
    Outdated,
    /// A value of the plan is out of range.
    #[n(3)]
    #[error(
        "a plan needs at least 1 agent in flight, a threshold of at least 1 failure or at most 100 %, a soak time of \
         at most 24 h, 1 s to 1 h for reports, and 1 s to 90 days to finish"
    )]
    InvalidPlan,
    /// The plan checks less than the one that the group requires.
    #[n(4)]
    #[error(
        "the plan has another number of canaries, more agents in flight, a higher threshold or a shorter soak time \
         than the group requires: use the plan of the group, or change that first"
    )]
    WeakPlan,
    /// The change has two edits of one file.
    #[n(5)]
    #[error("the change names a file twice: name each path once")]
    DuplicatePath,
}
levels! { enum VersionRefusal { V0_3: Staged, Unknown, Outdated, InvalidPlan, WeakPlan, DuplicatePath } }

impl From<VersionRefusal> for Refusal {
    fn from(refusal: VersionRefusal) -> Self {
        Self::Version(refusal)
    }
}
