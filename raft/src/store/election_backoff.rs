//! Gives an election the time that it needs on slow disks and busy hosts.
//!
//! A candidate and its voters each sync their vote twice, one after the other, before the new leader has its first response.
//! openraft's timer does not know this, and would start the next election before the current one can end. So after each vote,
//! a node neither requests nor grants a pre-vote for some time. That time grows with the duration of the sync, and with each
//! election that has failed.
//!
//! A leadership transfer and the replacement of a killed leader need no pre-vote, so they do not wait.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::types::Vote;

/// Number of consecutive syncs in an election.
const SYNCS: u32 = 4;

/// Delay after the second vote without a leader. It doubles with each further vote.
const FIRST_DELAY: Duration = Duration::from_millis(500);

/// Longest delay, and with it the longest time that an election may take.
pub(crate) const MAX_DELAY: Duration = Duration::from_secs(20);

/// The delay of this node's next election. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct ElectionBackoff(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Number of votes since this node last knew a leader.
    votes: u32,
    until: Option<Instant>,
}

impl ElectionBackoff {
    /// Starts the delay after a vote whose sync took `sync`.
    pub(crate) fn vote_saved(&self, vote: &Vote, sync: Duration) {
        let mut state = self.0.lock().expect("no code panics while it holds this lock");
        state.votes = if vote.committed { 0 } else { state.votes.saturating_add(1) };
        let delay = delay(state.votes, sync);
        state.until = Some(Instant::now() + delay);
        if state.votes > 2 {
            tracing::warn!(term = vote.leader_id.term, ?sync, ?delay, "elections keep failing, allowing more time");
        }
    }

    /// Checks whether this node has to wait before it supports another election.
    pub(crate) fn is_waiting(&self) -> bool {
        let until = self.0.lock().expect("no code panics while it holds this lock").until;
        until.is_some_and(|until| Instant::now() < until)
    }
}

fn delay(votes: u32, sync: Duration) -> Duration {
    let factor = votes.checked_sub(2).map_or(0, |doublings| 2_u32.saturating_pow(doublings));
    FIRST_DELAY.saturating_mul(factor).max(sync.saturating_mul(SYNCS)).min(MAX_DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_grows_with_failed_elections_and_slow_syncs() {
        let after = |votes, sync| delay(votes, Duration::from_millis(sync)).as_millis();
        assert_eq!([0, 1, 2, 3, 4, u32::MAX].map(|votes| after(votes, 1)), [4, 4, 500, 1_000, 2_000, 20_000]);
        assert_eq!([1_200, 60_000].map(|sync| after(1, sync)), [4_800, 20_000]);
    }
}
