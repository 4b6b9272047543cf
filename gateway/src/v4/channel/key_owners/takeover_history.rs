//! Recent takeovers of a key that a single machine cannot cause.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Number of takeovers within [`TAKEOVER_WINDOW`] that prove a key conflict.
pub(super) const TAKEOVER_LIMIT: usize = 3;

/// Time window in which takeovers count.
pub(super) const TAKEOVER_WINDOW: Duration = Duration::from_secs(300);

/// Times of the latest takeovers, at most [`TAKEOVER_LIMIT`].
#[derive(Debug, Default)]
pub(super) struct TakeoverHistory(VecDeque<Instant>);

impl TakeoverHistory {
    /// Records a takeover.
    pub(super) fn add(&mut self, now: Instant) {
        if self.0.len() == TAKEOVER_LIMIT {
            self.0.pop_front();
        }
        self.0.push_back(now);
    }

    /// Returns whether the takeovers prove that two machines use the key.
    pub(super) fn prove_conflict(&self, now: Instant) -> bool {
        self.0.len() == TAKEOVER_LIMIT && self.0.front().is_some_and(|first| is_recent(*first, now))
    }

    /// Returns whether all takeovers are older than the time window.
    pub(super) fn is_empty(&self, now: Instant) -> bool {
        self.0.back().is_none_or(|last| !is_recent(*last, now))
    }
}

fn is_recent(at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(at) <= TAKEOVER_WINDOW
}
