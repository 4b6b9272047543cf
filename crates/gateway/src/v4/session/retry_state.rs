//! Retry policy for batches that failed.

use std::time::Duration;

use muster_raft::{NotApplied, ProposeError};
use tokio::time::Instant;

/// Time for which a retry with the same change id is safe. The cluster stores change ids for 2 minutes.
const SAFE_RETRY_TIME: Duration = Duration::from_secs(40);

/// State of the attempts to commit one batch.
#[derive(Clone, Copy)]
pub(super) struct RetryState {
    pub(super) first: Instant,
    /// Whether the outcome of an attempt is unknown, so that the batch may be in the log.
    is_unknown: bool,
}

/// Next step for a batch without an outcome.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RetryDecision {
    /// Propose it again with the same change id. The cluster returns the first outcome, so the change has one effect
    /// only.
    Again,
    /// Split it: it was not applied and is too large.
    Divide,
    /// Queue its updates again: it was not applied, or its outcome cannot be determined any more.
    Rebuild,
}

impl RetryState {
    /// Returns the state at the first attempt.
    pub(super) fn new(first: Instant) -> Self {
        Self { first, is_unknown: false }
    }

    /// Records a failed attempt and returns the next step. `NotApplied` refers to that attempt only. If the outcome of
    /// an earlier attempt is unknown, the batch may still be in the log, and only a retry with the same change id
    /// returns its outcome.
    pub(super) fn after(&mut self, error: &ProposeError, now: Instant) -> RetryDecision {
        self.is_unknown |= *error == ProposeError::OutcomeUnknown;
        match error {
            _ if self.is_unknown && now.saturating_duration_since(self.first) < SAFE_RETRY_TIME => RetryDecision::Again,
            ProposeError::NotApplied(NotApplied::TooLarge) => RetryDecision::Divide,
            ProposeError::NotApplied(_) | ProposeError::OutcomeUnknown | ProposeError::Stopped => {
                RetryDecision::Rebuild
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_outcome_is_retried_despite_a_later_failure() {
        let first = Instant::now();
        let later = |seconds| first + Duration::from_secs(seconds);
        let not_applied = |why| ProposeError::NotApplied(why);
        let mut tries = RetryState::new(first);
        assert_eq!(tries.after(&not_applied(NotApplied::NoLeader), later(1)), RetryDecision::Rebuild);
        assert_eq!(tries.after(&not_applied(NotApplied::TooLarge), later(1)), RetryDecision::Divide);
        assert_eq!(tries.after(&ProposeError::OutcomeUnknown, later(2)), RetryDecision::Again);
        for why in [NotApplied::NoLeader, NotApplied::Overloaded, NotApplied::TooLarge] {
            assert_eq!(tries.after(&not_applied(why), later(39)), RetryDecision::Again, "{why}");
        }
        assert_eq!(
            tries.after(&not_applied(NotApplied::NoLeader), later(40)),
            RetryDecision::Rebuild,
            "the cluster may have removed the change id"
        );
    }
}
