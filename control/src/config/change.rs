//! The change that applies a plan.

use minicbor::{Decode, Encode};

use crate::base::{Refusal, Shared};
use crate::config::ConfigSteps;
use crate::ruleset::RulesetEdit;

/// See [`Change::ApplyConfig`](crate::Change::ApplyConfig).
///
/// If it changes the ruleset and the cluster has hosts, it only starts a trial. The entry with the verdict checks the
/// fingerprint and the steps again, and applies them together with the ruleset, or nothing. The index of the first entry
/// is the id for [`Ruleset::result`](crate::Ruleset::result).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApplyConfig {
    /// Changes of all parts except the ruleset.
    #[n(0)]
    pub steps: Shared<ConfigSteps>,
    /// Edits of the ruleset, with whole files.
    #[n(1)]
    pub ruleset: Vec<RulesetEdit>,
}

/// Reason why a plan has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusedStep {
    /// Position of the step. It is `None` if the refusal concerns the ruleset or the whole plan.
    pub step: Option<usize>,
    /// The refusal.
    pub refusal: Refusal,
}

impl From<Refusal> for RefusedStep {
    fn from(refusal: Refusal) -> Self {
        Self { step: None, refusal }
    }
}
