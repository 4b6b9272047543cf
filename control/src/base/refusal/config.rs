//! Reasons why a plan of the configuration was not applied.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, levels};

/// Reason for the refusal of a whole plan. Its steps have the refusals of their subjects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum ConfigRefusal {
    /// The fingerprint of the plan is not that of the cluster.
    #[n(0)]
    #[error("the configuration of the cluster has changed since the plan: review a new plan")]
    Changed,
    /// The plan exceeds [`ConfigSteps::LIMIT`](crate::ConfigSteps::LIMIT).
    #[n(1)]
    #[error("a plan may have 10000 steps: apply a part of the changes first")]
    TooManySteps,
}
levels! { enum ConfigRefusal { V0_3: Changed, TooManySteps } }

impl From<ConfigRefusal> for Refusal {
    fn from(refusal: ConfigRefusal) -> Self {
        Self::Config(refusal)
    }
}
